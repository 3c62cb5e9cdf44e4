package watch

import (
	"time"

	"limitd/internal/proxy/timers"
)

// clusterState is described in the package comment.
type clusterState int

const (
	led clusterState = iota
	electing
	down
	stale
)

// outage dates the time without a leader. Its methods are pure.
type outage struct {
	patience time.Duration // for which batches wait in it
	began    time.Time     // zero: there is none
}

// facts are what the watcher knows when it makes a view.
type facts struct {
	now      time.Time
	led      bool          // a node that is up knows a leader
	newTerm  bool          // one has reported a later term than the last view had
	watched  bool          // calls have kept the view fresh
	freeze   time.Duration // that has just ended
	decided  time.Duration // since a leader last decided a batch
	reported time.Duration // the outage's age according to the survivors, or 0
	stalled  time.Duration // its age according to a batch that saw no progress, or 0
}

// next returns the outage after an observation. If it is dated too early, calls fail during an ordinary
// election. If too late, they queue for an answer that will not come.
func (o outage) next(f facts) outage {
	var age time.Duration
	switch {
	case f.led:
		return outage{patience: o.patience}
	case o.began.IsZero(): // it begins now
	case f.freeze >= timers.OutageOutlives: // this is probably another one
	case f.newTerm && !f.watched: // there has been a leader between two sweeps
	default:
		age = f.now.Sub(o.began) - f.freeze
	}
	o.began = f.now.Add(-min(max(age, f.reported, f.stalled), f.decided))
	return o
}

func (o outage) state(now time.Time, watched bool) clusterState {
	switch {
	case o.began.IsZero():
		return led
	case !watched:
		return stale
	case now.Sub(o.began) < o.patience:
		return electing
	}
	return down
}
