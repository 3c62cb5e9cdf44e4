package replica

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/env"
)

// LeaderState records whether this node may decide as leader.
type LeaderState struct {
	*env.Env
	replica *Replica

	current      atomic.Pointer[Leadership]
	mu           sync.Mutex // orders publishing a leadership and losing it
	transferring atomic.Bool
	News         env.Broadcast // the leader may have changed, here or elsewhere
}

// Leadership is one term in which this node leads. It is published once the node is ready to decide.
type Leadership struct {
	Term  uint64
	Clock *clustertime.Leader
	Since int64 // boot clock
}

// NewLeaderState returns the state of a node that does not lead.
func NewLeaderState(e *env.Env, rp *Replica) *LeaderState { return &LeaderState{Env: e, replica: rp} }

// Current returns the published leadership, or nil. Unlike Active, it makes no further check.
func (ls *LeaderState) Current() *Leadership { return ls.current.Load() }

// Transferring reports whether this leader has stopped deciding in order to hand over.
func (ls *LeaderState) Transferring() bool { return ls.transferring.Load() }

// SetTransferring stops or resumes the decisions.
func (ls *LeaderState) SetTransferring(on bool) {
	ls.transferring.Store(on)
	ls.News.Announce()
}

// Leading reports whether this node may decide now.
func (ls *LeaderState) Leading() bool { return ls.Active() != nil }

// Active returns the current leadership if this node may decide now, and otherwise nil. It checks
// Raft's state too, because Raft steps down a moment before it reports that. It also checks for a
// stalled write, because Raft does not step down while it waits for the disk.
func (ls *LeaderState) Active() *Leadership {
	l := ls.current.Load()
	if l == nil || ls.transferring.Load() || ls.replica.Raft().State() != raft.Leader || ls.replica.Stuck(ls.Clock.Boot()) {
		return nil
	}
	return l
}

// Publish lets this node decide. It returns false if the leadership has already ended.
func (ls *LeaderState) Publish(ctx context.Context, l *Leadership) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ctx.Err() != nil || ls.Life.IsHalted() {
		return false
	}
	ls.current.Store(l)
	ls.News.Announce()
	return true
}

// Revoke ends the leadership. cancel runs under the lock, so that a takeover in
// progress cannot publish afterwards.
func (ls *LeaderState) Revoke(cancel func()) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	cancel()
	ls.current.Store(nil)
}
