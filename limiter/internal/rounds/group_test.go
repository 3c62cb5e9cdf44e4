package rounds

import (
	"testing"
	"time"

	"limitd/limiter/internal/call"
)

// decideGroup submits n charges as a group, and counts their statuses.
func (g *leader) decideGroup(n int, async bool) map[call.Status]int {
	var group Group
	tasks, calls := make([]Task, n), make([][]call.Call, n)
	for i := range tasks {
		calls[i] = g.take(async)
		g.l.Stage(&group, &tasks[i], &call.BatchID{}, calls[i], g.l.clock.After(time.Second))
		time.Sleep(time.Microsecond) // a round could begin here
	}
	g.l.Submit(&group)
	statuses := map[call.Status]int{}
	for i := range tasks {
		if answered, _ := tasks[i].Await(); answered == 1 {
			statuses[calls[i][0].Status]++
		}
	}
	return statuses
}

func TestGroupSharesARound(t *testing.T) {
	withLeader(t, func(t *testing.T, g *leader) {
		if got := g.decideGroup(64, false); got[call.OK] != 64 || g.f.Applied() != 1 {
			t.Errorf("statuses %v, in %d entries", got, g.f.Applied())
		}
	})
}

func TestEachTaskOfAGroupIsAnsweredOrRefused(t *testing.T) {
	for _, async := range []bool{false, true} {
		withLeader(t, func(t *testing.T, g *leader) {
			room := g.l.cfg.MaxQueue
			if got := g.decideGroup(room+3, async); got[call.OK] != room || got[call.Busy] != 3 {
				t.Errorf("with a full queue: %v", got)
			}
			g.close()
			if got := g.decideGroup(3, async); got[call.TryAgain] != 3 {
				t.Errorf("after Close: %v", got)
			}
		})
	}
}
