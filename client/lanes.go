package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxLanes    = 64
	maxLaneWait = 500 * time.Millisecond
	// An answer within localAnswer did not come from a distant leader.
	localAnswer = 20 * time.Millisecond
	minCrowded  = time.Second
	// After a lane could not be opened, as at the node's limit on connections, none is used for this long.
	laneSuspension = 10 * time.Second
)

// lanes bound the checks that go to a non-voter alone, each on a connection of its own. The node forwards
// whatever is pipelined behind a call that needs the leader, and the client cannot tell which call that is.
//
// A policy whose checks all need the leader can fill the lanes. Once one has waited in vain, the policy is crowded:
// its checks go in batches if no lane is free, until the node answers one itself.
//
// In two cases the SDKs fall back to pipelining, and more checks then go to the leader: for a
// policy whose checks keep all lanes busy, and for 10 s after the node has refused a
// connection.
type lanes struct {
	busy    chan struct{}
	crowded sync.Map // from the policy to the time.Time since when
	refused atomic.Pointer[time.Time]
}

// newLanes leaves a third of the pool to batches and other calls.
func newLanes(poolSize int) *lanes {
	return &lanes{busy: make(chan struct{}, min(maxLanes, max(1, poolSize*2/3)))}
}

// runAlone sends a check to a non-voter in a lane. It reports false for other calls, and if there is no lane
// or the check could not be sent in it.
func (e *endpoint) runAlone(ctx context.Context, with sharing, send func() (sent bool)) bool {
	if !with.allowed || with.policy == "" {
		return false
	}
	if !e.batchesChecks.Load() {
		e.batchesChecks.Store(true)
	}
	if e.nonvoter.Load() == nil || !e.lanes.enter(ctx, with.policy) {
		return false
	}
	defer e.lanes.leave(with.policy, time.Now())
	if at := e.lanes.refused.Load(); at != nil && time.Since(*at) < laneSuspension {
		return false
	}
	if send() || ctx.Err() != nil {
		return true
	}
	e.lanes.refused.Store(new(time.Now()))
	return false
}

// enter waits for at most a quarter of the try's time.
func (l *lanes) enter(ctx context.Context, policy string) bool {
	select {
	case l.busy <- struct{}{}:
		return true
	default:
	}
	if _, crowded := l.crowded.Load(policy); crowded {
		return false
	}
	deadline, _ := ctx.Deadline()
	select {
	case l.busy <- struct{}{}:
		return true
	case <-time.After(min(maxLaneWait, time.Until(deadline)/4)):
		l.crowded.Store(policy, time.Now())
	case <-ctx.Done():
	}
	return false
}

func (l *lanes) leave(policy string, entered time.Time) {
	<-l.busy
	since, crowded := l.crowded.Load(policy)
	if crowded && time.Since(entered) < localAnswer && time.Since(since.(time.Time)) > minCrowded {
		l.crowded.Delete(policy)
	}
}
