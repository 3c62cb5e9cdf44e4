package cluster

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
)

// A follower that is removed is told nothing: the leader stops speaking to it. What
// it knows then is the configuration without it at best, and that it is not
// committed. So it asks the others: a configuration that is committed, newer than
// the newest one with this node, and without it, is final. A node that was away
// meanwhile finds out the same way.
//
// Only those are believed that this node has seen as members, or that list it: two
// nodes that were recovered, each for itself, from one cluster have one cluster id
// and one generation, and two histories since. That a stranger answers at a member's
// address says nothing of this node: the member may have lost its disk, and this node
// may be the last one that knows what was agreed. It stays up then, and warns.

// removedAfter is for how long a leader must have no place for a node on its way in
// before that one takes itself for removed, and for how long nobody may know a node
// before it warns of that.
const removedAfter = 10 * time.Second

// removal is what is known of this node's end as a member.
type removal struct {
	mu  sync.Mutex
	why error

	judging  sync.Mutex          // guards the next three: one judgement at a time
	unlisted clock.Lasting[bool] // it is on its way in, and a leader does not list it
	unknown  clock.Lasting[bool] // of those that answer nobody knows it
	doubted  bool                // that was warned of

	warned string // the peer address that was warned of; followMembership's
}

// reason is why this node is no member any more, nil: it is, or it is not known.
func (r *removal) reason() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.why
}

// followMembership looks at each new configuration for what it says of this node.
func (ms *membership) followMembership() {
	for {
		news := ms.replica.configs.news.next()
		ms.judgeOwnConfiguration()
		select {
		case <-news:
		case <-ms.life.stopping:
			return
		}
	}
}

// judgeOwnConfiguration looks at the configuration that is committed here.
func (ms *membership) judgeOwnConfiguration() {
	c := ms.replica.committedConfiguration()
	if listed := ms.listedAt(); listed > 0 && c.index > listed {
		ms.noteRemoved(fmt.Sprintf("configuration %d", c.index), findOther(c.servers, ms.replica.raftID))
		return
	}
	if ms.replica.configs.hasVoted() && ms.joining.wants() != joinsNot {
		if err := ms.joining.set(joinsNot); err != nil {
			ms.log.Warn("failed to clear join marker after promotion", "error", err)
		}
	}
	newest, _ := ms.replica.newestConfiguration()
	ms.warnOfAddress(newest)
}

// heardOfSelf is what the others' answers tell a node of itself.
type heardOfSelf struct {
	removed  string      // by what it is known that it is no member; "": it is not known
	other    string      // the member that has its node id now
	listed   *peerStatus // of those whose committed configuration lists it, the newest
	known    bool        // one that is believed told a configuration that lists it, or may be older than its membership
	unlisted string      // it is on its way in, and the committed configuration of this leader, or of a follower in touch with one, has no place for it
	doubt    string      // what was said against it that proves nothing
}

