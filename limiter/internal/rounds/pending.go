package rounds

import (
	"math"
	"slices"
	"sync"

	"limitd/limiter/internal/chore"
)

// pendingTasks are decided and wait for the entry of their round. They are kept here so that
// their submitters can be told at their deadline, whatever the entry does.
type pendingTasks struct {
	mu    sync.Mutex
	tasks []*Task
	taken []*Task // memory of take's result

	deadlines chore.Chore // requested whenever a task enters
}

func (p *pendingTasks) add(t *Task, round uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.awaits, p.tasks = round, append(p.tasks, t)
	p.deadlines.Request()
}

func (p *pendingTasks) len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.tasks)
}

// take removes the tasks of a round. It is for the goroutine of the rounds, and its result is
// valid until the next call.
func (p *pendingTasks) take(round uint64) []*Task {
	clear(p.taken)
	p.taken = p.remove(p.taken[:0], func(t *Task) bool { return t.awaits == round })
	return p.taken
}

// expired removes the tasks that are over their deadline.
func (p *pendingTasks) expired(now int64) []*Task {
	return p.remove(nil, func(t *Task) bool { return t.deadline <= now })
}

func (p *pendingTasks) remove(dst []*Task, matches func(*Task) bool) []*Task {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tasks = slices.DeleteFunc(p.tasks, func(t *Task) bool {
		match := matches(t)
		if match {
			dst = append(dst, t)
		}
		return match
	})
	return dst
}

func (p *pendingTasks) firstDeadline() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := int64(math.MaxInt64)
	for _, t := range p.tasks {
		first = min(first, t.deadline)
	}
	return first
}
