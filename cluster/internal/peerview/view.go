// Package peerview asks the other nodes for their statuses, and keeps what they show: who leads, where the members
// are, and what their clocks read.
package peerview

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/replica"
	"limitd/internal/base/peertls"
)

// View is what this node knows about the others: their latest statuses and who leads.
type View struct {
	*env.Env
	replica   *replica.Replica
	lead      *replica.LeaderState
	onStatus  func(*Status) // called for each status before it is recorded
	isRemoved func() bool

	Port        *peer.Port
	polled      pollCache
	resolved    atomic.Pointer[[]string] // see discovered
	credentials atomic.Pointer[peertls.Credentials]
	unroutable  atomic.Value                // string: the Raft ID of a leader that this node cannot dial
	lostTerm    atomic.Uint64               // the term of a leader that seems to be dead; 0: none
	presumed    atomic.Pointer[raft.Server] // see presume
	wiped       sync.Map                    // Raft IDs of members at whose address an empty namesake answered the latest poll
}

// New returns a view without statuses. The caller sets Port before any node is asked.
func New(e *env.Env, rp *replica.Replica, lead *replica.LeaderState, onStatus func(*Status), isRemoved func() bool) *View {
	pv := &View{Env: e, replica: rp, lead: lead, onStatus: onStatus, isRemoved: isRemoved}
	pv.credentials.Store(e.Cfg.TLS)
	return pv
}

// Credentials returns nil if the peer port has no TLS.
func (pv *View) Credentials() *peertls.Credentials { return pv.credentials.Load() }

// SetCredentials replaces the credentials of the peer port.
func (pv *View) SetCredentials(c *peertls.Credentials) {
	pv.credentials.Store(c)
	pv.Port.SetCredentials(c)
}

// pollCache holds what the peers said of themselves.
type pollCache struct {
	mu    sync.Mutex
	peers map[string]Polled // by node ID
}

// Polled is a node's latest status.
type Polled struct {
	Status Status
	Heard  int64 // boot clock
}

// NodeInfo is one row of RL.CLUSTER NODES.
type NodeInfo struct {
	ID, RaftID, Resp, Peer string // RaftID: "" of a listed node that is no member
	Role                   string // leader, voter, spare, nonvoter; none: listed, and no member
	ContactMS              int64  // since this node last heard from it; 0 for itself, -1 unknown
	Applied                uint64
	Version                string
	DiskLow                bool // its own disk
	DataLost               bool // an empty node with its name answers at its peer address
	Zone                   string
}

// Unheard is how long after its latest status a voter counts as lost.
const Unheard = 5 * env.CheckEvery

// Leader returns the leader's Raft ID and peer address, even if it may not decide yet. Raft does not learn of a
// new leader after this node's removal or while its disk hangs, so the peers' statuses stand in then.
func (pv *View) Leader() (raft.ServerID, string) {
	r := pv.replica.Raft()
	if r == nil {
		return "", ""
	}
	addr, id := r.LeaderWithID()
	if id == "" && pv.isRemoved() || id == pv.replica.ServerID() && pv.replica.Stuck(pv.Clock.Boot()) {
		return pv.LeaderByHearsay()
	}
	return id, string(addr)
}

// LeaderByHearsay returns the node that has most recently said in its status that it leads.
func (pv *View) LeaderByHearsay() (raft.ServerID, string) {
	pv.polled.mu.Lock()
	defer pv.polled.mu.Unlock()
	var leads Status
	var newest int64
	for _, p := range pv.polled.peers {
		if p.Status.Leads && p.Heard > newest {
			leads, newest = p.Status, p.Heard
		}
	}
	// What it says of itself is newer than this node's log, which may hold nothing yet.
	for _, s := range append(leads.Configuration(), pv.replica.Configuration().Servers...) {
		if string(s.ID) == leads.RaftID {
			return s.ID, pv.replica.AddressOf(s)
		}
	}
	return "", ""
}

// Member is a member as the configuration lists it, with the client address that it advertises.
func (pv *View) Member(id raft.ServerID) env.Member {
	node := datadir.NodeID(string(id))
	m, _ := env.FindMember(pv.Cfg.Members, node)
	m.ID = node
	if p, ok := pv.PolledMember(id); ok && (m.Resp == "" || !env.IsWildcard(p.Status.Resp)) {
		m.Resp = p.Status.Resp
	}
	return m
}

// Roster is the configuration file's nodes and raft's members, each once.
func (pv *View) Roster() []NodeInfo {
	leader, _ := pv.Leader()
	var rows []NodeInfo
	at := map[string]int{}
	for _, m := range pv.Cfg.Members {
		at[m.ID] = len(rows)
		rows = append(rows, NodeInfo{ID: m.ID, Resp: m.Resp, Peer: m.Peer, Role: "none", ContactMS: -1})
	}
	for _, s := range pv.replica.Configuration().Servers {
		id := datadir.NodeID(string(s.ID))
		i, ok := at[id]
		if !ok {
			i = len(rows)
			rows = append(rows, NodeInfo{ID: id, ContactMS: -1})
		}
		r := &rows[i]
		r.RaftID, r.Peer = string(s.ID), pv.replica.AddressOf(s)
		switch {
		case s.ID == leader:
			r.Role = "leader"
		case s.Suffrage == raft.Voter:
			r.Role = "voter"
		case pv.replica.IsSpare(s):
			r.Role = "spare"
		default:
			r.Role = "nonvoter"
		}
	}
	// A node that is listed by its IP address keeps its first name when that changes.
	return slices.DeleteFunc(rows, func(r NodeInfo) bool { return r.RaftID == "" && r.ID != pv.Cfg.ID && pv.replica.Lookup(r.Peer) != "" })
}

