package membership

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// Raft does not tell a follower of its removal; the leader only stops sending. So each node checks its peers'
// statuses. It has been removed if one shows a committed configuration without it that is newer than the last one
// with it.
//
// Not every status counts (see believed). Two separate recoveries of one cluster have the same ID and generation,
// but different members. And a stranger at a member's address may mean that the member has lost its disk, so that
// this node has the last copy of the data. The node then keeps running, and warns.

// RemovedAfter is how long a joining node must be missing from the current configuration before it counts as
// removed. A member that no peer lists warns after the same time.
const RemovedAfter = 10 * time.Second

// removal holds the evidence that this node was removed.
type removal struct {
	mu  sync.Mutex
	why error

	judging  sync.Mutex            // guards the next three: one judgement at a time
	unlisted clock.Unchanged[bool] // this node is joining, and the current configuration lacks it
	unknown  clock.Unchanged[bool] // no peer that answers lists this node
	doubted  bool                  // the warning about that was logged

	warned string // the peer address that was warned of; followMembership's
}

// reason returns why this node is no longer a member, or nil.
func (r *removal) reason() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.why
}

// followMembership looks at each new configuration for what it says of this node.
func (ms *Manager) followMembership() {
	for {
		news := ms.replica.Configs.News.Next()
		ms.judgeOwnConfiguration()
		select {
		case <-news:
		case <-ms.Life.Stopping():
			return
		}
	}
}

// judgeOwnConfiguration acts on this node's removal, promotion or wrong address in its own log.
func (ms *Manager) judgeOwnConfiguration() {
	c := ms.replica.CommittedConfiguration()
	if listed := ms.listedAt(); listed > 0 && c.Index > listed {
		ms.noteRemoved(fmt.Sprintf("configuration %d", c.Index), findOther(c.Servers, ms.replica.RaftID))
		return
	}
	if ms.replica.Configs.HasVoted() && ms.Joins() {
		if err := ms.joining.set(joinsNot); err != nil {
			ms.Log.Warn("failed to clear join marker after promotion", "error", err)
		}
	}
	newest, _ := ms.replica.NewestConfiguration()
	ms.warnOfAddress(newest)
}

// heardOfSelf is what one poll shows about this node's membership.
type heardOfSelf struct {
	removed  string           // the evidence of its removal, or ""
	other    string           // the member that has its node ID now
	listed   *peerview.Status // of those whose committed configuration lists it, the newest
	known    bool             // a believed configuration lists it, or may predate its join
	unlisted string           // while it joins: a peer with the read lease whose committed configuration lacks it
	doubt    string           // a sign of its removal that is not proof
}

// hearOfSelf evaluates one poll. listed is the newest index at which this node was a member, or 0 while it joins.
// Only a status for which believed is true can prove anything.
func hearOfSelf(self string, listed uint64, believed func(*peerview.Status) bool, answers []peerview.Answer) (h heardOfSelf) {
	for _, a := range answers {
		s := a.Status
		if s == nil {
			var ref *peer.Refusal
			if errors.As(a.Err, &ref) && ref.Code == peer.RefusedMismatch && !ref.Local {
				h.doubt = a.Err.Error()
			}
			continue
		}
		is, other := s.Lists(self)
		switch {
		case len(s.Servers) == 0:
		case !believed(s) && is:
		case !believed(s):
			h.doubt = fmt.Sprintf("%s, which this node has not seen as a member, does not list it", s.RaftID)
		case is:
			h.known = true
			if s.ConfigCommitted && s.NewerThan(h.listed) {
				h.listed = s
			}
		case listed == 0:
			h.doubt = s.RaftID + " does not list it"
			if s.Current && s.ConfigCommitted {
				h.unlisted = s.RaftID
			}
		case s.ConfigCommitted && s.ConfigIndex > listed:
			h.removed, h.other = fmt.Sprintf("configuration %d, reported by %s", s.ConfigIndex, s.RaftID), other
		default:
			h.known = true
		}
	}
	return h
}

