package rounds

import "limitd/limiter/internal/call"

// The backlog holds asynchronous tasks whose callers found the open round locked. One goroutine
// decides them in the order in which they joined it; a later caller that finds the round unlocked may
// go first. If each caller waited for the lock instead, the round would stand still whenever its next
// holder was not running yet. It has the same bounds as the queue, and nothing to do with the
// backlog of regional reports.

// runBacklog decides the backlog until Close. A task that cannot be decided at once moves to the queue.
func (l *Loop) runBacklog() {
	var tasks []*Task
	for {
		select {
		case <-l.stop:
			for _, t := range l.backlog.takeAll() {
				t.fail(call.TryAgain, call.TryAgain)
			}
			return
		case <-l.backlog.wake:
		}
		for l.backlog.len() > 0 {
			tasks = l.backlog.take(tasks[:0], roundCalls)
			for _, t := range tasks {
				l.decideFromBacklog(t)
			}
			clear(tasks)
		}
	}
}

func (l *Loop) decideFromBacklog(t *Task) {
	l.deciding.Lock()
	if l.decideAtOnce(t) {
		return
	}
	if refusal := l.q.push(t); refusal != call.OK {
		t.fail(refusal, refusal)
	}
}
