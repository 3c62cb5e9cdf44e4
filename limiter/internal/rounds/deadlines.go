package rounds

import (
	"time"

	"limitd/limiter/internal/call"
)

// deadlineStep is how often runDeadlines looks for tasks whose time is over, while any wait.
const deadlineStep = 10 * time.Millisecond

// runDeadlines watches the queued and pending tasks, until no round can be in flight any more.
func (l *Loop) runDeadlines() {
	l.deadlines.Run(deadlineStep, l.roundsOver, l.expireTasks)
}

// expireTasks fails the tasks whose time is over. Those in the queue are certainly not charged, and
// those whose entry was proposed are in doubt. If this node no longer leads, it also returns the queued
// tasks to their submitters, who route them to the new leader. It reports whether tasks still wait.
func (l *Loop) expireTasks() (left bool) {
	now := l.clock.Now()
	for _, t := range l.q.expired(now) {
		t.fail(call.TryAgain, call.TryAgain)
	}
	if l.q.len() > 0 && !l.node.Leading() {
		for _, t := range l.q.takeAll() {
			t.reroute()
		}
	}
	for _, t := range l.pending.expired(now) {
		t.fail(call.TryAgain, call.InDoubt)
	}
	return l.q.len() > 0 || l.pending.len() > 0
}
