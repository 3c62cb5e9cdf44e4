package cluster

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/peerview"
	"limitd/fsm"
)

// Status is what RL.CLUSTER STATUS, INFO and RL.TIME show.
type Status struct {
	ID, RaftID, LeaderID, LeaderRaftID, LeaderResp string // LeaderResp: its RESP address
	Role                                           string // leader, follower, candidate, spare, nonvoter; before it is a member: waiting, joining; afterwards: none
	ClusterID                                      string // hex; "": none yet
	Generation, Term, Commit, Applied, Last        uint64
	Time, Offset, WallOffset                       int64 // estimate of cluster time now; calendar offset; cluster time minus wall clock, ns
	LogFirst, LogLast, SnapshotIndex               uint64
	Saves                                          fsm.Saves
	Unsaved                                        int // records that changed since the last snapshot began
	Voters                                         int
	DiskFree                                       int64 // bytes
	DiskLow                                        bool
	Ready                                          bool // leader: may decide; follower: in touch, and able to dial the leader

	WasReady    bool   // it has been ready, with enough disk space, since it started
	Waiting     string // with Config.Discover: why it is in no cluster yet
	Alone       bool   // with Config.Discover: it has been the only member since it started
	KeepsVoters int    // how many voters the leader keeps; 0: it does not

	CriticalZone string // a zone whose failure would take the quorum with it, or ""
	ConfigIndex  uint64 // of the newest membership that it knows

	Source string // ID of the cluster from whose backup this one was restored, or ""

	Lag time.Duration // at most how old the applied state is; negative: unknown

	WritesEntry uint8 // newest version of the entry that all members read; a leader writes it

	Drift          time.Duration // the date minus the voters' median wall clock
	DriftKnown     bool          // false without a leader or recent readings from a quorum
	ZoneData       string        // version of this node's time zone data
	ZoneMismatches int           // members with other zone data

	WantsVote  bool   // it joins as a voter, and has no vote yet
	Applicants string // the nodes that have asked it in the last 10 s to add them as voters, separated by spaces
	Conflicts  string // nodes with another history that were heard lately, as RAFT_ID@[CLIENT_ADDRESS], separated by spaces

	PeerCertExpiry time.Time // zero without a peer certificate file

	LogStore     string        // that keeps the log
	LogWrites    uint64        // since the start
	LogWriteP99  time.Duration // upper bound, of those
	BoundedClock uint64        // how often a clock by which this node leads, or was to lead, was more than 400 days ahead

	FastElections uint64 // elections that this node started because the leader refused connections

	SilenceElections uint64        // elections that this node started because the leader was silent
	SilenceTimeout   time.Duration // including the backoff; 0: turned off
	LongestSilence   time.Duration // of a leader that was then heard again

	Leaderless    time.Duration // for how long it has had no leader that could decide its calls
	SlowTransfers uint64        // times that it has handed over because it was slow

	LeaderAge      time.Duration // since the leader took over, by that leader's own account
	LeaderAgeKnown bool          // false without a read lease, or if the leader has not said
}

