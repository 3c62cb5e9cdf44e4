package limiter

import (
	"testing"
	"testing/synctest"
	"time"
)

// toBacklog submits n calls while the open round is locked, and returns with the lock held.
func (g *gatedCluster) toBacklog(n int, call Call) []*task {
	g.l.deciding.Lock()
	tasks := make([]*task, n)
	for i := range tasks {
		tasks[i] = &task{calls: []Call{call}, deadline: g.l.now() + int64(time.Minute), done: make(chan struct{}, 1)}
		if s := g.l.submit(tasks[i]); s != OK {
			g.t.Fatalf("call %d: %v", i, s)
		}
	}
	return tasks
}

func TestBacklogIsAnsweredEarlyAndInOrder(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		call := g.take("k", "fixed:10000/h", 1)
		g.expect("the call that opens the round", true, call)
		tasks := g.toBacklog(20, call)
		g.l.deciding.Unlock()
		synctest.Wait()
		for i, task := range tasks {
			c := &task.calls[0]
			if len(task.done) != 1 || c.Status != OK || c.Verdict.Remaining != int64(9998-i) {
				t.Errorf("call %d: answered %d times, %v, %+v", i, len(task.done), c.Status, c.Verdict)
			}
		}
	})
}

func TestBacklogOutlivesItsRound(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		call := g.take("k", "fixed:10000/h", 1)
		g.expect("the call that opens the round", true, call)
		tasks := g.toBacklog(3, call)
		g.l.open.Store(nil) // as when the round is proposed
		g.l.deciding.Unlock()
		g.drain()
		for i, task := range tasks {
			c := &task.calls[0]
			if len(task.done) != 1 || c.Status != OK || !c.Verdict.Allowed {
				t.Errorf("call %d: answered %d times, %v, %+v", i, len(task.done), c.Status, c.Verdict)
			}
		}
	})
}

func TestStoppingAnswersTheBacklog(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		call := g.take("k", "fixed:10000/h", 1)
		g.expect("the call that opens the round", true, call)
		tasks := g.toBacklog(20, call)
		g.l.q.close() // as Close begins
		g.l.open.Store(nil)
		g.l.deciding.Unlock()
		g.close()
		for i, task := range tasks {
			if len(task.done) != 1 || task.calls[0].Status != TryAgain {
				t.Errorf("call %d: answered %d times, %v", i, len(task.done), task.calls[0].Status)
			}
		}
	})
}
