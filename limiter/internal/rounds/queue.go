package rounds

import (
	"cmp"
	"slices"
	"sync"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/chore"
)

// queue holds the tasks that wait for a round. It is bounded by their calls and their bytes.
type queue struct {
	mu       sync.Mutex
	tasks    []*Task
	calls    int // requests that wait
	bytes    int64
	maxCalls int
	maxBytes int64
	closed   bool
	want     int           // wake the rounds when so many tasks wait
	wake     chan struct{} // capacity 1

	deadlines chore.Chore // requested whenever a task enters; may be nil
}

func (q *queue) init(maxCalls int, maxBytes int64) {
	q.maxCalls, q.maxBytes = maxCalls, maxBytes
	q.wake = make(chan struct{}, 1)
	q.want = 1
}

// push adds a task. It returns Busy if there is no room for it, and TryAgain after close. To make
// room, it may refuse tasks that are already waiting.
func (q *queue) push(t *Task) call.Status {
	q.mu.Lock()
	evicted, s := q.add(t)
	q.mu.Unlock()
	for _, other := range evicted {
		other.fail(call.Busy, call.Busy)
	}
	return s
}

// pushAll is push for tasks between which no round may begin. It completes those that it refuses.
func (q *queue) pushAll(tasks ...*Task) {
	var refused []*Task
	why := call.Busy
	q.mu.Lock()
	for _, t := range tasks {
		evicted, s := q.add(t)
		refused = append(refused, evicted...)
		if s != call.OK {
			refused = append(refused, t)
			why = s // a closed queue refuses all, and evicts none
		}
	}
	q.mu.Unlock()
	for _, t := range refused {
		t.fail(why, why)
	}
}

// add is push under q.mu. The caller must refuse the evicted tasks.
func (q *queue) add(t *Task) (evicted []*Task, _ call.Status) {
	if q.closed {
		return nil, call.TryAgain
	}
	t.upTo = t.next
	q.tasks = append(q.tasks, t)
	q.count(t, 1)
	q.deadlines.Request()
	for q.calls > q.maxCalls || q.bytes > q.maxBytes {
		i := q.greediest()
		victim := q.tasks[i]
		q.tasks = slices.Delete(q.tasks, i, i+1)
		q.count(victim, -1)
		if victim == t {
			return evicted, call.Busy
		}
		evicted = append(evicted, victim)
	}
	if len(q.tasks) >= q.want {
		q.signal()
	}
	return evicted, call.OK
}

// count adds a task to the totals, or with sign -1 subtracts it.
func (q *queue) count(t *Task, sign int) {
	q.calls += sign * (len(t.calls) - t.next)
	q.bytes += int64(sign) * t.bytes
}

// greediest returns the index of the largest and newest task of the user who has queued most.
func (q *queue) greediest() int {
	size := func(t *Task) int64 {
		if q.calls > q.maxCalls {
			return int64(len(t.calls) - t.next)
		}
		return t.bytes
	}
	total := map[call.Owner]int64{}
	for _, t := range q.tasks {
		total[t.owner()] += size(t)
	}
	worst := 0
	for i, t := range q.tasks {
		other := q.tasks[worst]
		if cmp.Or(cmp.Compare(total[t.owner()], total[other.owner()]), cmp.Compare(size(t), size(other))) >= 0 {
			worst = i
		}
	}
	return worst
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take moves tasks of up to max calls (at least one task) to dst.
func (q *queue) take(dst []*Task, max int) []*Task {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, i := 0, 0
	for ; i < len(q.tasks) && (i == 0 || n+len(q.tasks[i].calls)-q.tasks[i].next <= max); i++ {
		t := q.tasks[i]
		n += len(t.calls) - t.next
		q.bytes -= t.bytes
		dst = append(dst, t)
	}
	q.calls -= n
	q.drop(i)
	return dst
}

// putBack returns tasks that a round did not finish to the front, in order.
func (q *queue) putBack(ts []*Task) {
	if len(ts) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, t := range ts {
		t.upTo = t.next
		q.count(t, 1)
	}
	q.tasks = slices.Insert(q.tasks, 0, ts...)
	q.deadlines.Request()
}

// expired takes out the tasks that it is too late to begin.
func (q *queue) expired(now int64) (late []*Task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	kept := q.tasks[:0]
	for _, t := range q.tasks {
		if t.startBy > now {
			kept = append(kept, t)
			continue
		}
		q.count(t, -1)
		late = append(late, t)
	}
	clear(q.tasks[len(kept):])
	q.tasks = kept
	return late
}

// takeAll empties the queue.
func (q *queue) takeAll() []*Task {
	q.mu.Lock()
	defer q.mu.Unlock()
	ts := q.tasks
	q.tasks, q.calls, q.bytes = nil, 0, 0
	return ts
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.tasks)
}

func (q *queue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
}

// drop removes the first n tasks and keeps the memory.
func (q *queue) drop(n int) {
	m := copy(q.tasks, q.tasks[n:])
	clear(q.tasks[m:])
	q.tasks = q.tasks[:m]
}