// Status says how the node stands.
func (n *Node) Status() Status {
	st := n.replica.FSM.State()
	now := n.shownTime()
	id, _ := n.peers.Leader()
	leader := n.peers.Member(id)
	s := Status{
		ID: n.cfg.ID, RaftID: n.replica.RaftID,
		LeaderID: leader.ID, LeaderRaftID: string(id), LeaderResp: leader.Resp,
		Role:    n.members.Role(),
		Applied: st.Applied, Last: st.Last,
		Time: now, Offset: st.Offset, WallOffset: now - n.clock.Wall(),
		Voters:   n.replica.Voters(),
		DiskFree: n.health.diskFree.Load(), DiskLow: n.DiskLow(),
		Ready:          n.lease.InTouch() && (id == "" || !n.peers.IsUnroutable(string(id))),
		PeerCertExpiry: n.peers.Credentials().Expiry(),
		BoundedClock:   n.time.IgnoredJumps(),
		Lag:            n.lease.Lag(),
		LogStore:       n.replica.Logs.Kind,
		WritesEntry:    n.EntryVersion(),
	}
	of := n.replica.Lineage()
	s.ClusterID, s.Generation = peerview.ClusterIDText(of.Cluster), of.Generation
	s.Source = n.history.SourceID()
	s.WantsVote, s.Applicants = n.members.WantsVote(), n.members.Applicants()
	s.Conflicts = n.history.Conflicts()
	if r := n.replica.Raft(); r != nil {
		s.Term, s.Commit = r.CurrentTerm(), r.CommitIndex()
		if r.State() == raft.Leader {
			s.Ready = n.Leading()
		}
	}
	// A node that once ran without Config.Discover has founded a cluster of its own. If it passed as
	// healthy, the platform would stop the real members in its favour. A recovered node is no such mistake.
	s.Alone = n.cfg.Discover != nil && n.cfg.Voters > 1 && len(n.replica.Configuration().Servers) == 1 && !n.wasReady.Load() && s.Generation <= 1
	if s.Ready && !s.DiskLow && !s.Alone {
		n.wasReady.Store(true)
	}
	s.WasReady = n.wasReady.Load()
	if n.replica.Raft() == nil {
		s.Waiting = n.members.Waiting()
	}
	s.KeepsVoters = n.replica.Pool().Voters
	config, _ := n.replica.NewestConfiguration()
	s.ConfigIndex, s.CriticalZone = config.Index, n.members.CriticalZone()
	if s.Role == "spare" {
		s.WantsVote = s.Voters < s.KeepsVoters
	}
	s.FastElections, s.SilenceElections = n.failover.Started()
	s.SilenceTimeout, s.LongestSilence = n.detector.Timeout(), n.detector.LongestSilence()
	s.Leaderless, s.SlowTransfers = n.Leaderless(), n.monitor.SlowTransfers()
	s.LeaderAge, s.LeaderAgeKnown = n.leaderAge(id, s.Term)
	s.Drift, s.DriftKnown = n.health.drift(st.Offset)
	s.ZoneData, s.ZoneMismatches = n.cfg.ZoneData, len(n.health.otherZoneData())
	s.Saves = n.replica.FSM.Saves()
	s.Unsaved, _ = n.replica.FSM.Pending()
	if n.disk.Failed() == nil {
		s.LogFirst, _ = n.replica.Logs.FirstIndex()
		s.LogLast, _ = n.replica.Logs.LastIndex()
	}
	if m, ok := n.replica.Snapshots().Meta(); ok {
		s.SnapshotIndex = m.Index
	}
	s.LogWriteP99, s.LogWrites = n.disk.WriteLatency(0.99)
	return s
}

// leaderAge returns how long ago leader took over in term, if that is known. Only the leader can tell, because
// a node that was down or paused notices an election long after it happened.
func (n *Node) leaderAge(leader raft.ServerID, term uint64) (time.Duration, bool) {
	if !n.lease.InTouch() {
		return 0, false // there may be a newer leader
	}
	if l := n.lead.Current(); l != nil && l.Term == term && leader == n.replica.ServerID() {
		return time.Duration(n.clock.Boot() - l.Since), true
	}
	p, ok := n.peers.PolledMember(leader)
	if !ok || p.Status.LedTerm != term {
		return 0, false // the status predates the election, or comes from an older release
	}
	return p.Status.LedFor + time.Duration(n.clock.Boot()-p.Heard), true
}

// current says that this node leads, or is in touch with its leader.
func (n *Node) current() bool { return n.Leading() || n.lease.InTouch() }

