package rounds

import (
	"testing"
	"testing/synctest"
	"time"

	"limitd/limiter/internal/call"
)

// toBacklog opens a round with one call, and enqueues n more while that is locked. It returns with the lock held.
func (g *leader) toBacklog(n int) []*Task {
	s := g.decide(g.take(true))
	synctest.Wait()
	if s != call.OK || g.l.open.Load() == nil {
		g.t.Fatalf("no round is open after a call with the status %v", s)
	}
	g.l.deciding.Lock()
	tasks := make([]*Task, n)
	for i := range tasks {
		tasks[i] = &Task{calls: g.take(true), deadline: g.l.clock.After(time.Minute), done: make(chan struct{}, 1)}
		if s := g.l.enqueue(tasks[i]); s != call.OK {
			g.t.Fatalf("call %d: %v", i, s)
		}
	}
	return tasks
}

func TestBacklogIsAnsweredEarlyAndInOrder(t *testing.T) {
	withLeader(t, func(t *testing.T, g *leader) {
		tasks := g.toBacklog(20)
		g.l.deciding.Unlock()
		synctest.Wait()
		for i, task := range tasks {
			c := &task.calls[0]
			if len(task.done) != 1 || c.Status != call.OK || c.Verdict.Remaining != int64(9998-i) {
				t.Errorf("call %d: answered %d times, %v, %+v", i, len(task.done), c.Status, c.Verdict)
			}
		}
	})
}

func TestBacklogOutlivesItsRound(t *testing.T) {
	withLeader(t, func(t *testing.T, g *leader) {
		tasks := g.toBacklog(3)
		g.l.open.Store(nil) // as when the round is proposed
		g.l.deciding.Unlock()
		time.Sleep(time.Second)
		synctest.Wait()
		for i, task := range tasks {
			c := &task.calls[0]
			if len(task.done) != 1 || c.Status != call.OK || !c.Verdict.Allowed {
				t.Errorf("call %d: answered %d times, %v, %+v", i, len(task.done), c.Status, c.Verdict)
			}
		}
	})
}

func TestStoppingAnswersTheBacklog(t *testing.T) {
	withLeader(t, func(t *testing.T, g *leader) {
		tasks := g.toBacklog(20)
		g.l.q.close() // as Close begins
		g.l.open.Store(nil)
		g.l.deciding.Unlock()
		g.close()
		for i, task := range tasks {
			if len(task.done) != 1 || task.calls[0].Status != call.TryAgain {
				t.Errorf("call %d: answered %d times, %v", i, len(task.done), task.calls[0].Status)
			}
		}
	})
}
