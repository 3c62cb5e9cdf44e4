package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/fsm"
)

// leaderState records whether this node may decide as leader.
type leaderState struct {
	clock   Clock
	life    *lifecycle
	replica *replica

	current      atomic.Pointer[leadership]
	mu           sync.Mutex // orders publishing a leadership and losing it
	transferring atomic.Bool
	news         broadcast // the leader may have changed, here or elsewhere
}

// leadership is one term in which this node leads. It is published once the node is ready to decide.
type leadership struct {
	term  uint64
	clock *clustertime.Leader
	since int64 // boot clock
}

// leading implements [Node.Leading].
func (ls *leaderState) leading() bool { return ls.reign() != nil }

// reign returns the current leadership if this node may decide now, and otherwise nil. It checks
// Raft's state too, because Raft steps down a moment before it reports that. It also checks for a
// stalled write, because Raft does not step down while it waits for the disk.
func (ls *leaderState) reign() *leadership {
	l := ls.current.Load()
	if l == nil || ls.transferring.Load() || ls.replica.raft.Load().State() != raft.Leader || ls.replica.stuck(ls.clock.Boot()) {
		return nil
	}
	return l
}

// watchLeadership follows raft's notes of leadership won and lost. Raft waits for
// its reader, so nothing here may wait for raft.
func (pr *proposer) watchLeadership(notes <-chan bool) {
	cancel := context.CancelFunc(func() {})
	for {
		select {
		case won := <-notes:
			pr.lead.revoke(cancel)
			cancel = func() {}
			if won {
				var ctx context.Context
				ctx, cancel = context.WithCancel(context.Background())
				pr.life.background.Go(func() { pr.takeOver(ctx) })
			} else {
				pr.log.Info("leadership lost")
			}
			pr.lead.news.announce()
		case <-pr.life.stopping:
			pr.lead.revoke(cancel)
			return
		}
	}
}

// takeOver makes a won election a leadership that may decide: everything of the
// terms before is applied, cluster time has a clock, the cluster has an id.
func (pr *proposer) takeOver(ctx context.Context) {
	for {
		l, err := pr.prepare(ctx)
		if err == nil && pr.lead.publish(ctx, l) {
			pr.log.Info("became leader", "term", l.term, "cluster_time", time.Unix(0, l.clock.Base()).UTC())
			return
		}
		if err != nil && ctx.Err() == nil {
			pr.log.Warn("elected leader but not ready yet", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-pr.life.stopping:
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

var errTermChanged = errors.New("the term changed")

// prepare does what comes before the first decision.
func (pr *proposer) prepare(ctx context.Context) (*leadership, error) {
	r := pr.replica.raft.Load()
	term := r.CurrentTerm()
	if r.State() != raft.Leader {
		return nil, errTermChanged
	}
	won := pr.clock.Boot()
	pr.lease.acks.begin(term, pr.replica.configuration())
	err := pr.life.await(ctx, r.Barrier(pr.cfg.Heartbeat))
	if err != nil {
		return nil, err
	}
	if r.CurrentTerm() != term || r.State() != raft.Leader {
		return nil, errTermChanged
	}
	if !pr.lease.outwait(won) {
		return nil, errClosed
	}
	clock, err := pr.time.Elect(ctx, pr.replica.fsm.Time(), pr.replica.fsm.State().Offset)
	if err != nil {
		return nil, err
	}
	l := &leadership{term: term, clock: clock, since: pr.clock.Boot()}
	return l, pr.firstBatch(ctx, l)
}

// firstBatch commits the first entry of a leadership. It replaces the followers' samples of the former
// leader's clock, which may be ahead of this one's. The first entry ever also gives the cluster its ID.
func (pr *proposer) firstBatch(ctx context.Context, l *leadership) error {
	select {
	case pr.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer pr.endTurn()
	var effects []fsm.Effect
	if pr.replica.clusterID() == [16]byte{} {
		state := make([]byte, 16, 24)
		rand.Read(state)
		state = binary.LittleEndian.AppendUint64(state, 1) // generation
		effects = []fsm.Effect{{Op: fsm.OpSetCluster, State: state}}
	}
	entry := fsm.AppendEntry(nil, pr.turnOf(l), effects)
	if _, o := pr.propose(l.term, entry); o != fsm.Applied {
		return errors.New("the first batch of the term was not applied")
	}
	return nil
}

// publish opens the reign, unless it is over already.
func (ls *leaderState) publish(ctx context.Context, l *leadership) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ctx.Err() != nil || ls.life.isHalted() {
		return false
	}
	ls.current.Store(l)
	ls.news.announce()
	return true
}

// revoke ends the leadership. cancel runs under the lock, so that a takeover in
// progress cannot publish afterwards.
func (ls *leaderState) revoke(cancel func()) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	cancel()
	ls.current.Store(nil)
}