// AskPeer polls a node, and records its status if the expected node has answered.
func (pv *View) AskPeer(m NodeInfo) Answer {
	a := Answer{Member: env.Member{ID: m.ID, Peer: m.Peer}}
	a.Err = pv.replica.Transport.Severed(raft.ServerID(m.RaftID))
	if a.Err != nil {
		return a
	}
	s, err := AskAnyone(pv.Port, m.Peer, env.CheckEvery)
	if ref, ok := errors.AsType[*peer.Refusal](err); ok && ref.Local && ref.Code == peer.RefusedMismatch && datadir.NodeID(ref.RaftID) == m.ID {
		pv.wiped.Store(m.RaftID, true)
	} else {
		pv.wiped.Delete(m.RaftID)
	}
	a.Err = err
	if err != nil {
		return a
	}
	a.Status = &s
	if datadir.NodeID(s.RaftID) != m.ID || m.RaftID != "" && s.RaftID != m.RaftID {
		return a
	}
	pv.NotePolled(s)
	return a
}

// AskAndNote asks a peer for its status and records the answer.
func (pv *View) AskAndNote(addr string, timeout time.Duration) (Status, error) {
	s, err := AskStatus(pv.Port, addr, timeout)
	if err == nil {
		pv.NotePolled(s)
	}
	return s, err
}

// NotePolled records a status that has just arrived.
func (pv *View) NotePolled(s Status) {
	pv.onStatus(&s)
	pv.polled.mu.Lock()
	if pv.polled.peers == nil {
		pv.polled.peers = map[string]Polled{}
	}
	led := pv.polled.peers[datadir.NodeID(s.RaftID)].Status.Leads
	pv.polled.peers[datadir.NodeID(s.RaftID)] = Polled{s, pv.Clock.Boot()}
	pv.polled.mu.Unlock()
	if s.Leads && !led {
		pv.lead.News.Announce() // for those that wait on a node which knows it by hearsay
	}
}

// PolledPeer returns the latest status of a node, by node ID.
func (pv *View) PolledPeer(id string) (Polled, bool) {
	pv.polled.mu.Lock()
	defer pv.polled.mu.Unlock()
	p, ok := pv.polled.peers[id]
	return p, ok
}

// PolledMember is like PolledPeer, but ignores a status from another data directory with the same node ID.
func (pv *View) PolledMember(id raft.ServerID) (Polled, bool) {
	p, ok := pv.PolledPeer(datadir.NodeID(string(id)))
	return p, ok && p.Status.RaftID == string(id)
}

// HeardLately reports whether a member has answered one of the last few polls.
func (pv *View) HeardLately(id raft.ServerID) bool {
	p, ok := pv.PolledMember(id)
	return ok && pv.Clock.Boot()-p.Heard < int64(3*env.CheckEvery)
}

// IsStopping reports whether a member was stopping when it last answered.
func (pv *View) IsStopping(id raft.ServerID) bool {
	p, ok := pv.PolledMember(id)
	return ok && p.Status.Stopping
}

// Zone returns a member's Config.Zone, or "" if it has not answered since this node started.
func (pv *View) Zone(id raft.ServerID) string {
	if id == pv.replica.ServerID() {
		return pv.Cfg.Zone
	}
	if p, ok := pv.PolledMember(id); ok {
		return p.Status.Zone
	}
	return ""
}

// IsSlow reports whether a member was slow when it last answered.
func (pv *View) IsSlow(id raft.ServerID) bool {
	p, ok := pv.PolledMember(id)
	return ok && p.Status.Slow
}

// VotersAgree reports whether ok holds for the latest status of each voter that has sent one.
func (pv *View) VotersAgree(ok func(*Status) bool) bool {
	for _, s := range pv.replica.Configuration().Servers {
		if p, polled := pv.PolledMember(s.ID); polled && s.Suffrage == raft.Voter && !ok(&p.Status) {
			return false
		}
	}
	return true
}

// AwaitLeader waits until a leader is known, here or elsewhere.
func (pv *View) AwaitLeader(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		news := pv.lead.News.Next()
		if pv.LeaderKnown() {
			return true
		}
		select {
		case <-news:
		case <-timer.C:
			return pv.LeaderKnown()
		case <-pv.Life.Stopping():
			return false
		}
	}
}

// LeaderKnown reports whether this node may decide, or has a leader to forward to.
func (pv *View) LeaderKnown() bool {
	if pv.lead.Leading() {
		return true
	}
	id, _ := pv.RemoteLeader()
	return id != ""
}

// RemoteLeader is the leader to forward to, if there is one.
func (pv *View) RemoteLeader() (raft.ServerID, string) {
	if term := pv.lostTerm.Load(); term != 0 && term == pv.replica.Raft().CurrentTerm() {
		return "", ""
	}
	id, addr := pv.Leader()
	if s := pv.presumed.Load(); id == "" && s != nil {
		return s.ID, pv.replica.AddressOf(*s)
	}
	if id == pv.replica.ServerID() {
		return "", ""
	}
	return id, addr
}

// Presume sets the node to forward to while Raft knows no leader. s may be nil.
func (pv *View) Presume(s *raft.Server) {
	pv.presumed.Store(s)
	pv.lead.News.Announce()
}

// SetLost stops forwarding to the leader of a term, which seems to be dead. The term 0 resumes it.
func (pv *View) SetLost(term uint64) {
	pv.lostTerm.Store(term)
	pv.lead.News.Announce()
}

// LostTerm returns the term of the latest SetLost.
func (pv *View) LostTerm() uint64 { return pv.lostTerm.Load() }

// IsWiped reports whether an empty node with a member's name answered the latest poll in its place.
func (pv *View) IsWiped(raftID string) bool {
	_, wiped := pv.wiped.Load(raftID)
	return wiped
}
