package cluster

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/votes"
)

// DefaultStopTimeout leaves room for the rest of a stop within the 30 s that Kubernetes and ECS allow by default.
const DefaultStopTimeout = 20 * time.Second

// shrinkTime is the end of Config.StopTimeout, in which the leader may demote voters that no spare replaces.
// It allows for polls that wait for a dead machine, and for a transfer.
const shrinkTime = 8 * time.Second

// Retire begins an orderly stop. From now on the node is given neither a vote nor, while another
// voter stays, leadership. If the cluster keeps a number of voters, Retire waits for up to Config.StopTimeout
// while the leader moves the votes of stopping nodes to spares. The node serves meanwhile.
func (n *Node) Retire() {
	n.life.retiring.Store(true)
	if !n.members.inPool() {
		return
	}
	n.log.Info("waiting for the votes of stopping nodes to move to spares", "at_most", n.cfg.StopTimeout)
	deadline := time.Now().Add(n.cfg.StopTimeout)
	// The first pause lets a promotion that is under way finish, and other nodes get their signals.
	for pause := checkEvery; sleep(pause, n.life.stopping); pause = pollEvery {
		if n.life.isHalted() || n.members.removed.reason() != nil || !n.members.inPool() || n.members.mayStop() {
			return
		}
		// A listed node returns with its disk, so its cluster keeps all voters and waits for it.
		n.life.overdue.Store(n.cfg.Discover != nil && time.Until(deadline) < shrinkTime)
		if time.Now().After(deadline) {
			n.log.Warn("the votes did not move to spares in time; stopping anyway", "waited", n.cfg.StopTimeout, "raise", "--stop-timeout")
			return
		}
	}
}

// mayStop asks all members anew. Each node reports that it is stopping before it asks, so of two
// that stop together, at least one knows of the other.
func (ms *membership) mayStop() bool {
	config, _ := ms.replica.newestConfiguration()
	var addrs []string
	for _, s := range config.servers {
		addrs = append(addrs, ms.replica.addressOf(s))
	}
	answered := map[string]*peerStatus{ms.cfg.self().Peer: new(ms.ownStatus())}
	ms.peers.askAll(addrs, answered)

	settled := false
	statuses := map[string]*peerStatus{}
	for _, s := range answered {
		if s == nil {
			continue
		}
		statuses[s.RaftID] = s
		if s.Leads && s.ConfigCommitted && s.ConfigIndex == config.index {
			settled = true
		}
	}
	if now, _ := ms.replica.newestConfiguration(); !settled || now.index != config.index {
		return false
	}
	var members []votes.Member
	for _, s := range config.servers {
		spare := ms.replica.isSpare(s)
		if s.Suffrage != raft.Voter && !spare {
			continue
		}
		status, reachable := statuses[string(s.ID)]
		if reachable && !spare && !status.Stopping {
			reachable = status.Current // a voter that answers may still be unable to replicate
		}
		members = append(members, votes.Member{Voter: !spare, Reachable: reachable, Stopping: reachable && status.Stopping})
	}
	return votes.MayStop(cmp.Or(ms.replica.pool().Voters, ms.cfg.Voters), members)
}
