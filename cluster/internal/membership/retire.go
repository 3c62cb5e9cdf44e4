package membership

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/votes"
)

// ShrinkTime is the end of Config.StopTimeout, in which the leader may demote voters that no spare replaces.
// It allows for polls that wait for a dead machine, and for a transfer.
const ShrinkTime = 8 * time.Second

// Retire marks this node as stopping, and waits for up to Config.StopTimeout until the quorum does not need it.
// It returns false if it gives up on that.
func (ms *Manager) Retire() (handedOver bool) {
	ms.retiring.Store(true)
	if !ms.InPool() {
		return true
	}
	ms.Log.Info("waiting for the votes of stopping nodes to move to spares", "at_most", ms.Cfg.StopTimeout)
	deadline := time.Now().Add(ms.Cfg.StopTimeout)
	lastSettled := time.Now()
	// The first pause lets a promotion that is under way finish, and other nodes get their signals.
	for pause := env.CheckEvery; ms.Life.Sleep(pause); pause = pollEvery {
		if ms.Life.IsHalted() || ms.removed.reason() != nil || !ms.InPool() {
			return true
		}
		members, settled, someStay := ms.askPool()
		if settled && votes.MayStop(cmp.Or(ms.replica.Pool().Voters, ms.Cfg.Voters), members) {
			return true
		}
		if settled {
			lastSettled = time.Now()
		}
		mayHandOver := someStay && time.Since(lastSettled) < min(ShrinkTime, ms.Cfg.StopTimeout/2) // otherwise the quorum is lost
		left := time.Until(deadline)
		if ms.Cfg.FinalBackup && left < ms.Cfg.StopTimeout/3 && !mayHandOver {
			ms.Log.Warn("no node can take over; stopping for a final backup", "time_left", left.Round(time.Second))
			return false
		}
		// A listed node returns with its disk, so its cluster keeps all voters and waits for it.
		ms.overdue.Store(ms.Cfg.Discover != nil && left < ShrinkTime)
		if left < 0 {
			ms.Log.Warn("the votes did not move to spares in time; stopping anyway", "waited", ms.Cfg.StopTimeout, "raise", "--stop-timeout")
			return false
		}
	}
	return true
}

// askPool asks all members anew. settled says that a leader has committed their configuration, and
// someStay that one has answered which is not stopping.
//
// Each node reports that it is stopping before it asks, so of two
// that stop together, at least one knows of the other.
func (ms *Manager) askPool() (members []votes.Member, settled, someStay bool) {
	config, _ := ms.replica.NewestConfiguration()
	var addrs []string
	for _, s := range config.Servers {
		addrs = append(addrs, ms.replica.AddressOf(s))
	}
	answered := map[string]*peerview.Status{ms.Self().Peer: new(ms.node.OwnStatus())}
	ms.peers.AskAll(addrs, answered)

	statuses := map[string]*peerview.Status{}
	for _, s := range answered {
		if s == nil {
			continue
		}
		statuses[s.RaftID] = s
		if s.Leads && s.ConfigCommitted && s.ConfigIndex == config.Index {
			settled = true
		}
	}
	if now, _ := ms.replica.NewestConfiguration(); now.Index != config.Index {
		settled = false
	}
	for _, s := range config.Servers {
		spare := ms.replica.IsSpare(s)
		if s.Suffrage != raft.Voter && !spare {
			continue
		}
		status, reachable := statuses[string(s.ID)]
		if reachable && !status.Stopping {
			someStay = true
		}
		if reachable && !spare && !status.Stopping {
			reachable = status.Current // a voter that answers may still be unable to replicate
		}
		members = append(members, votes.Member{Voter: !spare, Reachable: reachable, Stopping: reachable && status.Stopping})
	}
	return members, settled, someStay
}
