package limiter

import (
	"slices"
	"testing"
	"time"

	"limitd/algo"
	"limitd/fsm"
)

// dyingLeader routes to a leader that never replies, and then to its successor.
type dyingLeader struct {
	*fakeCluster
	leaders   *Limiter // the state of both
	committed bool     // the first leader decides the calls before it dies
	successor fsm.Outcome
	electing  int // resends to refuse first
}

func (*dyingLeader) ConfirmLeader(time.Duration) bool { return false }
func (d *dyingLeader) FailingOver() bool              { return d.successor != fsm.Refused }

func (d *dyingLeader) ForwardExcept(except string, payload []byte, timeout time.Duration) ([]byte, string, fsm.Outcome) {
	serve := func() []byte {
		reply := make(chan []byte, 1)
		d.leaders.Serve(slices.Clone(payload), timeout, func(b []byte) { reply <- b })
		return <-reply
	}
	if except != "old" {
		if d.committed {
			serve()
		}
		return nil, "old", fsm.Unknown
	}
	if d.electing--; d.electing >= 0 || d.successor == fsm.Refused {
		return nil, "", fsm.Refused
	}
	return serve(), "new", d.successor
}

func TestCallsWithAnIDAreResentToTheNextLeader(t *testing.T) {
	limit, _ := algo.Parse("10/1h")
	call := func(id string, cost int64) Call {
		return Call{Op: Take, Key: []byte("k"), Limit: limit, Cost: cost, ID: []byte(id)}
	}
	a, b, brief := call("a", 1), call("b", 2), call("c", 1)
	brief.Body = &Body{IDTTL: int64(time.Second)}
	for name, tc := range map[string]struct {
		calls     []Call
		committed bool
		successor fsm.Outcome
		want      []Status
		used      int64
	}{
		"lost request":     {[]Call{a, b}, false, fsm.Applied, []Status{OK, OK}, 3},
		"lost reply":       {[]Call{a, b}, true, fsm.Applied, []Status{OK, OK}, 3},
		"in order":         {[]Call{call("x", 9), b}, false, fsm.Applied, []Status{OK, OK}, 9},
		"without an ID":    {[]Call{a, call("", 4), call("", 0), b}, true, fsm.Applied, []Status{OK, InDoubt, TryAgain, OK}, 7},
		"before a refund":  {[]Call{a, call("a", -1), b}, true, fsm.Applied, []Status{InDoubt, InDoubt, OK}, 2},
		"before a flush":   {[]Call{a, {Op: Flush}}, true, fsm.Applied, []Status{InDoubt, InDoubt}, 0},
		"short-lived ID":   {[]Call{brief}, true, fsm.Applied, []Status{InDoubt}, 1},
		"no successor":     {[]Call{a}, true, fsm.Refused, []Status{InDoubt}, 1},
		"two lost replies": {[]Call{a}, true, fsm.Unknown, []Status{InDoubt}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			d := &dyingLeader{newFake(), newFake().limiter(t, nil), tc.committed, tc.successor, 1}
			d.leading.Store(false)
			d.await = func(time.Duration) bool { return true }
			cfg := patientConfig()
			cfg.IDTTL, cfg.LeaderWait = time.Hour, 0
			l := New(cfg, d.f, d, d)
			defer l.Close()
			l.Do(&Chunk{Calls: tc.calls})
			for i, c := range tc.calls {
				if c.Status != tc.want[i] {
					t.Errorf("call %d: %s, want %s", i, c.Status.Code(), tc.want[i].Code())
				}
			}
			if used := 10 - ask(d.leaders, call("", 0)).Verdict.Remaining; used != tc.used {
				t.Errorf("%d units are used, want %d", used, tc.used)
			}
		})
	}
}

func TestUnconfirmedLeaderDeniesButDoesNotRead(t *testing.T) {
	d := &dyingLeader{fakeCluster: newFake()}
	d.commit = func(func() uint64) (uint64, fsm.Outcome) { return 0, fsm.Unknown }
	l := New(patientConfig(), d.f, d, d)
	defer l.Close()
	key, limit := []byte("k"), throttle(t, 1, 1, 60)
	if c := ask(l, Call{Op: Take, Key: key, Limit: limit, Cost: 5}); c.Status != OK || c.Verdict.Allowed {
		t.Errorf("denial: %s, %+v", c.Status.Code(), c.Verdict)
	}
	for i, c := range []Call{
		{Op: Take, Key: key, Limit: limit},
		{Op: Take, Key: key, Limit: limit, Cost: 1, Peek: true},
		{Op: TakeAll, Parts: []Part{{Key: key, Limit: limit, Cost: 1}}, Peek: true},
		{Op: Exists, Key: key},
		{Op: TTL, Key: key},
	} {
		if s := ask(l, c).Status; s != TryAgain {
			t.Errorf("read %d: %s", i, s.Code())
		}
	}
}
