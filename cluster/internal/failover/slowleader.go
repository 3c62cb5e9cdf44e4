package failover

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/leadership"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

const (
	// slowFactor is how many times slower than a majority a leader must be to hand over.
	slowFactor = 5
	// slowMemory is how long a node counts as slow after it has handed over for its late answers.
	// Without a leader's load, it may look healthy at once.
	slowMemory = time.Minute
	// slowRetry is the pause after a failed transfer, because each attempt may hold calls up.
	slowRetry = 3 * time.Second
)

// slowLeader moves leadership away from a node whose disk, CPU or network is much slower than those
// of a majority. Every call waits for the leader, whereas a commit need not wait for a slow follower.
//
// The leader hands over in these cases:
//
//   - Disk: For 3 s, its syncs have taken more than 100 ms, and five times as long as those of a
//     majority.
//   - CPU or network: In three of the last five seconds, it has taken more than 20 ms to answer a
//     ping. Its average is above 5 ms, and five times that of a majority.
type slowLeader struct {
	*env.Env
	replica   *replica.Replica
	peers     *peerview.View
	lead      *replica.LeaderState
	transfers *leadership.Transfers

	diskSlow    atomic.Bool
	lateUntil   atomic.Int64 // boot clock; see slowMemory
	handingOver atomic.Bool
	count       atomic.Uint64 // of its transfers
}

// IsSlow reports whether others should be preferred to this node as a successor.
func (sl *slowLeader) isSlow() bool {
	return sl.diskSlow.Load() || sl.Clock.Boot() < sl.lateUntil.Load()
}

// check logs a change of the disk's speed, and starts a transfer if that would help.
func (sl *slowLeader) check() {
	sync, diskSlow := sl.Disk.SyncTime(sl.Clock.Boot())
	sl.noteDisk(sync, diskSlow)
	if !sl.lead.Leading() || sl.transfers.Rest() > 0 || sl.handingOver.Load() {
		return
	}
	if diskSlow {
		faster := sl.majority(func(s *peerview.Status) bool { return s.SyncTime > 0 && s.SyncTime*slowFactor < sync })
		if to := sl.successor(faster); to != nil {
			sl.Log.Warn("disk is much slower than those of the followers; transferring leadership", "to", replica.NodeID(*to), "sync", sync.Round(time.Millisecond))
			sl.handOver(*to)
			return
		}
	}
	if sl.Cfg.Busy != nil && sl.Cfg.Busy() {
		return // the load would follow the leadership
	}
	waiting := sl.majority(func(s *peerview.Status) bool { return s.SlowLeader == sl.replica.RaftID })
	to := sl.successor(slices.DeleteFunc(waiting, sl.wouldBeThrottled))
	if to == nil || sl.peers.IsSlow(to.ID) {
		return
	}
	sl.Log.Warn("this node answers its followers late; transferring leadership; check its CPU and network", "to", replica.NodeID(*to))
	sl.lateUntil.Store(sl.Clock.Boot() + int64(slowMemory))
	sl.handOver(*to)
}

// wouldBeThrottled reports whether this leader's load is over half of a voter's CPU limit. If all nodes have the same
// low limit, only the leader reaches it, and leadership would go round.
func (sl *slowLeader) wouldBeThrottled(s raft.Server) bool {
	p, _ := sl.peers.PolledMember(s.ID)
	return p.Status.CPULimit > 0 && sl.Cfg.CPUUsed != nil && sl.Cfg.CPUUsed() > p.Status.CPULimit/2
}

func (sl *slowLeader) noteDisk(sync time.Duration, slow bool) {
	switch {
	case sl.diskSlow.Swap(slow) == slow:
	case slow:
		sl.Log.Warn("disk is slow", "directory", sl.Cfg.DataDir, "sync", sync.Round(time.Millisecond))
	default:
		sl.Log.Info("disk is no longer slow", "directory", sl.Cfg.DataDir)
	}
}

// majority returns the other voters whose recent status is ok, or nil unless they are a quorum.
func (sl *slowLeader) majority(ok func(*peerview.Status) bool) (found []raft.Server) {
	all := replica.Voters(sl.replica.Configuration().Servers)
	for _, s := range all {
		p, _ := sl.peers.PolledMember(s.ID)
		if s.ID != sl.replica.ServerID() && sl.peers.HeardLately(s.ID) && ok(&p.Status) {
			found = append(found, s)
		}
	}
	if len(found) <= len(all)/2 {
		return nil
	}
	return found
}

// successor returns a candidate that would have no reason to hand over again, or nil. It prefers one that is not slow.
func (sl *slowLeader) successor(candidates []raft.Server) (best *raft.Server) {
	for _, s := range candidates {
		p, _ := sl.peers.PolledMember(s.ID)
		if _, err := sl.transfers.Successor(string(s.ID)); err != nil || p.Status.Stopping || p.Status.DiskLow {
			continue
		}
		if slices.ContainsFunc(candidates, func(c raft.Server) bool { return slices.Contains(p.Status.Undialable, string(c.ID)) }) {
			continue // its quorum would include this node
		}
		if best == nil || sl.peers.IsSlow(best.ID) {
			best = &s
		}
	}
	return best
}

// HandOver does not wait for the transfer.
func (sl *slowLeader) handOver(to raft.Server) {
	sl.handingOver.Store(true)
	sl.Life.Go(func() {
		defer sl.handingOver.Store(false)
		if err := sl.transfers.HandOver(string(to.ID)); err != nil {
			sl.Log.Warn("leadership transfer failed", "to", replica.NodeID(to), "error", err)
			sl.Life.Sleep(slowRetry)
			return
		}
		sl.count.Add(1)

		// Raft syncs the term and the vote before it hears of the new leader. Calls need not wait for that.
		sl.peers.Presume(&to)
		defer sl.peers.Presume(nil)
		sl.transfers.Poll(2*sl.Cfg.Election, func() bool {
			leader, _ := sl.peers.Leader()
			return leader != ""
		})
	})
}
