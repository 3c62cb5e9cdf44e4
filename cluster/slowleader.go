package cluster

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/logstore"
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
	cfg       *Config
	clock     Clock
	log       *slog.Logger
	disk      *logstore.Disk
	life      *lifecycle
	replica   *replica
	peers     *peerView
	lead      *leaderState
	transfers *transfers

	diskSlow    atomic.Bool
	lateUntil   atomic.Int64 // boot clock; see slowMemory
	handingOver atomic.Bool
	count       atomic.Uint64 // of its transfers
}

// isSlow reports whether others should be preferred to this node as a successor.
func (sl *slowLeader) isSlow() bool {
	return sl.diskSlow.Load() || sl.clock.Boot() < sl.lateUntil.Load()
}

// check logs a change of the disk's speed, and starts a transfer if that would help.
func (sl *slowLeader) check() {
	sync, diskSlow := sl.disk.SyncTime(sl.clock.Boot())
	sl.noteDisk(sync, diskSlow)
	if !sl.lead.leading() || sl.transfers.rest() > 0 || sl.handingOver.Load() {
		return
	}
	if diskSlow {
		faster := sl.majority(func(s *peerStatus) bool { return s.SyncTime > 0 && s.SyncTime*slowFactor < sync })
		if to := sl.successor(faster); to != nil {
			sl.log.Warn("disk is much slower than those of the followers; transferring leadership", "to", name(*to), "sync", sync.Round(time.Millisecond))
			sl.handOver(*to)
			return
		}
	}
	if sl.cfg.Busy != nil && sl.cfg.Busy() {
		return // the load would follow the leadership
	}
	waiting := sl.majority(func(s *peerStatus) bool { return s.SlowLeader == sl.replica.raftID })
	to := sl.successor(waiting)
	if to == nil || sl.peers.isSlow(to.ID) {
		return
	}
	sl.log.Warn("this node answers its followers late; transferring leadership; check its CPU and network", "to", name(*to))
	sl.lateUntil.Store(sl.clock.Boot() + int64(slowMemory))
	sl.handOver(*to)
}

func (sl *slowLeader) noteDisk(sync time.Duration, slow bool) {
	switch {
	case sl.diskSlow.Swap(slow) == slow:
	case slow:
		sl.log.Warn("disk is slow", "directory", sl.cfg.DataDir, "sync", sync.Round(time.Millisecond))
	default:
		sl.log.Info("disk is no longer slow", "directory", sl.cfg.DataDir)
	}
}

// majority returns the other voters whose recent status is ok, or nil unless they are a quorum.
func (sl *slowLeader) majority(ok func(*peerStatus) bool) (found []raft.Server) {
	all := voters(sl.replica.configuration().Servers)
	for _, s := range all {
		p, _ := sl.peers.polledMember(s.ID)
		if s.ID != sl.replica.serverID() && sl.peers.heardLately(s.ID) && ok(&p.status) {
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
		p, _ := sl.peers.polledMember(s.ID)
		if _, err := sl.transfers.successor(string(s.ID)); err != nil || p.status.Stopping || p.status.DiskLow {
			continue
		}
		if slices.ContainsFunc(candidates, func(c raft.Server) bool { return slices.Contains(p.status.Undialable, string(c.ID)) }) {
			continue // its quorum would include this node
		}
		if best == nil || sl.peers.isSlow(best.ID) {
			best = &s
		}
	}
	return best
}

// handOver does not wait for the transfer.
func (sl *slowLeader) handOver(to raft.Server) {
	sl.handingOver.Store(true)
	sl.life.background.Go(func() {
		defer sl.handingOver.Store(false)
		if err := sl.transfers.handOver(string(to.ID)); err != nil {
			sl.log.Warn("leadership transfer failed", "to", name(to), "error", err)
			sleep(slowRetry, sl.life.stopping)
			return
		}
		sl.count.Add(1)

		// Raft syncs the term and the vote before it hears of the new leader. Calls need not wait for that.
		sl.peers.presume(&to)
		defer sl.peers.presume(nil)
		sl.transfers.poll(2*sl.cfg.Election, func() bool {
			leader, _ := sl.peers.leader()
			return leader != ""
		})
	})
}
