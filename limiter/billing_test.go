package limiter

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/event"
)

// billed is a leader at feature level 4 with one policy, p.
type billed struct {
	*fakeCluster
	l    *Limiter
	fail func(string, ...any)
}

func newBilled(t *testing.T, rule string) *billed {
	b := &billed{fakeCluster: newFake(), fail: t.Fatalf}
	b.version.Store(fsm.VersionOperations)
	b.l = b.limiter(t, nil)
	b.run(CommandPolicySet, "[[policy.p.rule]]\nname = 'r'\nby = 'user'\n"+rule, "test", "")
	return b
}

func (b *billed) run(args ...any) Reply {
	c := ask(b.l, commandCall(args...))
	if c.Status != OK {
		b.fail("%v: %s", args, c.ErrorText())
	}
	return c.Body.Reply
}

func checkFor(user string, cost int64) Call {
	c := Call{Op: Check, Body: new(Chunk).NewCheck([]byte("p"))}
	c.Body.Check.AddItem(cost).Attrs = []policy.Attr{{Name: []byte("user"), Value: []byte(user)}}
	return c
}

func (b *billed) usage(q UsageQuery) (all []Usage) {
	doc, _ := b.l.Policies()
	for {
		rows, next, err := b.l.Usage(doc.Policies["p"], q)
		if err != nil {
			b.fail("%v", err)
		}
		if all, q.Cursor = append(all, rows...), next; next == 0 {
			return all
		}
	}
}

func (b *billed) events(after int64) (all []Event, missed []string) {
	for page := (EventPage{More: true, Next: after}); page.More; {
		reply := b.run(CommandEvents, page.Next, "", MaxEventPage, "")
		page = EventPage{}
		if err := json.Unmarshal([]byte(reply.Text), &page); err != nil {
			b.fail("%v", err)
		}
		if all = append(all, page.Events...); missed == nil {
			missed = page.Missed
		}
	}
	return all, missed
}

// The model keeps the units of a day as a stack, each with the grant that paid for it.
func TestCreditsFollowAModel(t *testing.T) {
	const day = int64(24 * time.Hour)
	type grant struct{ left, until, at int64 }
	users := 0
	for _, allowance := range []int64{0, 6} {
		b := newBilled(t, fmt.Sprintf("limits = 'fixed:%d/day'\nkeep = '9d'", allowance))
		rapid.Check(t, func(t *rapid.T) {
			users++
			b.fail = t.Fatalf
			user := fmt.Sprint("u", users)
			caller := UsageQuery{Attrs: checkFor(user, 0).Body.Check.Items[0].Attrs}
			var grants []*grant
			var own int64     // units of the allowance that are used
			var paid []*grant // one for each unit beyond it
			left := func() int64 {
				n := allowance - own
				for _, g := range grants {
					n += g.left * int64(oneIf(g.until > b.clock.Load()))
				}
				return n
			}
			for range 40 {
				now, n := b.clock.Add(1), rapid.Int64Range(1, 5).Draw(t, "n")
				switch rapid.IntRange(0, 6).Draw(t, "op") {
				case 0:
					b.run(CommandCreditAdd, "p", "r", n, fmt.Sprint(n*10, "h"), "", "", "user="+user)
					grants = append(grants, &grant{n, now + n*10*int64(time.Hour), now})
					slices.SortFunc(grants, func(a, b *grant) int { return cmp.Compare(a.until, b.until) })
				case 1:
					if b.clock.Add(n*3*int64(time.Hour))/day == now/day {
						break
					}
					caller.Period = "previous"
					used, rows := own+int64(len(paid)), b.usage(caller)
					if used > 0 && len(rows) != 1 || len(rows) == 1 && (rows[0].Used != used || rows[0].CreditsUsed != int64(len(paid))) {
						t.Fatalf("the day closed with %+v, after %d units and %d credits", rows, used, len(paid))
					}
					own, paid = 0, nil
				case 2:
					ask(b.l, checkFor(user, -n))
					slices.SortStableFunc(paid, func(a, b *grant) int { return cmp.Compare(a.until, b.until) })
					for ; n > 0 && len(paid) > 0; n-- {
						paid[len(paid)-1].left++
						paid = paid[:len(paid)-1]
					}
					own = max(0, own-n)
				default:
					c := ask(b.l, checkFor(user, n))
					if c.Status != OK || c.Verdict.Allowed != (n <= left()) {
						t.Fatalf("%d units with %d left: %v, %+v", n, left(), c.Status, c.Verdict)
					}
					for ; c.Verdict.Allowed && n > 0; n-- {
						if own < allowance {
							own++
							continue
						}
						g := grants[slices.IndexFunc(grants, func(g *grant) bool { return g.left > 0 && g.until > now })]
						g.left, paid = g.left-1, append(paid, g)
					}
				}
				if c := ask(b.l, checkFor(user, 0)); c.Verdict.Remaining != left() {
					t.Fatalf("%d are left, want %d", c.Verdict.Remaining, left())
				}
			}
		})
	}
}

