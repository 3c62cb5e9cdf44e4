package engine

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/admin"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/listing"
	"limitd/limiter/internal/record"
)

// ledgerRun drives an engine with little memory.
type ledgerRun struct {
	*Offline
	t *testing.T
}

func newLedgerRun(t *testing.T, maxMemory int64, document string) ledgerRun {
	l, set := ledgerRun{offline(maxMemory), t}, setCall("[policy.p]\n"+document)
	if l.Do(testStart, &set); set.Status != call.OK {
		t.Fatal(set.ErrorText())
	}
	return l
}

func (l ledgerRun) check(cost int64, attrs, id string) call.Call {
	c := checkCall(cost, attrs)
	c.ID = []byte(id)
	l.Do(testStart, &c)
	return c
}

// fill makes the bound on memory less than what is used.
func (l ledgerRun) fill() { l.r.e.bounds.MaxMemory = 1 }

func (l ledgerRun) totals(period string) (all []int64) {
	doc, _ := l.r.e.Policies()
	for q := (listing.UsageQuery{Period: period}); ; {
		rows, next, err := l.r.e.Listing(l.r.tx.Now).Usage(doc.Policies["p"], q, l.f.Time())
		if err != nil {
			l.t.Fatal(err)
		}
		for _, u := range rows {
			all = append(all, u.Used)
		}
		if q.Cursor = next; next == 0 {
			return all
		}
	}
}

const testDay = "2023-11-14"

func TestAKnownKeyIsLimitedAndBilledAtFullMemory(t *testing.T) {
	for _, keys := range []string{`notify = [80]`, `keep = "9d"`, `keep = "9d", notify = [80], notify_left = [5], block = "1h", gaps = "1ms"`} {
		l := newLedgerRun(t, 0, `on_error = "open"`+"\n"+`rule = [{ name = "q", by = "user", limits = "fixed:100/month", `+keys+` }]`)
		l.command(testStart, request.NameAddCredit, "p", "q", 200, "", "g", "", "user=a")
		l.check(1, "user=a", "")
		l.fill()
		admitted := 1
		for i := range int64(500) {
			c := checkCall(1, "user=a")
			if l.Do(testStart+(i+1)*1e6, &c); c.Status != call.OK {
				t.Fatalf("%s: call %d: %s", keys, i, c.ErrorText())
			}
			admitted += int(oneIf(c.Verdict.Allowed))
		}
		if admitted != 300 || strings.Contains(keys, "keep") && fmt.Sprint(l.totals(testDay)) != "[300]" {
			t.Errorf("%s: %d calls were admitted, want the 100 of the limit and 200 credits, and as many in the total", keys, admitted)
		}
	}
}

func TestUnitsWithoutRoomAreRefusedOrCounted(t *testing.T) {
	for mode, want := range map[string]call.Status{"enforce": call.OOM, "flag": call.OK} {
		l := newLedgerRun(t, 0, fmt.Sprintf("on_error = \"open\"\nrule = [{ name = 'q', by = 'user', limits = 'fixed:100/month', keep = '9d', mode = %q }]", mode))
		l.check(1, "user=known", "")
		l.fill()
		for _, c := range []call.Call{l.check(2, "user=new", ""), l.check(4, "user=known", "id")} {
			if c.Status != want {
				t.Errorf("%s: %v, want %v", mode, c.Status, want)
			}
		}
		l.check(8, "user=known", "")
		if lost := l.r.e.Unrecorded(); fmt.Sprint(l.totals(testDay)) != "[9]" || lost != 6*uint64(oneIf(want == call.OK)) {
			t.Errorf("%s: the totals are %v, and %d units were lost", mode, l.totals(testDay), lost)
		}
	}
}

func TestAPurgeFreesFullMemoryInBoundedSteps(t *testing.T) {
	const callers = 6000
	l := newLedgerRun(t, 0, `rule = [{ name = "q", by = "user", limits = "fixed:100/month", keep = "400d" }]`)
	for i := range callers {
		l.check(1, fmt.Sprint("user=", i), "")
	}
	set := setCall("[policy.other]\nrule = []")
	l.Do(testStart, &set)
	l.fill()
	for _, confirm := range []int{0, 1} {
		var all admin.Purged
		for steps := 1; ; steps++ {
			var step admin.Purged
			if reply := l.command(testStart, request.NamePurge, "p", "", "", all.Cursor, confirm, ""); json.Unmarshal([]byte(reply.Text), &step) != nil {
				t.Fatal(reply.Text)
			}
			if all.Add(step); step.Totals+step.Counters > ledger.PurgeRecords+8 || steps > 1000 {
				t.Fatalf("step %d took %+v", steps, step)
			}
			if all.Cursor == 0 {
				break
			}
		}
		left := l.f.Table().Len(record.TotalSpace) + l.f.Table().Len(record.PolicySpace)
		if all.Totals != callers || all.Counters != callers || left != 2*callers*(1-confirm) {
			t.Errorf("confirm %d: counted %+v, and %d records are left", confirm, all, left)
		}
	}
	if events := l.r.e.Events().Last(); events != 3 {
		t.Errorf("there are %d events, want two of the document and one of the purge", events)
	}
}

