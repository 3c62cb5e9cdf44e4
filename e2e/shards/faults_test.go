//go:build shards

package shards

import (
	"fmt"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

func TestCommandIsKilledAtEveryStep(t *testing.T) {
	splitTwice(t, func(_, _ *shard) *shard { return nil })
}

func TestSourceLeaderIsKilledAtEveryStep(t *testing.T) {
	splitTwice(t, func(source, _ *shard) *shard { return source })
}

func TestNewLeaderIsKilledAtEveryStep(t *testing.T) {
	splitTwice(t, func(_, to *shard) *shard { return to })
}

// splitTwice splits shard 0, and then shard 1, which does not record its own split.
func splitTwice(t *testing.T, victim func(source, to *shard) *shard) {
	r := startRig(t)
	for i, owners := range [][]int{{0, 0, 1, 1}, {0, 0, 1, 2}} {
		source, to := r.shards[i], r.addNodes()
		hit := r.splitWithFaults(source, to, victim(source, to))
		r.checkSettled(r.shards, owners...)
		for _, name := range stepsOfSplit(source, to, i+2) {
			if !hit["before "+name] {
				t.Errorf("there was no fault before %s", name)
			}
		}
		lost := r.lost.Swap(0)
		t.Logf("shard %d: %d faults, %d lost replies", i, len(hit), lost)
		if lost == 0 {
			t.Error("the proxy had nothing to resend")
		}
	}
}

func stepsOfSplit(source, to *shard, count int) []string {
	from, at := " at "+source.letter(), " at "+to.letter()
	names := []string{"INIT" + at, "CALENDAR" + at, "EXPORT" + from, "rehearsal" + at, "claim" + at, "EXPORT" + from + ", moving", "LOAD" + at, "TRIM" + from}
	for _, where := range []string{" at a", from, at} {
		for _, step := range []string{"planned", "moving", "serving", "done"} {
			names = append(names, fmt.Sprintf("SET %s/%d%s", step, count, where))
		}
	}
	return names
}

// splitWithFaults kills the victim's leader, or for nil the command, when a step first occurs. It runs the command
// until that succeeds, and returns the steps.
func (r *rig) splitWithFaults(source, to, victim *shard) map[string]bool {
	hit := map[string]bool{}
	var founded, moving bool
	for {
		command, before := r.startSplit(source, to), len(hit)
		for st, ok := r.nextStep(command); ok; st, ok = r.nextStep(command) {
			founded = founded || strings.Contains(st.name, "CALENDAR")
			moving = moving || strings.Contains(st.name, "SET moving")
			if moving && strings.Contains(st.name, "EXPORT") {
				st.name += ", moving"
			}
			switch {
			case hit[st.name]:
				if strings.HasPrefix(st.name, "before SET") {
					r.loseReplies()
				}
				st.pass <- true
				continue
			case victim == nil:
				r.loseReplies()
				r.kill(command, st)
			default:
				r.killLeaderAt(st, victim, victim != to || founded)
			}
			hit[st.name] = true
			r.probe(r.hasty, r.shards)
			if r.t.Failed() {
				r.t.Fatalf("the last fault was %s", st.name)
			}
		}
		if command.ExitCode() == 0 {
			return hit
		}
		if len(hit) == before {
			r.t.Fatalf("the command has failed without a fault:\n%s", command.Out)
		}
		if victim != nil {
			r.t.Logf("the command has given up: %s", framework.Tail(command.Out.String(), 2))
		}
	}
}

// killLeaderAt lets a command go on into a failover. A reply from the victim is lost.
func (r *rig) killLeaderAt(st step, victim *shard, founded bool) {
	nd := victim.Nodes[0] // which gets INIT
	if founded {
		nd = victim.awaitLeading()
	}
	r.loseReplies()
	nd.Kill()
	st.pass <- strings.HasPrefix(st.name, "before") || !strings.Contains(st.name, " at "+victim.letter())
	victim.Start(nd)
}
