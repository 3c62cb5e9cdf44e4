package limiter

import (
	"fmt"
	"sync"
	"time"

	"limitd/algo"
	"limitd/internal/slots"
	"limitd/internal/syntax"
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
	c, began := &chunk.Calls[0], l.now()
	deadline := time.NewTimer(d)
	defer deadline.Stop()
	l.answer(chunk)
	took := l.now() - began
	for again := true; again && l.obstacle(c) != ""; {
		again = l.waitInLine(chunk, deadline.C, cancel)
	}
	l.count(chunk.Calls, l.now()-took)
}

// waitInLine reports true when the call is no longer denied by the same limit, and false
// when the wait has ended.
func (l *Limiter) waitInLine(chunk *Chunk, deadline <-chan time.Time, cancel <-chan struct{}) bool {
	c := &chunk.Calls[0]
	slot := l.waiters.slots.Acquire(uint64(c.Owner), MaxWaiters)
	if slot == nil {
		c.fail(Busy, tooManyWaiters)
		return false
	}
	defer slot.Release()
	name := l.obstacle(c)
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
			c.fail(Busy, tooManyWaiters)
			return false
		case <-l.stop:
			return false
		}
		select {
		case <-cancel:
			return false
		default:
		}
		c.deniedLocally = false
		if l.answer(chunk); over || l.obstacle(c) != name {
			return !over
		}
		poll = time.After(min(pause, time.Duration(c.Verdict.RetryAfter)))
		pause = min(pause+pause/8, maxPoll)
	}
}

// obstacle names the limit that has denied a call, or is empty if waiting cannot help.
func (l *Limiter) obstacle(c *Call) string {
	switch {
	case c.Status != OK || c.Verdict.Allowed || c.Verdict.RetryAfter == algo.Never || c.MayHaveChanged():
		return ""
	case c.Op == Check:
		return fmt.Sprint(policySpace, " ", c.Verdict.Limit, " ", l.standing(c), " ", string(c.Body.Check.Key))
	}
	key, limit := c.denier()
	return fmt.Sprint(c.NS, " ", *limit, " ", string(key))
}

// standing tells apart the waiters for one key that do not pass in order. A load can shed
// one priority and not another, and an adapted limit can be below one cost and not another.
func (l *Limiter) standing(c *Call) (all []int64) {
	k := c.Body.Check
	doc, _ := l.Policies()
	if c.plan(doc.Policies[string(k.Policy)]) != nil || k.planned == nil {
		return nil
	}
	for i := range k.Items {
		for _, s := range k.Items[i].plan.Steps {
			if s.Rule.Shed != nil {
				all = append(all, s.Priority)
			}
			if s.Rule.Adaptive != nil && s.Cost > k.Limit {
				all = append(all, s.Cost)
			}
		}
	}
	return all
}
