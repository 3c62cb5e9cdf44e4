package cluster

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/internal/base/peertls"
)

// peerView is what this node knows about the others: their latest statuses and who leads.
type peerView struct {
	cfg       *Config
	clock     Clock
	life      *lifecycle
	replica   *replica
	lead      *leaderState
	onStatus  func(*peerStatus) // called for each status before it is recorded
	isRemoved func() bool

	port        *peer.Port
	polled      pollCache
	resolved    atomic.Pointer[[]string] // see discovered
	credentials atomic.Pointer[peertls.Credentials]
	unroutable  atomic.Value                // string: the Raft ID of a leader that this node cannot dial
	lostTerm    atomic.Uint64               // the term of a leader that seems to be dead; 0: none
	presumed    atomic.Pointer[raft.Server] // see presume
	wiped       sync.Map                    // Raft IDs of members at whose address an empty namesake answered the latest poll
}

// pollCache holds what the peers said of themselves.
type pollCache struct {
	mu    sync.Mutex
	peers map[string]polledPeer // by node id
}

type polledPeer struct {
	status peerStatus
	heard  int64 // boot clock
}

// leader is who raft takes for the leader; a leader that may not decide yet is
// one too. Raft hears nothing of the next one while it waits for the disk.
func (pv *peerView) leader() (raft.ServerID, string) {
	r := pv.replica.raft.Load()
	if r == nil {
		return "", ""
	}
	addr, id := r.LeaderWithID()
	if id == "" && pv.isRemoved() || id == pv.replica.serverID() && pv.replica.stuck(pv.clock.Boot()) {
		return pv.leaderByHearsay()
	}
	return id, string(addr)
}

// leaderByHearsay is the leader as a node knows it that has been removed, or whose
// disk hangs: it still hands its clients' calls on.
func (pv *peerView) leaderByHearsay() (raft.ServerID, string) {
	pv.polled.mu.Lock()
	defer pv.polled.mu.Unlock()
	var leads peerStatus
	var newest int64
	for _, p := range pv.polled.peers {
		if p.status.Leads && p.heard > newest {
			leads, newest = p.status, p.heard
		}
	}
	// What it says of itself is newer than this node's log, which may hold nothing yet.
	for _, s := range append(leads.configuration(), pv.replica.configuration().Servers...) {
		if string(s.ID) == leads.RaftID {
			return s.ID, pv.replica.addressOf(s)
		}
	}
	return "", ""
}

// member is a member as the configuration lists it, with the client address that it advertises.
func (pv *peerView) member(id raft.ServerID) Member {
	node := datadir.NodeID(string(id))
	m, _ := pv.cfg.member(node)
	m.ID = node
	if p, ok := pv.polledMember(id); ok && (m.Resp == "" || !isWildcard(p.status.Resp)) {
		m.Resp = p.status.Resp
	}
	return m
}

// roster is the configuration file's nodes and raft's members, each once.
func (pv *peerView) roster() []NodeInfo {
	leader, _ := pv.leader()
	var rows []NodeInfo
	at := map[string]int{}
	for _, m := range pv.cfg.Members {
		at[m.ID] = len(rows)
		rows = append(rows, NodeInfo{ID: m.ID, Resp: m.Resp, Peer: m.Peer, Role: "none", ContactMS: -1})
	}
	for _, s := range pv.replica.configuration().Servers {
		id := datadir.NodeID(string(s.ID))
		i, ok := at[id]
		if !ok {
			i = len(rows)
			rows = append(rows, NodeInfo{ID: id, ContactMS: -1})
		}
		r := &rows[i]
		r.RaftID, r.Peer = string(s.ID), pv.replica.addressOf(s)
		switch {
		case s.ID == leader:
			r.Role = "leader"
		case s.Suffrage == raft.Voter:
			r.Role = "voter"
		case pv.replica.isSpare(s):
			r.Role = "spare"
		default:
			r.Role = "nonvoter"
		}
	}
	// A node that is listed by its IP address keeps its first name when that changes.
	return slices.DeleteFunc(rows, func(r NodeInfo) bool { return r.RaftID == "" && r.ID != pv.cfg.ID && pv.replica.lookup(r.Peer) != "" })
}

