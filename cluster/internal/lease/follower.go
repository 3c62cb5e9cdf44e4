package lease

import "sync/atomic"

// arrivals holds the commit indexes that a follower has received, each with the earliest time at which it can have
// been sent (peer/requestage.go). Once the follower has applied such an index, its state is at least as new as the
// leader's was at that time. Heartbeats prove nothing, because they have no commit index.
type arrivals struct {
	heard atomic.Int64 // boot clock of the newest request of any kind, 0: none
	log   atomic.Pointer[arrivalLog]
}

// arrival is one AppendEntries of the leader.
type arrival struct {
	boot   int64 // the earliest boot time at which it can have been sent
	commit uint64
}

// arrivalLog is never changed once published: readers take no lock.
type arrivalLog struct {
	proven int64      // newest arrival that was applied when this was published
	n      int        // of wait
	wait   [8]arrival // not yet applied then, newest first
}

// push notes an arrival; one goroutine calls it.
func (a *arrivals) push(x arrival, applied func(commit uint64) bool) {
	next := &arrivalLog{proven: never, wait: [8]arrival{x}, n: 1}
	old := a.log.Load()
	if old == nil {
		a.log.Store(next)
		return
	}
	waiting := old.wait[:old.n]
	if x.boot < old.proven || len(waiting) > 0 && x.boot < waiting[0].boot {
		return // a newer arrival is known, from another connection
	}
	next.proven = old.newest(applied)
	if len(waiting) > 0 && (waiting[0].commit == x.commit || len(waiting) == len(next.wait)) {
		// A repeated commit index replaces its earlier arrival. When the list is full, the oldest
		// arrivals stay, because they will be applied first.
		waiting = waiting[1:]
	}
	for _, w := range waiting {
		if w.boot <= next.proven {
			break
		}
		next.wait[next.n] = w
		next.n++
	}
	a.log.Store(next)
}

// newest returns the time of the newest arrival whose commit index is applied.
func (l *arrivalLog) newest(applied func(commit uint64) bool) int64 {
	for _, w := range l.wait[:l.n] {
		if w.boot <= l.proven {
			break
		}
		if applied(w.commit) {
			return w.boot
		}
	}
	return l.proven
}

// before returns the previous arrival if it was sent after since, and otherwise word.
func (a *arrivals) before(word arrival, since int64) arrival {
	if l := a.log.Load(); l != nil && l.wait[0].boot > since {
		return l.wait[0]
	}
	return word
}
