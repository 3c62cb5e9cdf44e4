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
	// slowMemory is how long a node counts as slow after it has handed over for its late answers or its CPU limit.
	// Without a leader's load, it may look healthy at once.
	slowMemory = time.Minute
	// slowRetry is the pause after a failed transfer, because each attempt may hold calls up.
	slowRetry = 3 * time.Second
	// crampedFor is how long a leader must be alone near its CPU limit. Limits that change together are not seen together.
	crampedFor = 3 * time.Second
)

// slowLeader moves leadership away from a node whose disk, CPU or network is much slower than those
// of a majority. Every call waits for the leader, whereas a commit need not wait for a slow follower.
//
// The leader hands over in these cases:
//
//   - Disk: For 3 s, its syncs have taken more than 100 ms, and five times as long as those of a
//     majority.
//   - CPU or network: In three of the last five seconds, it has taken more than 20 ms to answer a
//     ping. Its average is above 5 ms, and five times that of a majority. See roundTrips.timeTrips for a ping's time.
//   - CPU limit: For 3 s, it has used over half of its quota, and a majority would have room for that load.
//     Just below the quota, pings are hardly late, but each burst of work stops the process.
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

	crampedSince int64 // boot clock, or 0; only check uses it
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
		sl.crampedSince = 0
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
	busy := sl.Cfg.Busy != nil && sl.Cfg.Busy() // also measures CPUUsed
	if to := sl.successor(sl.roomier()); to != nil && !sl.peers.IsSlow(to.ID) {
		sl.Log.Warn("this node is near its CPU limit, and the followers have more; transferring leadership", "to", replica.NodeID(*to), "limit", sl.Cfg.CPULimit())
		sl.lateUntil.Store(sl.Clock.Boot() + int64(slowMemory))
		sl.handOver(*to)
		return
	}
	if busy {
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

// near reports whether this leader's load is over half of a CPU limit. 0 is no limit, or an unknown one.
func (sl *slowLeader) near(limit float64) bool {
	return limit > 0 && sl.Cfg.CPUUsed != nil && sl.Cfg.CPUUsed() > limit/2
}

// wouldBeThrottled reports whether this leader's load is near a voter's CPU limit. If all nodes have the same
// low limit, only the leader reaches it, and leadership would go round.
func (sl *slowLeader) wouldBeThrottled(s raft.Server) bool {
	p, _ := sl.peers.PolledMember(s.ID)
	return sl.near(p.Status.CPULimit)
}

// roomier returns a majority that has room for this leader's load, once the load has been near its own limit for crampedFor.
func (sl *slowLeader) roomier() (found []raft.Server) {
	if sl.Cfg.CPULimit != nil && sl.near(sl.Cfg.CPULimit()) {
		found = sl.majority(func(s *peerview.Status) bool { return s.CPULimit > 0 && !sl.near(s.CPULimit) })
	}
	boot := sl.Clock.Boot()
	switch {
	case found == nil:
		sl.crampedSince = 0
	case sl.crampedSince == 0:
		sl.crampedSince = boot
	case boot-sl.crampedSince >= int64(crampedFor):
		return found
	}
	return nil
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