// OwnStatus is what this node tells its peers.
func (n *Node) ownStatus() peerview.Status {
	s := peerview.Status{
		RaftID: n.replica.RaftID, Empty: n.replica.Empty(),
		Resp: n.env.Self().Resp, Applied: n.replica.FSM.Applied(), Time: n.replica.FSM.Time(), Version: n.cfg.Version,
		ReadsEntry: n.formats.Reads.Entry, ReadsStream: n.formats.Reads.Stream, Level: n.formats.Level(), ZoneData: n.cfg.ZoneData,
		DiskFree: n.health.diskFree.Load(), DiskLow: n.health.diskLow.Load(), Wall: n.clock.Wall(), Endpoints: n.cfg.Endpoints,
		Peer: n.env.Self().Peer, Zone: n.cfg.Zone, Voters: n.cfg.Voters, NonVoter: n.cfg.NonVoter,
	}
	s.SetLineage(n.replica.Lineage())
	s.Leads = n.Leading()
	if l := n.lead.Current(); l != nil {
		s.LedTerm, s.LedFor = l.Term, time.Duration(n.clock.Boot()-l.Since)
	}
	s.FastFailover, s.Lost = !n.cfg.NoFastFailover, n.failover.Report()
	s.DetectsSilence, s.Started = n.cfg.SilenceTimeout > 0, n.startedAt
	s.Moved = n.replica.Moves()
	sync, _ := n.disk.SyncTime(n.clock.Boot())
	s.SyncTime = max(sync, 1)
	n.monitor.Describe(&s)
	s.Current = s.Leads || n.lease.InTouch()
	s.Source, s.Contested = n.history.SourceID(), n.history.Contested()
	n.members.Describe(&s)
	return s
}

// Endpoint returns one of a member's [Config].Endpoints, or "" if it is not known.
func (n *Node) Endpoint(id, name string) string {
	if id == n.cfg.ID {
		return n.cfg.Endpoints[name]
	}
	p, _ := n.peers.PolledPeer(id)
	return p.Status.Endpoints[name]
}

// Hashes is the chain hash at the multiples of 256 that were applied last, and at
// the newest applied index.
func (n *Node) Hashes() []fsm.HashPoint { return n.replica.FSM.Hashes() }

// Nodes lists the nodes of the cluster as this one sees them.
func (n *Node) Nodes() []NodeInfo {
	rows := n.peers.Roster()
	leader, _ := n.peers.Leader()
	boot := n.clock.Boot()
	for i := range rows {
		r := &rows[i]
		if r.RaftID != "" {
			r.Resp = n.peers.Member(raft.ServerID(r.RaftID)).Resp
			r.Zone = n.peers.Zone(raft.ServerID(r.RaftID))
		}
		if r.ID == n.cfg.ID {
			r.ContactMS, r.Applied, r.Version = 0, n.replica.FSM.Applied(), n.cfg.Version
			r.DiskLow = n.OwnDiskLow()
			continue
		}
		heard := int64(0)
		if p, ok := n.peers.PolledPeer(r.ID); ok && (r.RaftID == "" || r.RaftID == p.Status.RaftID) {
			heard, r.Applied, r.Version = p.Heard, p.Status.Applied, p.Status.Version
			r.Resp, r.DiskLow = cmp.Or(r.Resp, p.Status.Resp), p.Status.DiskLow
		}
		r.DataLost = n.peers.IsWiped(r.RaftID)
		if l := n.replica.Raft(); l != nil {
			if ack, ok := n.lease.LastAck(raft.ServerID(r.RaftID), l.CurrentTerm()); ok {
				heard = max(heard, ack.Heard)
			}
		}
		if r.RaftID != "" && raft.ServerID(r.RaftID) == leader {
			heard = max(heard, n.lease.LastHeard())
		}
		if heard != 0 {
			r.ContactMS = time.Duration(max(boot-heard, 0)).Milliseconds()
		}
	}
	return rows
}

// LogWriteTimes returns the distribution of synced writes since the start: upTo[i] of them
// took at most 2^i µs, and all of them together took sum.
func (n *Node) LogWriteTimes() (upTo []uint64, sum time.Duration) { return n.disk.WriteTimes() }

// shownTime returns the cluster time for TIME and INFO. A follower's estimate can step back a little with
// each entry and each leader, so the time then stands still until the estimate has caught up.
func (n *Node) shownTime() int64 {
	now, leased := n.Touch()
	if !leased && n.lead.Current() == nil { // Touch may have only the time of the last entry
		now = n.samples.Now(now)
	}
	return n.shown.Next(now, leased)
}
