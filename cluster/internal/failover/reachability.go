package failover

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/leadership"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// reachability moves leadership away from a leader that its followers cannot dial. Raft does
// not notice that, since the leader dials them, but they cannot forward any call.
type reachability struct {
	*env.Env
	replica   *replica.Replica
	peers     *peerview.View
	lead      *replica.LeaderState
	transfers *leadership.Transfers
	trips     *roundTrips
	detector  *Detector

	unpinged atomic.Int64             // ping intervals since a ping arrived
	failed   atomic.Pointer[[]string] // Raft IDs that the latest poll could not dial
	suspects atomic.Bool              // the previous poll also found this leader cut off
}

// AnswerPing handles peer.KindPing.
func (m *Monitor) AnswerPing(payload []byte, timeout time.Duration, reply func([]byte)) {
	m.reach.unpinged.Store(0)
	peer.AnswerPing(payload, timeout, reply)
}

// expectPing is called once in each ping interval. Followers that cannot reach the leader cannot tell it
// so either. When their pings stop, it therefore polls them more often for a while.
func (re *reachability) expectPing(leading bool) {
	const giveUp = 3 * lostPings
	if !leading {
		re.unpinged.Store(giveUp) // the followers of a new leader may need a regular poll to find its address
		return
	}
	if missing := re.unpinged.Add(1); missing >= lostPings && missing <= giveUp {
		re.detector.askForPoll()
	}
}

// Missed reports whether a poll failed to connect to a member. A slow one is still reachable.
func Missed(raftID string, a peerview.Answer) bool {
	if a.Status != nil {
		return a.Status.RaftID != raftID
	}
	return !errors.Is(a.Err, peer.ErrNoAnswer)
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
	id, addr := re.peers.RemoteLeader()
	if id == "" || re.peers.Port.LastError(addr) == nil {
		return "", ""
	}
	return string(id), addr
}

// notePoll records whom a poll could not dial, and acts on what the others reported.
func (re *reachability) notePoll(failed []string) {
	re.failed.Store(&failed)
	if id, addr := re.forwardingFails(); id != "" {
		// Without clients, nothing else would dial again and clear the error.
		re.Life.Go(func() { re.peers.Port.Ask(addr, peer.KindStatus, env.CheckEvery) })
	}
	to := re.betterLeader()
	confirmed := re.suspects.Swap(to != "")
	if to == "" || !confirmed || re.transfers.Rest() > 0 {
		return
	}
	re.Life.Go(func() {
		re.Log.Warn("followers cannot connect to this node's peer address; transferring leadership", "to", to)
		if err := re.transfers.HandOver(to); err != nil && !re.Life.IsStopping() {
			re.Log.Warn("leadership transfer failed", "to", to, "error", err)
		}
	})
}

// betterLeader returns the Raft ID of the voter that this node should hand over to, or "".
func (re *reachability) betterLeader() string {
	if !re.lead.Leading() {
		return ""
	}
	all := replica.Voters(re.replica.Configuration().Servers)
	reports := dialReports{re.replica.RaftID: re.undialable()}
	for _, s := range all {
		p, ok := re.peers.PolledMember(s.ID)
		if ok && re.Clock.Boot()-p.Heard <= int64(peerview.Unheard) {
			reports[string(s.ID)] = p.Status.Undialable
		}
	}
	return reports.betterLeader(re.replica.RaftID, all, func(s raft.Server) bool {
		_, err := re.transfers.Successor(string(s.ID))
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
