package check

import (
	"strconv"
	"testing"

	"limitd/jepsen/history"
)

// script builds a history of calls, one at a time, on a key with a limit of 2.
type script []history.Event

func (s script) add(e history.Event) script {
	e.Index, e.Time = len(s), int64(len(s))
	return append(s, e)
}

func (s script) call(node string, cost int, outcome history.Type, limited, remaining int64) script {
	s = s.add(history.Event{Type: history.Invoke, Node: node, Cmd: []string{"CL.THROTTLE", "k", "1", "1", "86400", strconv.Itoa(cost)}})
	return s.add(history.Event{Type: outcome, Node: node, Reply: []any{limited, int64(2), remaining, int64(-1), int64(1)}})
}

func (s script) admitted(node string) script { return s.call(node, 1, history.OK, 0, 0) }
func (s script) refused(node string) script  { return s.call(node, 1, history.Fail, 0, 0) }
func (s script) inDoubt(node string) script  { return s.call(node, 1, history.Info, 0, 0) }
func (s script) shows(used int64) script     { return s.call("n1", 0, history.OK, 0, 2-used) }

func (s script) fault(phase string) script {
	return s.add(history.Event{Type: history.Info, Process: history.Nemesis, Phase: phase, Targets: []string{"n2", "n3"}})
}

func (s script) evidence(t *testing.T) *evidence {
	t.Helper()
	e := &evidence{}
	if err := e.readOps(s); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestRecoveryCountsAllowOnlyForWhatIsInDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		history script
		want    Status
	}{
		"kept":                  {script{}.admitted("n1").shows(1), Valid},
		"lost":                  {script{}.admitted("n1").shows(0), Invalid},
		"in doubt and charged":  {script{}.admitted("n1").inDoubt("n2").shows(2), Valid},
		"in doubt, not charged": {script{}.admitted("n1").inDoubt("n2").shows(1), Valid},
		"refused but charged":   {script{}.admitted("n1").refused("n2").shows(2), Invalid},
		"never read":            {script{}.admitted("n1"), Unknown},
	} {
		var r result
		checkRecoveryCounts(c.history.evidence(t), &r)
		if r.status() != c.want {
			t.Errorf("%s: %s, want %s: %v", name, r.status(), c.want, r.Examples)
		}
	}
}

func TestAFaultIsContestedOnlyIfTwoClustersWouldShow(t *testing.T) {
	start := func() script { return script{}.fault("start") }
	for name, c := range map[string]struct {
		history script
		want    int64
	}{
		"exhausted, and tried at both": {start().admitted("n1").admitted("n1").refused("n2").refused("n3").fault("stop"), 1},
		"not exhausted":                {start().admitted("n1").refused("n2").refused("n3").fault("stop"), 0},
		"not tried at n3":              {start().admitted("n1").admitted("n1").refused("n2").fault("stop"), 0},
		"tried at n3 too late":         {start().admitted("n1").admitted("n1").refused("n2").fault("stop").refused("n3"), 0},
	} {
		if got := c.history.evidence(t).contestedFaults(); got != c.want {
			t.Errorf("%s: %d contested, want %d", name, got, c.want)
		}
	}
}