func TestAPurgeOfOldTotalsLeavesNothingOfAOneOffCaller(t *testing.T) {
	l := newLedgerRun(t, 0, `rule = [{ name = "q", by = "user", limits = "fixed:100/month", anchor = "since", keep = "400d" }]`)
	l.check(1, "user=a since=3", "")
	l.command(testStart+int64(99*24*time.Hour), request.NamePurge, "p", "", "2024-01-01", 0, 1, "")
	if left := l.f.Table().Len(record.TotalSpace); left != 0 {
		t.Errorf("%d records are left", left)
	}
}

func TestANegativeCostReturnsCreditsUnderAnUnlimitedOverride(t *testing.T) {
	l := newLedgerRun(t, 0, `rule = [{ name = "q", by = "user", limits = "fixed:100/month", keep = "9d" }]`)
	l.command(testStart, request.NameAddCredit, "p", "q", 50, "", "g", "", "user=a")
	l.check(130, "user=a", "")
	l.command(testStart, request.NameNotedOverride, "p", "q", "", "unlimited", "", "user=a")
	l.check(-40, "user=a", "")
	l.command(testStart, request.NameNotedOverride, "p", "q", "", "", "", "user=a")
	grants := l.command(testStart, request.NameListCredits, "p", "q", "user=a").Text
	if c := l.check(0, "user=a", ""); c.Verdict.Remaining != 60 || !strings.Contains(grants, `"remaining":50`) || fmt.Sprint(l.totals(testDay)) != "[90]" {
		t.Errorf("%d units are left, the totals are %v and the grants %s", c.Verdict.Remaining, l.totals(testDay), grants)
	}
}

func TestARefundableHoldUsesNoID(t *testing.T) {
	l := newLedgerRun(t, 0, "refunds = true\n"+`rule = [{ name = "q", limits = "fixed:100/month", keep = "9d" }]`)
	l.r.e.cfg.MaxIDs = 1
	l.check(1, "", "id")
	c := checkCall(1, "")
	c.Body.Hold = call.Hold{Name: []byte("h"), TTL: 1e9}
	if l.Do(testStart, &c); c.Status != call.OK || l.r.e.IDs(0) != 1 {
		t.Errorf("%s, with %d IDs", c.ErrorText(), l.r.e.IDs(0))
	}
}

func TestATrialInAnotherItemAddsNothingToItsBudget(t *testing.T) {
	l := newLedgerRun(t, 0, `rule = [
{ name = "q", by = "user", when = { path = "a" }, limits = "fixed:100/month", keep = "9d", budget = "b" },
{ name = "t", by = "user", when = { path = "b" }, limits = "fixed:10/month", keep = "9d", budget = "b", mode = "shadow" }]`)
	c := checkCall(5, "user=u path=a", "user=u path=b")
	if l.Do(testStart, &c); fmt.Sprint(l.totals(testDay)) != "[5]" {
		t.Errorf("the totals are %v", l.totals(testDay))
	}
	c = checkCall(2, "user=u path=a", "user=u path=b")
	c.Body.Check.Items[0].Peek = true
	if l.Do(testStart, &c); fmt.Sprint(l.totals(testDay)) != "[7]" {
		t.Errorf("beside an item that only peeks, the totals are %v", l.totals(testDay))
	}
}

