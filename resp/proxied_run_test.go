package resp

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/proxy/link"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
)

// groupRig is a link to a real limiter, whose key "used" has no units left.
type groupRig struct {
	*testnode.Cluster
	t    *testing.T
	link *session
}

func newGroupRig(t *testing.T, durability string) groupRig {
	c := testnode.New(t, nil)
	app := User{Name: "app", Password: sha256.Sum256([]byte("pw")), May: MayLimit | MayData | auth.MayScript | auth.MayRead, Durability: durability}
	r := groupRig{c, t, linkTo(NewServer(Config{Logger: quiet(), Users: []User{app}}, c.Leader, newFakeAdmin()))}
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
}

func (r groupRig) run(parts ...link.Part) (replies []partReply) {
	out, _ := r.link.feed(runBytes(parts...))
	in := link.NewReader(strings.NewReader(out))
	for range parts {
		var reply link.Reply
		testenv.Must(r.t, in.Reply(&reply, func(int) bool { return true }))
		replies = append(replies, partReply{reply.Outcome, reply.Taken, string(reply.Replies)})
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
			for _, place := range []int{0, 2, len(others)} {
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

func TestGroupThatLosesItsLeaderIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newGroupRig(t, "sync")
		commit := make(chan struct{})
		r.FSM.OnMessage(func(*fsm.Effect, int64) { <-commit })
		r.LastEntry.Store(true)
		go linkTo(r.link.srv).feed(runBytes(groupMember(98, "PUBLISH channel text")))
		synctest.Wait() // the last entry is in flight, so the group must queue
		time.AfterFunc(time.Second, func() { close(commit) })
		r.wantAll(increments(0), link.Undecided, "")
		r.Down.Store(false)
		r.wantAll(increments(0), link.Decided, ":1\r")
	})
}
