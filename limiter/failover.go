package limiter

import (
	"cmp"
	"time"

	"limitd/limiter/internal/call"
)

// Calls that found the leader gone or not yet ready wait a moment before they
// are routed again; longer each time, since there may be many of them.
const (
	retryPause    = 5 * time.Millisecond
	retryPauseMax = 40 * time.Millisecond
)

// retries is the state of the attempts to have one batch decided. Its times are those of Limiter.clock.
type retries struct {
	deadline int64
	patient  bool  // wait for a leader until the deadline, because only an answer can end a doubt
	noLeader int64 // since when no leader was found; 0: one took the last attempt
	pause    time.Duration
}

// awaitRetry waits before the next attempt. The last one began at begun, and refused says that no
// leader took it. If there is to be no further attempt, awaitRetry returns the status of the calls.
func (l *Limiter) awaitRetry(r *retries, begun int64, refused bool) Status {
	if !refused {
		r.noLeader = 0
	} else {
		r.noLeader = cmp.Or(r.noLeader, begun)
		if !l.awaitLeader(r) {
			return ClusterDown
		}
	}
	r.pause = min(max(2*r.pause, retryPause), retryPauseMax)
	time.Sleep(r.pause)
	if l.clock.Now() >= r.deadline {
		return TryAgain
	}
	return OK
}

// awaitLeader waits for a leader, normally for Config.LeaderWait in all. During a fast failover, calls
// wait until their deadline. During a transfer they wait longer too, but leave time to be decided.
// A non-voter that is cut off does not wait, because that may last for hours.
func (l *Limiter) awaitLeader(r *retries) bool {
	if l.node.CutOff() {
		return false
	}
	wait := time.Duration(min(r.noLeader+int64(l.cfg.LeaderWait), r.deadline) - l.clock.Now())
	if wait > 0 && l.node.AwaitLeader(wait) {
		return true
	}
	if l.node.HandingOver() {
		wait = l.clock.Until(r.deadline) - l.cfg.RequestTimeout/4
		if wait > 0 && l.node.AwaitLeader(wait) {
			return true
		}
	}
	if !r.patient && !l.node.FailingOver() {
		return false
	}
	wait = l.clock.Until(r.deadline)
	return wait > 0 && l.node.AwaitLeader(wait)
}

// resend sends calls that are in doubt at the leader lost to its successor, in order and
// once, if their ID makes that safe. From fsm.VersionBatches on, forwardOnce resends all calls instead.
//
// The same leader is never asked again, because the first copy could still be decided after
// the second was answered. Once a successor decides, the first copy has taken effect or
// never will.
func (l *Limiter) resend(chunk *Chunk, calls []Call, lost string, deadline int64) {
	// A later write other than a charge may have undone a call or removed its ID.
	first := len(calls)
	for first > 0 && (calls[first-1].ReadOnly() || calls[first-1].Decides() && !call.Frees(&calls[first-1])) {
		first--
	}
	var again []Call
	var places []int
	for i := first; i < len(calls); i++ {
		if c := &calls[i]; c.Status == InDoubt && len(c.ID) > 0 && call.IDTTL(c, l.cfg.IDTTL) >= 2*l.cfg.RequestTimeout {
			again, places = append(again, *c), append(places, i)
		}
	}
	if len(again) == 0 {
		return
	}
	l.agreeExcept(lost, chunk, again, deadline)
	for i, place := range places {
		if again[i].Status == OK { // an error says nothing about the first copy
			calls[place] = again[i]
		}
	}
}