// During an upgrade, the new rules apply with the old layouts.
func TestHoldsAreBilledBelowLevel5(t *testing.T) {
	g := &goldenRun{offline(0), t, fsm.VersionOperations, testStart}
	g.do(setCall(`[policy.p]
rule = [{ name = "q", by = "user", tier_by = "plan", tiers = { all = [], default = ["fixed:5/month"] }, keep = "9d", charge = "commit", mode = "flag" }]`))
	g.check(7, "user=a", "", "over")
	g.check(9, "user=b plan=all", "", "unlimited")
	g.do(settleCall("over", call.Commit, 0))
	g.level = fsm.VersionLedger
	g.do(settleCall("unlimited", call.Commit, 0))
	if got := fmt.Sprint((ledgerRun{g.Offline, t}).totals(testDay)); got != "[7 9]" && got != "[9 7]" {
		t.Errorf("the totals are %s", got)
	}
	for _, c := range []call.Call{
		commandCall(request.NameAdjust, "p", "q", 1, "id", "", "", "user=a"), commandCall(request.NamePurge, "p", "", "", 0, 1, ""),
		commandCall(request.NameRefund, "p", "", "id", ""), setCall("[policy.p]\nrefunds = true\nrule = []"),
		commandCall(request.NameBan, "p", "", "", "user="+string(policy.Literal(policy.Attr{Value: []byte(`"Ann Lee"`)}).Value)),
	} {
		g.r.e.CompileFor([]call.Call{c})
		if call.Level(&c) != fsm.VersionLedger {
			t.Errorf("%s needs level %d", c.Body.Args[0], call.Level(&c))
		}
	}
}

func TestAHoldFromBelowLevel5IsBilledUnderItsOwnLimits(t *testing.T) {
	for rules, want := range map[string]string{
		// A later call in the daily tier must not move the commit out of the month.
		`{ name = "q", by = "user", tier_by = "plan", tiers = { pro = ["fixed:1000/month"], default = ["fixed:10/day"] }, keep = "9d", charge = "commit" }`: "[1 7]",
		// The trial has a total of its own, so the budget's is 8 and not 16.
		`{ name = "q", by = "user", budget = "b", limits = "fixed:1000/month", keep = "9d" },
		 { name = "t", by = "user", budget = "b", limits = "fixed:1000/month", keep = "9d", charge = "commit", mode = "shadow" }`: "[7 8]",
	} {
		g := &goldenRun{offline(0), t, fsm.VersionOperations, testStart}
		g.do(setCall("policy.p.rule = [" + rules + "]"))
		g.check(7, "user=a plan=pro", "", "h")
		g.check(1, "user=a", "", "")
		g.level = fsm.VersionLedger
		g.do(settleCall("h", call.Commit, 0))
		totals := (ledgerRun{g.Offline, t}).totals(testDay)
		slices.Sort(totals)
		if fmt.Sprint(totals) != want {
			t.Errorf("the totals are %v, want %s, under %s", totals, want, rules)
		}
	}
}

func TestAnUnreadableTotalIsNotOverwritten(t *testing.T) {
	l := newLedgerRun(t, 0, `rule = [{ name = "q", limits = "fixed:100/month", keep = "9d" }]`)
	month := parsed(t, "fixed:100/month")
	_, end, _ := month.CalendarWindow(testStart)
	subkey := record.Period{Kind: record.OfTotal, End: end, Limit: month.Ident()}.Append(nil)
	l.apply(l.turn(testStart), []fsm.Effect{{Op: fsm.OpReplace, NS: record.TotalSpace, Key: []byte("\x01p\x01q"), Ident: subkey, State: []byte{1}, Expiry: record.Forever}})
	before := l.entry.Index
	if c := l.check(1, "", ""); !strings.HasPrefix(c.ErrorText(), "ERR unreadable record: total") || l.entry.Index != before {
		t.Errorf("the check got %q, and wrote %d entries", c.ErrorText(), l.entry.Index-before)
	}
}

// The most allocations are those of 0.3.0.
func TestAllocationsOfAnAdmission(t *testing.T) {
	for _, c := range []struct {
		keys, id string
		most     float64
	}{
		{`limits = "1000000/1s"`, "", 1},
		{`limits = "1000000/1s"`, "id", 11},
		{`limits = "fixed:1000000/month"`, "", 1},
		{`limits = "fixed:1000000/month", keep = "9d"`, "", 6},
		{`tier_by = "plan", tiers = { pro = ["fixed:1000000/month"], default = [] }, anchor = "since", keep = "400d", notify = [80]`, "", 7},
	} {
		l := newLedgerRun(t, 0, `rule = [{ name = "q", by = "user", `+c.keys+` }]`)
		call, n := checkCall(1, "user=a plan=pro since=6"), int64(0)
		got := testing.AllocsPerRun(200, func() {
			if n++; c.id != "" {
				call.ID = fmt.Append(call.ID[:0], c.id, byte(n))
			}
			if l.Do(testStart+n*int64(time.Millisecond), &call); !call.Verdict.Allowed || call.Repeated {
				t.Fatal(call.ErrorText())
			}
		})
		if got > c.most {
			t.Errorf("%s, ID %q: %v allocations, want at most %v", c.keys, c.id, got, c.most)
		}
	}
}
