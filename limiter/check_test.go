package limiter

import (
	"fmt"
	"strings"
	"testing"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
)

func setCall(text string) Call {
	return Call{Op: Command, Body: &Body{Args: [][]byte{[]byte(CommandPolicySet), []byte(text), nil, nil}}}
}

// checkCall checks policy p, with one item for each list of attributes.
func checkCall(cost int64, items ...string) Call {
	c := Call{Op: Check, Body: call.NewCheck([]byte("p"))}
	for _, item := range items {
		it := c.Body.Check.AddItem(cost)
		for arg := range strings.FieldsSeq(item) {
			a, _ := policy.ParseAttr([]byte(arg))
			it.Attrs = append(it.Attrs, a)
		}
	}
	return c
}

func perUser(n int) string {
	return fmt.Sprintf(`policy.p.rule = [{name="r", by="u", limits="log:%d/1h", block="1d"}]`, n)
}

func TestChecksFollowTheDocumentWithinARound(t *testing.T) {
	f := newFake()
	l := f.limiter(t, nil)
	chunk := Chunk{Calls: []Call{setCall(perUser(5)), checkCall(1, "u=a"), {Op: FlushAll}, setCall(perUser(7)), checkCall(1, "u=a")}}
	l.Do(&chunk)
	if a, b := chunk.Calls[1].Verdict, chunk.Calls[4].Verdict; a.Remaining != 4 || b.Remaining != 6 || f.batches.Load() != 1 {
		t.Errorf("%+v, then %+v, in %d entries", a, b, f.batches.Load())
	}
	// A version whose entry is lost must not be used, although it was compiled and read.
	f.commit = func(func() uint64) (uint64, fsm.Outcome) { return 0, fsm.Unknown }
	l.Do(&Chunk{Calls: []Call{setCall(perUser(100)), checkCall(1, "u=a")}})
	f.commit = nil
	if k := ask(l, checkCall(1, "u=a")).Body.Check; k.Remaining != 5 || k.Version != 2 {
		t.Errorf("after the lost entry: %+v", k)
	}
}

func TestItemsAreChargedTogether(t *testing.T) {
	l := newFake().limiter(t, nil)
	ask(l, setCall(perUser(5)))
	if k := ask(l, checkCall(3, "u=a", "u=b", "u=b")).Body.Check; k.Allowed || !k.Items[0].Allowed || k.Items[2].Allowed {
		t.Errorf("6 units of 5: %+v", k.Items)
	}
	ask(l, checkCall(3, "u=a", "u=b"))
	if k := ask(l, checkCall(-1, "u=a", "u=b")).Body.Check; k.Items[0].Remaining != 3 || k.Items[1].Remaining != 3 {
		t.Errorf("after a charge of 3 and a refund of 1: %+v", k.Items)
	}
}

func TestFollowersDenyChecksLocally(t *testing.T) {
	f := newFake()
	l := f.limiter(t, nil)
	ask(l, setCall(perUser(1)))
	ask(l, checkCall(1, "u=a"))
	f.leading.Store(false)
	if c := ask(l, checkCall(1, "u=a")); c.Status != OK || c.Body.Check.Reason != policy.Blocked || l.Stats().DeniedLocal != 1 {
		t.Errorf("with a read lease: %v, %+v", c.Status, c.Body.Check.Result)
	}
	f.touch.Store(false)
	if c := ask(l, checkCall(1, "u=a")); c.Status != ClusterDown {
		t.Errorf("without one: %v", c.Status)
	}
	if s := l.PolicyStats()["p"]; s.Errors != 1 || s.Rules["r"] != (RuleStats{Allowed: 1, Denied: 1}) {
		t.Errorf("counted %+v", s)
	}
	for windows, want := range []int{1, 1, 0} {
		if keys := l.activity.deniedKeys(0, int64(windows)*int64(TopWindow)); len(keys) != want {
			t.Errorf("after %d windows: %v", windows, keys)
		}
	}
}
