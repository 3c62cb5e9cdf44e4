package cluster

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/peer"
)

// reachability moves leadership away from a leader that its followers cannot dial. Raft does
// not notice that, since the leader dials them, but they cannot forward any call.
type reachability struct {
	clock     Clock
	log       *slog.Logger
	life      *lifecycle
	replica   *replica
	peers     *peerView
	lead      *leaderState
	transfers *transfers
	trips     *roundTrips
	detector  *detector

	unpinged atomic.Int64             // ping intervals since a ping arrived
	failed   atomic.Pointer[[]string] // Raft IDs that the latest poll could not dial
	suspects atomic.Bool              // the previous poll also found this leader cut off
}

// answerPing handles peer.KindPing.
func (re *reachability) answerPing(payload []byte, timeout time.Duration, reply func([]byte)) {
	re.unpinged.Store(0)
	peer.AnswerPing(payload, timeout, reply)
}

// expectPing is called once in each ping interval. Followers that cannot reach the leader cannot tell it
// so either. When their pings stop, it therefore polls them more often for a while.
func (re *reachability) expectPing() {
	const giveUp = 3 * lostPings
	if !re.lead.leading() {
		re.unpinged.Store(giveUp) // the followers of a new leader may need a regular poll to find its address
		return
	}
	if missing := re.unpinged.Add(1); missing >= lostPings && missing <= giveUp {
		re.detector.askForPoll()
	}
}

// missed reports whether a poll failed to connect to a member. A slow one is still reachable.
func missed(raftID string, a bootAnswer) bool {
	if a.status != nil {
		return a.status.RaftID != raftID
	}
	return !errors.Is(a.err, peer.ErrNoAnswer)
}

// undialable returns the Raft IDs that this node cannot dial, for its status.
func (re *reachability) undialable() []string {
	var ids []string
	if failed := re.failed.Load(); failed != nil {
		ids = slices.Clone(*failed)
	}
	leader, _ := re.forwardingFails()
	if id := cmp.Or(leader, re.trips.lostLeader()); id != "" && !slices.Contains(ids, id) {
		ids = append(ids, id)
	}
	return ids
}

// forwardingFails returns the leader if the connection for forwarded calls cannot be made.
// Polls use another connection, which may be older than a firewall rule.
func (re *reachability) forwardingFails() (leader, addr string) {
	id, addr := re.peers.remoteLeader()
	if id == "" || re.peers.port.LastError(addr) == nil {
		return "", ""
	}
	return string(id), addr
}

// notePoll records whom a poll could not dial, and acts on what the others reported.
func (re *reachability) notePoll(failed []string) {
	re.failed.Store(&failed)
	if id, addr := re.forwardingFails(); id != "" {
		// Without clients, nothing else would dial again and clear the error.
		re.life.background.Go(func() { re.peers.port.Ask(addr, peer.KindStatus, checkEvery) })
	}
	to := re.betterLeader()
	confirmed := re.suspects.Swap(to != "")
	if to == "" || !confirmed || re.transfers.rest() > 0 {
		return
	}
	re.life.background.Go(func() {
		re.log.Warn("followers cannot connect to this node's peer address; transferring leadership", "to", to)
		if err := re.transfers.handOver(to); err != nil && !re.life.isStopping() {
			re.log.Warn("leadership transfer failed", "to", to, "error", err)
		}
	})
}

// betterLeader returns the Raft ID of the voter that this node should hand over to, or "".
func (re *reachability) betterLeader() string {
	if !re.lead.leading() {
		return ""
	}
	all := voters(re.replica.configuration().Servers)
	reports := dialReports{re.replica.raftID: re.undialable()}
	for _, s := range all {
		p, ok := re.peers.polledMember(s.ID)
		if ok && re.clock.Boot()-p.heard <= int64(unheard) {
			reports[string(s.ID)] = p.status.Undialable
		}
	}
	return reports.betterLeader(re.replica.raftID, all, func(s raft.Server) bool {
		_, err := re.transfers.successor(string(s.ID))
		return err == nil
	})
}

// dialReports holds, for each voter that answers, the Raft IDs that it cannot dial.
type dialReports map[string][]string

// betterLeader returns "" unless several voters cannot dial the leader, and the rest are no
// quorum. The successor has working links to a quorum in both directions, so it can win the
// election and has no reason to hand over again.
func (r dialReports) betterLeader(leader string, voters []raft.Server, ready func(raft.Server) bool) string {
	quorum := len(voters)/2 + 1
	cutOff := 0
	for _, undialable := range r {
		if slices.Contains(undialable, leader) {
			cutOff++
		}
	}
	if cutOff < 2 || len(r)-cutOff >= quorum {
		return ""
	}
	best, most := "", quorum-1
	for _, s := range voters {
		if n := r.linked(string(s.ID)); n > most && ready(s) {
			best, most = string(s.ID), n
		}
	}
	return best
}

// linked counts the voters that can dial id and be dialed by it, including itself.
func (r dialReports) linked(id string) (count int) {
	own, ok := r[id]
	for other, theirs := range r {
		if ok && !slices.Contains(own, other) && !slices.Contains(theirs, id) {
			count++
		}
	}
	return count
}
