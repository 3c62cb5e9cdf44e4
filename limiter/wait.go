package limiter

import (
	"fmt"
	"time"

	"limitd/internal/syntax"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/forward"
)

const (
	// MaxWait is the longest that a call may wait for admission.
	MaxWait = syntax.MaxWait
	// MaxWaiters is the most calls that may wait on one node. Users share these slots.
	MaxWaiters = 10_000

	// A cancel, refund or reset can free units before the stated wait is over, so the first
	// waiter of a line asks again at intervals that grow between these bounds.
	minPoll = 5 * time.Millisecond
	maxPoll = 250 * time.Millisecond

	// maxYield is how long a new reserve lets earlier waiters ask first.
	maxYield = time.Second
)

var tooManyWaiters = fmt.Sprintf("BUSY %d calls are already waiting on this node, and this user has their share; not charged, retry later", MaxWaiters)

// Wait is Do for a chunk of one decision, which it repeats until the call is admitted,
// fails, can never pass, or d is over. When cancel is closed, the last denial stands.
func (l *Limiter) Wait(chunk *Chunk, d time.Duration, cancel <-chan struct{}) {
	l.WaitWhile(chunk, d, cancel, func() bool { return true })
}

// WaitWhile is Wait, but it also ends if permitted returns false, which it asks before each repeat.
func (l *Limiter) WaitWhile(chunk *Chunk, d time.Duration, cancel <-chan struct{}, permitted func() bool) {
	w := waiter{l: l, chunk: chunk, cancel: cancel, permitted: permitted}
	c, deadline := &chunk.Calls[0], time.NewTimer(d)
	defer deadline.Stop()
	w.deadline = deadline.C
	obstacle, waits := w.yield(min(d, maxYield))
	if !waits {
		obstacle, waits = w.ask()
	}
	for waits {
		obstacle, waits = w.standInLine(obstacle)
	}
	if !w.asked && c.Status == OK {
		c.Status = TryAgain // it has no denial to return
	}
	if !chunk.retried() {
		l.count(chunk.Calls, l.clock.Now()-w.took)
	}
}

// waiter is a call during [Limiter.WaitWhile].
type waiter struct {
	l         *Limiter
	chunk     *Chunk
	deadline  <-chan time.Time
	cancel    <-chan struct{}
	permitted func() bool

	asked bool
	took  int64 // ns, for the first answer
}

// ask decides the call, and returns what it can wait for.
func (w *waiter) ask() (engine.Obstacle, bool) {
	c, began := &w.chunk.Calls[0], w.l.clock.Now()
	call.TakeLocalDenial(c)
	w.l.answer(w.chunk)
	if !w.asked {
		w.asked, w.took = true, w.l.clock.Now()-began
	}
	obstacle, waits := w.l.engine.Obstacle(c)
	// The slot has recorded the denial of a resend, and would repeat it. So the wait can go on only under
	// another number, and the denial stands if the client has no time for that.
	if a := w.chunk.Attempt; waits && forward.Resent(a) {
		a.Renumber = a.Decided && !a.Last
		a.Retry = a.Retry || a.Renumber
		return obstacle, false
	}
	return obstacle, waits
}

// yield lets those who wait for the keys of a reserve ask before it, until one of each line is denied.
// Otherwise a worker that releases a permit and asks again would always get it back. Permits of plain
// keys go strictly in order, so that small costs cannot starve a large one; yield returns that line.
func (w *waiter) yield(bound time.Duration) (engine.Obstacle, bool) {
	c := &w.chunk.Calls[0]
	if !c.Reserves() || forward.Resent(w.chunk.Attempt) || w.l.waiters.empty() {
		return engine.Obstacle{}, false
	}
	over := time.NewTimer(bound)
	defer over.Stop()
	for _, denied := range w.l.waiters.wake(w.l.engine.Contests(c)) {
		select {
		case <-denied:
		case <-over.C:
			return engine.Obstacle{}, false
		}
	}
	now, _ := w.l.node.Touch()
	return w.l.waiters.firstWithLine(w.l.engine.NeedsPermits(c, now))
}

// standInLine returns the next obstacle when the call is no longer denied by this one, and false
// when the wait has ended.
func (w *waiter) standInLine(obstacle engine.Obstacle) (engine.Obstacle, bool) {
	c, all := &w.chunk.Calls[0], &w.l.waiters
	slot := all.slots.Acquire(uint64(c.Owner), MaxWaiters)
	if slot == nil {
		c.Status, c.Detail = Busy, tooManyWaiters
		return obstacle, false
	}
	defer slot.Release()
	line := all.join(obstacle)
	defer all.leave(obstacle)
	first, pause := line.first, minPoll
	var poll <-chan time.Time
	var woken <-chan struct{}
	for {
		over := false
		select {
		case first <- struct{}{}:
			first, woken = nil, line.woken
			defer func() { <-line.first }()
		case <-poll:
		case <-woken:
		case <-w.deadline:
			over = true
		case <-w.cancel:
		case <-slot.Context().Done():
			c.Status, c.Detail = Busy, tooManyWaiters
			return obstacle, false
		case <-w.l.stop:
			return obstacle, false
		}
		select {
		case <-w.cancel:
			return obstacle, false
		default:
		}
		if !w.permitted() {
			return obstacle, false
		}
		arrivals := all.arrivals(line)
		next, waits := w.ask()
		if over || !waits || next != obstacle {
			return next, waits && !over
		}
		all.denied(line, arrivals)
		poll = time.After(min(pause, time.Duration(c.Verdict.RetryAfter)))
		pause = min(pause+pause/8, maxPoll)
	}
}
