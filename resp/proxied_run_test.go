package resp

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/proxy/link"
	"limitd/internal/service"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

// groupRig is a link to a real limiter, whose key "used" has no units left.
type groupRig struct {
	*testnode.Cluster
	t     *testing.T
	link  *session
	audit *testenv.Output
}

func newGroupRig(t *testing.T, durability string) groupRig {
	return groupRigOn(t, testnode.New(t, nil), durability)
}

func groupRigOn(t *testing.T, c *testnode.Cluster, durability string) groupRig {
	password := sha256.Sum256([]byte("pw"))
	users := []User{
		{Name: "app", Password: password, May: MayLimit | MayData | MayScript | auth.MayRead, Durability: durability},
		{Name: "ops", Password: password, May: auth.MayAll},
	}
	audit := new(testenv.Output)
	svc := service.New(service.Config{Users: users, MaxKey: 100, Log: slog.New(slog.NewTextHandler(audit, nil))}, c.Leader, newFakeAdmin())
	r := groupRig{c, t, linkTo(NewFrontEnd(Config{Logger: quiet()}, svc)), audit}
	r.run(groupMember(99, "RL.TAKE used 1/1d"))
	return r
}

// groupMember returns the first batch of the nth session.
func groupMember(n int, commands ...string) link.Part {
	q := link.Request{Slot: [16]byte{byte(n)}, Number: 1}
	for _, command := range commands {
		q.Commands = append(q.Commands, commandBytes(strings.Split(command, " ")...)...)
	}
	return link.Part{Request: q, ID: link.SessionID(n), Login: commandBytes("AUTH", "app", "pw")}
}

type partReply struct {
	outcome link.Outcome
	taken   int
	text    string
	session []byte
}

func (r groupRig) run(parts ...link.Part) (replies []partReply) {
	out, _ := r.link.feed(runBytes(parts...))
	in := link.NewReader(strings.NewReader(out))
	for range parts {
		var reply link.Reply
		testenv.Must(r.t, in.Reply(&reply, func(int) bool { return true }))
		replies = append(replies, partReply{reply.Outcome, reply.Taken, string(reply.Replies), reply.Session})
	}
	return replies
}

func TestMembersOfAGroupGetTheRepliesThatTheyGetAlone(t *testing.T) {
	wrongLogin := groupMember(9, "INCR a")
	wrongLogin.Login = commandBytes("AUTH", "app", "wrong")
	others := []link.Part{
		groupMember(1, "INCR a"),
		groupMember(2, "RL.TAKE used 1/1d"),
		groupMember(3, "MULTI", "INCRBY b 5", "GET b", "EXEC", "ECHO c"),
		groupMember(4, "EVAL return(redis.call('INCRBY',KEYS[1],7)) 1 d", "AUTH app pw"),
	}
	for name, odd := range map[string]struct {
		part    link.Part
		outcome link.Outcome
		prefix  string
	}{
		"a slow script":    {groupMember(9, "EVAL while(true)do\tend 0"), link.Decided, "-ERR"},
		"a huge reply":     {groupMember(9, "EVAL return(string.rep('x',900000)) 0"), link.Decided, "$900000"},
		"a wrong login":    {wrongLogin, link.Refused, "WRONGPASS"},
		"a wrong AUTH":     {groupMember(9, "AUTH app wrong"), link.Answered, "-WRONGPASS"},
		"a waiting call":   {groupMember(9, "RL.TAKE used 1/1d WAIT 1m"), link.WouldWait, ""},
		"a forbidden call": {groupMember(9, "FLUSHALL"), link.Answered, "-NOPERM"},
		"a blocking call":  {groupMember(9, "WATCH e"), link.Answered, "+OK"},
	} {
		for _, durability := range []string{"sync", "async"} {
			for _, place := range testenv.Size([]int{2}, []int{0, 2, len(others)}) {
				t.Run(fmt.Sprint(name, ", ", durability, ", at ", place), func(t *testing.T) {
					parts := slices.Insert(slices.Clone(others), place, odd.part)
					got := newGroupRig(t, durability).run(parts...)
					if own := got[place]; own.outcome != odd.outcome || !strings.HasPrefix(own.text, odd.prefix) {
						t.Errorf("it got outcome %d and %.100q", own.outcome, own.text)
					}
					for i, part := range parts {
						want := newGroupRig(t, durability).run(part)[0]
						if got[i].text != want.text || got[i].taken != want.taken {
							t.Errorf("%q got %.100q for %d bytes, and alone %.100q for %d", part.Commands, got[i].text, got[i].taken, want.text, want.taken)
						}
					}
				})
			}
		}
	}
}

func increments(flags link.Flags) (parts []link.Part) {
	for i := range link.MaxParts {
		part := groupMember(i, fmt.Sprint("INCR k", i))
		part.Flags = flags
		parts = append(parts, part)
	}
	return parts
}

func (r groupRig) wantAll(parts []link.Part, outcome link.Outcome, prefix string) {
	r.t.Helper()
	for i, got := range r.run(parts...) {
		if got.outcome != outcome || !strings.HasPrefix(got.text, prefix) {
			r.t.Fatalf("part %d got outcome %d and %q, want %d and %q", i, got.outcome, got.text, outcome, prefix)
		}
	}
}

func TestGroupTakesOneEntry(t *testing.T) {
	r := newGroupRig(t, "sync")
	before := r.FSM.Applied()
	r.wantAll(increments(0), link.Decided, ":1\r")
	if n := r.FSM.Applied() - before; n != 1 {
		t.Errorf("it took %d", n)
	}
}

