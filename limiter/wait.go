package limiter

import (
	"fmt"
	"sync"
	"time"

	"limitd/internal/base/slots"
	"limitd/internal/syntax"
	"limitd/limiter/internal/engine"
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
)

// waiters are the waiting calls of a node, in one line for each limit that denies them.
// Only the first of a line asks again, so a free unit does not cause a stampede.
type waiters struct {
	slots slots.Pool
	mu    sync.Mutex
	lines map[string]*line
}

type line struct {
	first   chan struct{} // full while a waiter is first; blocked senders are served in order
	members int
}

func (w *waiters) join(name string) *line {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lines[name] == nil {
		w.lines[name] = &line{first: make(chan struct{}, 1)}
	}
	w.lines[name].members++
	return w.lines[name]
}

func (w *waiters) leave(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lines[name].members--; w.lines[name].members == 0 {
		delete(w.lines, name)
	}
}

var tooManyWaiters = fmt.Sprintf("BUSY %d calls are already waiting on this node, and this user has their share; not charged, retry later", MaxWaiters)

// Wait is Do for a chunk of one decision, which it repeats until the call is admitted,
// fails, can never pass, or d is over. When cancel is closed, the last denial stands.
func (l *Limiter) Wait(chunk *Chunk, d time.Duration, cancel <-chan struct{}) {
	l.WaitWhile(chunk, d, cancel, func() bool { return true })
}

// WaitWhile is Wait, but it also ends if permitted returns false, which it asks before each repeat.
func (l *Limiter) WaitWhile(chunk *Chunk, d time.Duration, cancel <-chan struct{}, permitted func() bool) {
	c, began := &chunk.Calls[0], l.now()
	deadline := time.NewTimer(d)
	defer deadline.Stop()
	l.answer(chunk)
	took := l.now() - began
	for again := true; again && l.engine.Obstacle(c) != ""; {
		again = l.waitInLine(chunk, deadline.C, cancel, permitted)
	}
	l.count(chunk.Calls, l.now()-took)
}

// waitInLine reports true when the call is no longer denied by the same limit, and false
// when the wait has ended.
func (l *Limiter) waitInLine(chunk *Chunk, deadline <-chan time.Time, cancel <-chan struct{}, permitted func() bool) bool {
	c := &chunk.Calls[0]
	slot := l.waiters.slots.Acquire(uint64(c.Owner), MaxWaiters)
	if slot == nil {
		c.Status, c.Detail = Busy, tooManyWaiters
		return false
	}
	defer slot.Release()
	name := l.engine.Obstacle(c)
	line := l.waiters.join(name)
	defer l.waiters.leave(name)
	first, pause := line.first, minPoll
	var poll <-chan time.Time
	for {
		over := false
		select {
		case first <- struct{}{}:
			first = nil
			defer func() { <-line.first }()
		case <-poll:
		case <-deadline:
			over = true
		case <-cancel:
		case <-slot.Context().Done():
			c.Status, c.Detail = Busy, tooManyWaiters
			return false
		case <-l.stop:
			return false
		}
		select {
		case <-cancel:
			return false
		default:
		}
		if !permitted() {
			return false
		}
		engine.TakeLocalDenial(c)
		if l.answer(chunk); over || l.engine.Obstacle(c) != name {
			return !over
		}
		poll = time.After(min(pause, time.Duration(c.Verdict.RetryAfter)))
		pause = min(pause+pause/8, maxPoll)
	}
}