// hearOfSelf judges a round of answers. listed is the newest index at which this
// node was a member, 0: it is on its way in; believed says whose word counts.
func hearOfSelf(self string, listed uint64, believed func(*peerStatus) bool, answers []bootAnswer) (h heardOfSelf) {
	for _, a := range answers {
		s := a.status
		if s == nil {
			var ref *peer.Refusal
			if errors.As(a.err, &ref) && ref.Code == peer.RefusedMismatch && !ref.Local {
				h.doubt = a.err.Error()
			}
			continue
		}
		is, other := s.lists(self)
		switch {
		case len(s.Servers) == 0:
		case !believed(s) && is:
		case !believed(s):
			h.doubt = fmt.Sprintf("%s, which this node has not seen as a member, does not list it", s.RaftID)
		case is:
			h.known = true
			if s.ConfigCommitted && s.newerThan(h.listed) {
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

// believed says that a status is of this node's cluster and generation, and of a
// node that it has seen as a member, or that lists it. As long as this node does not
// know its cluster's id, it must have seen the other one. A node on its way in has
// acknowledged nothing and has old members in its log at best: it believes any node
// of its cluster.
func (ms *membership) believed(s *peerStatus) bool {
	of, seen := ms.replica.lineage(), ms.replica.configs.hasSeen(s.RaftID)
	if of.Cluster == [16]byte{} {
		return seen
	}
	is, _ := s.lists(ms.replica.raftID)
	return s.isOf(of) && (seen || is || ms.arrives())
}

// judgeMembership looks at what the others say of this node.
func (ms *membership) judgeMembership(answers []bootAnswer) {
	ms.removed.judging.Lock()
	defer ms.removed.judging.Unlock()
	h := hearOfSelf(ms.replica.raftID, ms.listedAt(), ms.believed, answers)
	if h.removed != "" {
		ms.noteRemoved(h.removed, h.other)
		return
	}
	if h.listed != nil {
		ms.replica.configs.noteTold(h.listed)
	}
	at, ran := ms.lease.arrivals.heard.Load(), ms.awake.Ran()
	alone := !h.known && !ms.lead.leading() && (at == 0 || ms.clock.Boot()-at >= int64(removedAfter))
	unlisted, unknown := alone && h.unlisted != "", alone && h.doubt != ""
	if unlisted || !alone { // that nobody answers changes nothing
		if lasts := ms.removed.unlisted.Observe(unlisted, ran); unlisted && lasts >= removedAfter {
			ms.noteRemoved(fmt.Sprintf("%s is up to date and has not listed it for %s", h.unlisted, removedAfter), "")
			return
		}
	}
	lasts := ms.removed.unknown.Observe(unknown, ran)
	switch {
	case !unknown:
		ms.removed.doubted = false
	case lasts >= removedAfter && !ms.removed.doubted:
		ms.removed.doubted = true
		ms.log.Warn("no leader, and no reachable peer lists this node; keep its data, which may be the only copy. Start the other members, or stop this node if `limitd cluster nodes` on a member shows that it was removed",
			"heard", h.doubt)
	}
}

// noteRemoved tells, once, that this node is no member any more.
func (ms *membership) noteRemoved(how, other string) {
	if ms.removed.reason() == nil && ms.rejoinIfAway() {
		return
	}
	what := fmt.Sprintf("%s was removed from the cluster (%s)", ms.replica.raftID, how)
	if other != "" {
		what += fmt.Sprintf(", and %s replaced it as member %s", other, ms.cfg.ID)
	}
	ms.removed.mu.Lock()
	if ms.removed.why != nil {
		ms.removed.mu.Unlock()
		return
	}
	what += fmt.Sprintf(". To rejoin, move %s away and start it with an empty directory", ms.cfg.DataDir)
	if ms.cfg.Discover == nil {
		what += " and --peers or --join"
	}
	err := &removedError{what}
	ms.removed.why = err
	ms.removed.mu.Unlock()
	ms.lead.news.announce()
	if ms.cfg.Removed == nil {
		ms.life.fatal(err)
		return
	}
	ms.log.Warn("node is no longer a cluster member", "reason", err)
	ms.cfg.Removed(err)
}

// removedError is an ErrRemoved with its circumstances.
type removedError struct{ text string }

func (e *removedError) Error() string   { return e.text }
func (e *removedError) Is(t error) bool { return t == ErrRemoved }

// findOther is the member with the node id of raftID under another raft id.
func findOther(servers []raft.Server, raftID string) string {
	if s, ok := findServer(servers, datadir.NodeID(raftID)); ok && string(s.ID) != raftID {
		return string(s.ID)
	}
	return ""
}

// warnOfAddress warns of a member that cannot be reached where the others look for it.
func (ms *membership) warnOfAddress(c indexedConfiguration) {
	if ms.needsNewAddress(c) {
		return // registerAddress corrects it
	}
	own := ms.cfg.self().Peer
	for _, s := range c.servers {
		if s.ID != ms.replica.serverID() || string(s.Address) == own || ms.removed.warned == string(s.Address) {
			continue
		}
		ms.removed.warned = string(s.Address)
		ms.log.Warn("the cluster has a different peer address for this node; unless the other members list the new one, restart it with that address or move the member",
			"cluster_has", s.Address, "listens_on", own, "to_move", joinLine(ms.cfg.self(), ""))
	}
}