func (pv *peerView) askPeer(m NodeInfo) bootAnswer {
	a := bootAnswer{member: Member{ID: m.ID, Peer: m.Peer}}
	if a.err = pv.replica.trans.severed(raft.ServerID(m.RaftID)); a.err != nil {
		return a
	}
	s, err := askAnyone(pv.port, m.Peer, checkEvery)
	if ref, ok := errors.AsType[*peer.Refusal](err); ok && ref.Local && ref.Code == peer.RefusedMismatch && datadir.NodeID(ref.RaftID) == m.ID {
		pv.wiped.Store(m.RaftID, true)
	} else {
		pv.wiped.Delete(m.RaftID)
	}
	if a.err = err; err != nil {
		return a
	}
	a.status = &s
	if datadir.NodeID(s.RaftID) != m.ID || m.RaftID != "" && s.RaftID != m.RaftID {
		return a
	}
	pv.notePolled(s)
	return a
}

// askAndNote asks a peer for its status and records the answer.
func (pv *peerView) askAndNote(addr string, timeout time.Duration) (peerStatus, error) {
	s, err := askStatus(pv.port, addr, timeout)
	if err == nil {
		pv.notePolled(s)
	}
	return s, err
}

func (pv *peerView) notePolled(s peerStatus) {
	pv.onStatus(&s)
	pv.polled.mu.Lock()
	if pv.polled.peers == nil {
		pv.polled.peers = map[string]polledPeer{}
	}
	led := pv.polled.peers[datadir.NodeID(s.RaftID)].status.Leads
	pv.polled.peers[datadir.NodeID(s.RaftID)] = polledPeer{s, pv.clock.Boot()}
	pv.polled.mu.Unlock()
	if s.Leads && !led {
		pv.lead.news.announce() // for those that wait on a node which knows it by hearsay
	}
}

func (pv *peerView) polledPeer(id string) (polledPeer, bool) {
	pv.polled.mu.Lock()
	defer pv.polled.mu.Unlock()
	p, ok := pv.polled.peers[id]
	return p, ok
}

// polledMember is polledPeer, unless the answer came from another data directory
// with the same node id.
func (pv *peerView) polledMember(id raft.ServerID) (polledPeer, bool) {
	p, ok := pv.polledPeer(datadir.NodeID(string(id)))
	return p, ok && p.status.RaftID == string(id)
}

// heardLately reports whether a member has answered one of the last few polls.
func (pv *peerView) heardLately(id raft.ServerID) bool {
	p, ok := pv.polledMember(id)
	return ok && pv.clock.Boot()-p.heard < int64(3*checkEvery)
}

// isStopping reports whether a member was stopping when it last answered.
func (pv *peerView) isStopping(id raft.ServerID) bool {
	p, ok := pv.polledMember(id)
	return ok && p.status.Stopping
}

// zone returns a member's Config.Zone, or "" if it has not answered since this node started.
func (pv *peerView) zone(id raft.ServerID) string {
	if id == pv.replica.serverID() {
		return pv.cfg.Zone
	}
	if p, ok := pv.polledMember(id); ok {
		return p.status.Zone
	}
	return ""
}

// isSlow reports whether a member was slow when it last answered.
func (pv *peerView) isSlow(id raft.ServerID) bool {
	p, ok := pv.polledMember(id)
	return ok && p.status.Slow
}

// votersAgree reports whether ok holds for the latest status of each voter that has sent one.
func (pv *peerView) votersAgree(ok func(*peerStatus) bool) bool {
	for _, s := range pv.replica.configuration().Servers {
		if p, polled := pv.polledMember(s.ID); polled && s.Suffrage == raft.Voter && !ok(&p.status) {
			return false
		}
	}
	return true
}

// awaitLeader waits until a leader is known, here or elsewhere.
func (pv *peerView) awaitLeader(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		news := pv.lead.news.next()
		if pv.leaderKnown() {
			return true
		}
		select {
		case <-news:
		case <-timer.C:
			return pv.leaderKnown()
		case <-pv.life.stopping:
			return false
		}
	}
}

func (pv *peerView) leaderKnown() bool {
	if pv.lead.leading() {
		return true
	}
	id, _ := pv.remoteLeader()
	return id != ""
}

// remoteLeader is the leader to forward to, if there is one.
func (pv *peerView) remoteLeader() (raft.ServerID, string) {
	if term := pv.lostTerm.Load(); term != 0 && term == pv.replica.raft.Load().CurrentTerm() {
		return "", ""
	}
	id, addr := pv.leader()
	if s := pv.presumed.Load(); id == "" && s != nil {
		return s.ID, pv.replica.addressOf(*s)
	}
	if id == pv.replica.serverID() {
		return "", ""
	}
	return id, addr
}

// presume sets the node to forward to while Raft knows no leader. s may be nil.
func (pv *peerView) presume(s *raft.Server) {
	pv.presumed.Store(s)
	pv.lead.news.announce()
}

func (pv *peerView) setLost(term uint64) {
	pv.lostTerm.Store(term)
	pv.lead.news.announce()
}