func TestBlocksDoNotPushOutOtherEvents(t *testing.T) {
	const blocks = event.Kept + 500
	b := newBilled(t, "limits = 'fixed:1/1h'\nblock = '1h'")
	b.run(CommandBan, "p", "", "", "user=eve")
	var chunk Chunk
	for i := range blocks {
		*chunk.Add() = checkFor(fmt.Sprint(i), 1)
	}
	b.l.Do(&chunk)
	b.run(CommandUnban, "p", "", "user=eve")

	all, missed := b.events(1)
	if len(all) != 2+event.Kept || all[0].Type != "ban" || all[len(all)-1].Type != "unban" || !slices.Equal(missed, []string{"block"}) {
		t.Fatalf("%d events, missed %v", len(all), missed)
	}
	for i, e := range all[1:] {
		if e.ID != int64(503+i) {
			t.Fatalf("event %d has ID %d", i, e.ID)
		}
	}
	if _, missed := b.events(502); len(missed) > 0 {
		t.Errorf("a reader that is just in time missed %v", missed)
	}

	// A listing has each key once, whether or not it has credits.
	for _, user := range []string{"7", "new"} {
		b.run(CommandCreditAdd, "p", "r", 5, "", "", "", "user="+user)
	}
	keys, rows := map[string]bool{}, b.usage(UsageQuery{Count: 100})
	for _, row := range rows {
		keys[row.Key] = true
	}
	if blocked := b.usage(UsageQuery{State: "blocked"}); len(rows) != blocks+1 || len(keys) != len(rows) || len(blocked) != blocks {
		t.Errorf("%d rows of %d keys, %d blocked", len(rows), len(keys), len(blocked))
	}
}

func TestOperationsNeedAllMembersUpgraded(t *testing.T) {
	b := &billed{fakeCluster: newFake(), fail: t.Fatalf}
	b.l = b.limiter(t, nil)
	const rule = "[[policy.p.rule]]\nname = 'r'\nby = 'user'\n"
	b.run(CommandPolicySet, rule+"tier_by = 'user'\ntiers = {a = ['fixed:1/month'], default = 'a'}\nblock = '1h'", "test", "")
	cycle := expr(t, "fixed:1/month,day=2")
	calls := []Call{
		commandCall(CommandBan, "p", "", "", "user=a"), commandCall(CommandCreditAdd, "p", "r", 1, "", "", "", "user=a"),
		commandCall(CommandNotedOverride, "p", "r", "", "unlimited", "", "user=a"), commandCall(CommandOverride, "p", "r", "1h", cycle, "user=a"),
		{Op: Take, Limit: cycle, Cost: 1}, {Op: TakeAll, Parts: []Part{{Limit: cycle, Cost: 1}}},
		{Op: Lease, Limit: cycle, Cost: 1, Body: &Body{Lease: LeaseTerms{Max: 1, TTL: 1e9}}},
	}
	for _, keys := range []string{"'fixed:1/month,day=2'", "'fixed:1/month'\nanchor = 'x'", "'fixed:1/day'\nkeep = '1d'", "'fixed:1/day'\nnotify = 80"} {
		c := commandCall(CommandPolicySet, rule+"limits = "+keys, "test", "")
		if err := b.l.CheckProposal(&c); err != nil {
			t.Fatal(err)
		}
		calls = append(calls, c)
	}
	for i, c := range calls {
		if c = ask(b.l, c); c.Status != NeedsUpgrade {
			t.Errorf("call %d: %s", i, c.ErrorText())
		}
	}
	for _, command := range []string{"'sadd', 's', 1", "'rename', 'a', 'b'", "'publish', 'c', 'm'"} {
		if reply := b.run(CommandEval, "return redis.pcall("+command+")", 0); reply.Text != NeedsUpgrade.Error() {
			t.Errorf("%s in a script: %v", command, reply)
		}
	}
	if reply := b.run(CommandEval, "return redis.pcall('rl.take', 'k', ARGV[1])", 0, cycle); reply.Text != NeedsUpgrade.Error() {
		t.Errorf("a script got %+v", reply)
	}
	ask(b.l, checkFor("a", 1))
	if tab := b.f.Table(); tab.Len(48) != 2 || tab.Len(250) != 0 {
		t.Errorf("a block wrote %d records and %d of events; want a counter and the block", tab.Len(48), tab.Len(250))
	}
}

func TestOnExpiryWaitsForItsFeatureLevel(t *testing.T) {
	for level, accepted := range map[int32]bool{fsm.VersionLedger: false, fsm.VersionBill: true} {
		f := newFake()
		f.version.Store(level)
		c := ask(f.limiter(t, nil), setCall(`policy.p = {on_expiry = "free", rule = []}`))
		if (c.Status == OK) != accepted {
			t.Errorf("at level %d: %v", level, c.Status)
		}
	}
}

func TestBillWaitsForItsFeatureLevel(t *testing.T) {
	for level, accepted := range map[int32]bool{fsm.VersionLedger: false, fsm.VersionBill: true} {
		f := newFake()
		f.version.Store(level)
		c := ask(f.limiter(t, nil), setCall(`policy.p.rule = [{name="r", by="u", limits="9/1s", keep="9d", bill="month"}]`))
		if (c.Status == OK) != accepted {
			t.Errorf("at level %d: %v", level, c.Status)
		}
	}
}