// believed reports whether a status comes from this node's own history. Its sender must have the same cluster ID
// and generation, and must list this node or have been seen as a member. A joining node may know only former
// members, and has nothing to lose, so it skips the second test. A node without a cluster ID believes only the
// members that it has seen.
func (ms *Manager) believed(s *peerview.Status) bool {
	of, seen := ms.replica.Lineage(), ms.replica.Configs.HasSeen(s.RaftID)
	if of.Cluster == [16]byte{} {
		return seen
	}
	is, _ := s.Lists(ms.replica.RaftID)
	return s.IsOf(of) && (seen || is || ms.arrives())
}

// JudgeMembership stops this node if the answers of a poll prove its removal.
func (ms *Manager) JudgeMembership(answers []peerview.Answer) {
	ms.removed.judging.Lock()
	defer ms.removed.judging.Unlock()
	h := hearOfSelf(ms.replica.RaftID, ms.listedAt(), ms.believed, answers)
	if h.removed != "" {
		ms.noteRemoved(h.removed, h.other)
		return
	}
	if h.listed != nil {
		ms.noteTold(h.listed)
	}
	at, ran := ms.lease.LastHeard(), ms.Awake.Elapsed()
	alone := !h.known && !ms.lead.Leading() && (at == 0 || ms.Clock.Boot()-at >= int64(RemovedAfter))
	unlisted, unknown := alone && h.unlisted != "", alone && h.doubt != ""
	if unlisted || !alone { // a poll without answers does not restart the wait
		if lasts := ms.removed.unlisted.Observe(unlisted, ran); unlisted && lasts >= RemovedAfter {
			ms.noteRemoved(fmt.Sprintf("%s is up to date and has not listed it for %s", h.unlisted, RemovedAfter), "")
			return
		}
	}
	lasts := ms.removed.unknown.Observe(unknown, ran)
	switch {
	case !unknown:
		ms.removed.doubted = false
	case lasts >= RemovedAfter && !ms.removed.doubted:
		ms.removed.doubted = true
		ms.Log.Warn("no leader, and no reachable peer lists this node; keep its data, which may be the only copy. Start the other members, or stop this node if `limitd cluster nodes` on a member shows that it was removed",
			"heard", h.doubt)
	}
}

// noteRemoved reports this node's removal once. other is any member that has its node ID now.
func (ms *Manager) noteRemoved(how, other string) {
	if ms.removed.reason() == nil && ms.rejoinIfAway() {
		return
	}
	what := fmt.Sprintf("%s was removed from the cluster (%s)", ms.replica.RaftID, how)
	if other != "" {
		what += fmt.Sprintf(", and %s replaced it as member %s", other, ms.Cfg.ID)
	}
	ms.removed.mu.Lock()
	if ms.removed.why != nil {
		ms.removed.mu.Unlock()
		return
	}
	what += fmt.Sprintf(". To rejoin, move %s away and start it with an empty directory", ms.Cfg.DataDir)
	if ms.Cfg.Discover == nil {
		what += " and --peers or --join"
	}
	err := &removedError{what}
	ms.removed.why = err
	ms.removed.mu.Unlock()
	ms.lead.News.Announce()
	if ms.Cfg.Removed == nil {
		ms.Life.Fatal(err)
		return
	}
	ms.Log.Warn("node is no longer a cluster member", "reason", err)
	ms.Cfg.Removed(err)
}

// removedError is an ErrRemoved with its circumstances.
type removedError struct{ text string }

func (e *removedError) Error() string { return e.text }

func (e *removedError) Is(t error) bool { return t == ErrRemoved }

// findOther is the member with the node ID of raftID under another Raft ID.
func findOther(servers []raft.Server, raftID string) string {
	if s, ok := replica.FindServer(servers, datadir.NodeID(raftID)); ok && string(s.ID) != raftID {
		return string(s.ID)
	}
	return ""
}

// warnOfAddress warns of a member that cannot be reached where the others look for it.
func (ms *Manager) warnOfAddress(c replica.Configuration) {
	if ms.needsNewAddress(c) {
		return // registerAddress corrects it
	}
	own := ms.Self().Peer
	for _, s := range c.Servers {
		if s.ID != ms.replica.ServerID() || string(s.Address) == own || ms.removed.warned == string(s.Address) {
			continue
		}
		ms.removed.warned = string(s.Address)
		ms.Log.Warn("the cluster has a different peer address for this node; unless the other members list the new one, restart it with that address or move the member",
			"cluster_has", s.Address, "listens_on", own, "to_move", joinLine(ms.Self(), ""))
	}
}
