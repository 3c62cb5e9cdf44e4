package limiter

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/chore"
	"limitd/limiter/internal/engine"
)

// task is one batch of calls while the leader queues, decides and replicates it. Its submitter is the
// goroutine or the node that waits for the answers. Only the goroutine that has taken the task from the
// queue, or from the pending tasks, may write the answers.
type task struct {
	calls    []Call
	id       call.BatchID // zero unless the batch is numbered
	batch    engine.Batch
	bytes    int64
	deadline int64         // by Limiter.now
	startBy  int64         // no call is begun later, so that its commit and its reply have time
	next     int           // calls[:next] are answered; a long batch takes several rounds
	upTo     int           // calls[next:upTo] are decided in a round whose entry is not applied yet
	at       call.Position // of the effects of these calls
	awaits   uint64        // the number of the round whose entry it waits for
	round    uint64        // the last round it was part of, for pacing
	queued   int64         // when it began to wait for its next round, by Limiter.now
	slow     bool          // calls[next] is predicted to be slow
	rank     int64         // see scheduler.rank

	kind       kind
	kindOfNext int // kind is that of calls[kindOfNext-1]; 0: not known

	done  chan struct{} // signals a submitter on this node
	reply func(*task)   // answers a submitter on another node
}

// settle returns the task to its submitter, with the answers of calls[:next].
func (t *task) settle() {
	if t.reply != nil {
		t.reply(t)
		return
	}
	t.done <- struct{}{}
}

// fail gives the unanswered calls the status s, and settles the task. A call whose writes are in an
// entry that may still commit gets the status inFlight instead.
func (t *task) fail(s, inFlight Status) {
	for i := t.next; i < len(t.calls); i++ {
		if i < t.upTo && call.Changes(&t.calls[i]) {
			call.Fail(&t.calls[i], inFlight)
		} else {
			call.Fail(&t.calls[i], s)
		}
	}
	t.next = len(t.calls)
	t.settle()
}

// giveBack settles a task whose unanswered calls certainly had no effect, so that its submitter routes them again.
func (t *task) giveBack() { t.settle() }

// forwarded reports whether the task is from another node. The goroutine that submits it also reads that
// node's connection, and must not be held up: the scheduler cannot see calls that wait in a socket.
func (t *task) forwarded() bool { return t.reply != nil }

func (t *task) owner() Owner { return t.calls[0].Owner }

// queue holds the tasks that wait for a round. It is bounded by their calls and their bytes.
type queue struct {
	mu       sync.Mutex
	tasks    []*task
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
func (q *queue) push(t *task) Status {
	evicted, s := q.add(t)
	for _, other := range evicted {
		other.fail(Busy, Busy)
	}
	return s
}

func (q *queue) add(t *task) (evicted []*task, _ Status) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil, TryAgain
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
			return evicted, Busy
		}
		evicted = append(evicted, victim)
	}
	if len(q.tasks) >= q.want {
		q.signal()
	}
	return evicted, OK
}

// count adds a task to the totals, or with sign -1 subtracts it.
func (q *queue) count(t *task, sign int) {
	q.calls += sign * (len(t.calls) - t.next)
	q.bytes += int64(sign) * t.bytes
}

// greediest returns the index of the largest and newest task of the user who has queued most.
func (q *queue) greediest() int {
	size := func(t *task) int64 {
		if q.calls > q.maxCalls {
			return int64(len(t.calls) - t.next)
		}
		return t.bytes
	}
	total := map[Owner]int64{}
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
func (q *queue) take(dst []*task, max int) []*task {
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
func (q *queue) putBack(ts []*task) {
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
func (q *queue) expired(now int64) (late []*task) {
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
func (q *queue) takeAll() []*task {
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

// pendingTasks are decided and wait for the entry of their round. They are kept here so that
// their submitters can be told at their deadline, whatever the entry does.
type pendingTasks struct {
	mu    sync.Mutex
	tasks []*task
	taken []*task // memory of take's result

	deadlines chore.Chore // requested whenever a task enters
}

func (p *pendingTasks) add(t *task, round uint64) {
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
func (p *pendingTasks) take(round uint64) []*task {
	clear(p.taken)
	p.taken = p.remove(p.taken[:0], func(t *task) bool { return t.awaits == round })
	return p.taken
}

// expired removes the tasks that are over their deadline.
func (p *pendingTasks) expired(now int64) []*task {
	return p.remove(nil, func(t *task) bool { return t.deadline <= now })
}

func (p *pendingTasks) remove(dst []*task, matches func(*task) bool) []*task {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tasks = slices.DeleteFunc(p.tasks, func(t *task) bool {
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