func TestGroupInDoubtCountsOnce(t *testing.T) {
	r := newGroupRig(t, "sync")
	r.InDoubt.Store(true)
	r.wantAll(increments(0), link.InDoubt, "")
	r.wantAll(increments(link.Again), link.Decided, ":1\r")
}

// occupy keeps an entry in flight for a second of a synctest bubble, so that calls queue.
func (r groupRig) occupy() {
	r.FSM.OnMessage(func(*fsm.Effect, int64) { time.Sleep(time.Second) })
	go linkTo(r.link.srv).feed(runBytes(groupMember(98, "PUBLISH channel text")))
	synctest.Wait()
}

func TestGroupThatLosesItsLeaderIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newGroupRig(t, "sync")
		r.LastEntry.Store(true)
		r.occupy()
		r.wantAll(increments(0), link.Undecided, "")
		r.Down.Store(false)
		r.wantAll(increments(0), link.Decided, ":1\r")
	})
}

func TestPartlyDecidedMemberCountsOnce(t *testing.T) {
	oneCallARound := func(cfg *limiter.Config) {
		cfg.RoundTime = time.Millisecond
		cfg.DiskLow = func() bool {
			time.Sleep(time.Millisecond)
			return false
		}
	}
	r := groupRigOn(t, testnode.New(t, oneCallARound), "sync")
	part := groupMember(1, "INCR a", "INCR a")
	r.LastEntry.Store(true)
	if got := r.run(part, groupMember(2, "PING"))[0]; got.outcome != link.InDoubt {
		t.Fatalf("it got outcome %d and %q", got.outcome, got.text)
	}
	r.Down.Store(false)
	part.Flags = link.Again
	r.wantAll([]link.Part{part}, link.Decided, ":1\r\n:2\r\n")
}

func operatorMember(command string) link.Part {
	part := groupMember(97, command)
	part.Login = commandBytes("AUTH", "ops", "pw")
	return part
}

func TestBlockingMemberDoesNotHoldBackItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newGroupRig(t, "sync")
		before := r.Leader.Stats().Rounds
		r.occupy()
		// PING makes EXEC submit the calls itself.
		open := groupMember(1, "MULTI", "INCR a", "PING")
		state := r.link.runPart(t, open)
		exec := groupMember(1, "EXEC")
		exec.Session, exec.Queue = state.Session, state.Queue
		got := r.run(exec, groupMember(2, "INCR b"))
		if n := r.Leader.Stats().Rounds - before; n != 2 || got[0].text != "*2\r\n:1\r\n+PONG\r\n" {
			t.Errorf("%d rounds, want one for the entry in flight and one for the group; EXEC got %q", n, got[0].text)
		}
	})
}

func TestGroupIsCountedAndAuditedAndGetsReceipts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newGroupRig(t, "async")
		before := r.Leader.Stats()
		got := r.run(groupMember(1, "RL.TAKE a 1000/1d"), groupMember(2, "RL.TAKE used 1/1d"))
		if now := r.Leader.Stats(); now.Allowed != before.Allowed+1 || now.Denied != before.Denied+1 {
			t.Errorf("the counters went from %+v to %+v", before, now)
		}
		if len(got[0].session) <= len(got[1].session) {
			t.Errorf("the early answer has left no receipt in the session %x", got[0].session)
		}
		r.run(operatorMember("FLUSHALL"), groupMember(3, "PING"))
		if !strings.Contains(r.audit.String(), "flushall") {
			t.Errorf("the audit log has %q", r.audit)
		}
	})
}

func TestStageLeavesWaitsAndRefusalsToDo(t *testing.T) {
	limit, err := algo.Parse("5/1d")
	testenv.Must(t, err)
	plain := testnode.New(t, nil)
	loading := testnode.New(t, func(cfg *limiter.Config) { cfg.Loading = func() bool { return true } })
	pair := newShardPair(t, false, false)
	pair.set(pair.m)
	for name, tc := range map[string]struct {
		at      *limiter.Limiter
		attempt limiter.Attempt
	}{
		"the usual batch":      {plain.Leader, limiter.Attempt{Number: 1}},
		"without a number":     {plain.Leader, limiter.Attempt{}},
		"a resend":             {plain.Leader, limiter.Attempt{Number: 1, Again: true}},
		"the last copy":        {plain.Leader, limiter.Attempt{Number: 1, Last: true}},
		"at a follower":        {plain.Follower, limiter.Attempt{Number: 1}},
		"while loading":        {loading.Leader, limiter.Attempt{Number: 1}},
		"unrouted, at a shard": {pair.at[0].cluster.Leader, limiter.Attempt{Number: 1}},
		"with a document":      {plain.Leader, limiter.Attempt{Number: 1}},
	} {
		chunk := limiter.Chunk{Attempt: &tc.attempt, Calls: []limiter.Call{{Op: limiter.Take, Key: []byte("k"), Limit: limit, Cost: 1}}}
		if name == "with a document" {
			*chunk.Add() = limiter.Call{Op: limiter.Command, Body: chunk.NewCommand([]byte(limiter.CommandPolicySet), []byte("[policy]"))}
		}
		if got := tc.at.Stage(new(limiter.Group), &chunk); got != (name == "the usual batch") {
			t.Errorf("%s: staged: %v", name, got)
		}
	}
}
