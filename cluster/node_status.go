package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"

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
}

// Status says how the node stands.
func (n *Node) Status() Status {
	st := n.replica.fsm.State()
	now, _ := n.Touch()
	id, _ := n.peers.leader()
	leader := n.peers.member(id)
	s := Status{
		ID: n.cfg.ID, RaftID: n.replica.raftID,
		LeaderID: leader.ID, LeaderRaftID: string(id), LeaderResp: leader.Resp,
		Role:    n.members.role(),
		Applied: st.Applied, Last: st.Last,
		Time: now, Offset: st.Offset, WallOffset: now - n.clock.Wall(),
		Voters:   n.replica.voters(),
		DiskFree: n.health.diskFree.Load(), DiskLow: n.DiskLow(),
		Ready:          n.lease.inTouch() && (id == "" || n.peers.unroutable.Load() != string(id)),
		PeerCertExpiry: n.peers.credentials.Load().Expiry(),
		BoundedClock:   n.time.IgnoredJumps(),
		FastElections:  n.failover.campaigns.Load(),
		Lag:            n.lease.lag(),
		LogStore:       n.replica.logs.Kind,
		WritesEntry:    n.EntryVersion(),
	}
	of := n.replica.lineage()
	s.ClusterID, s.Generation = clusterIDText(of.Cluster), of.Generation
	s.Source = n.history.sourceID()
	s.WantsVote, s.Applicants = n.wantsVote(), n.members.applicants.ids(n.clock.Boot())
	s.Conflicts = n.history.conflicts.text(n.clock.Boot())
	if r := n.replica.raft.Load(); r != nil {
		s.Term, s.Commit = r.CurrentTerm(), r.CommitIndex()
		if r.State() == raft.Leader {
			s.Ready = n.Leading()
		}
	}
	// A node that once ran without Config.Discover has founded a cluster of its own. If it passed as
	// healthy, the platform would stop the real members in its favour. A recovered node is no such mistake.
	s.Alone = n.cfg.Discover != nil && n.cfg.Voters > 1 && len(n.replica.configuration().Servers) == 1 && !n.wasReady.Load() && s.Generation <= 1
	if s.Ready && !s.DiskLow && !s.Alone {
		n.wasReady.Store(true)
	}
	s.WasReady = n.wasReady.Load()
	if n.replica.raft.Load() == nil {
		s.Waiting, _ = n.members.waitingFor.Load().(string)
	}
	s.KeepsVoters = n.replica.pool().Voters
	config, _ := n.replica.newestConfiguration()
	s.ConfigIndex, s.CriticalZone = config.index, n.members.criticalZone()
	if s.Role == "spare" {
		s.WantsVote = s.Voters < s.KeepsVoters
	}
	s.SilenceElections, s.SilenceTimeout = n.failover.silenceCampaigns.Load(), n.detector.backoff.timeout()
	s.LongestSilence = time.Duration(n.detector.longest.Load())
	s.Leaderless, s.SlowTransfers = n.Leaderless(), n.slow.count.Load()
	s.Drift, s.DriftKnown = n.health.drift(st.Offset)
	s.ZoneData, s.ZoneMismatches = n.cfg.ZoneData, len(n.health.otherZoneData())
	s.Saves = n.replica.fsm.Saves()
	s.Unsaved, _ = n.replica.fsm.Pending()
	if n.disk.Failed() == nil {
		s.LogFirst, _ = n.replica.logs.FirstIndex()
		s.LogLast, _ = n.replica.logs.LastIndex()
	}
	if m, ok := n.replica.snapshots().Meta(); ok {
		s.SnapshotIndex = m.Index
	}
	s.LogWriteP99, s.LogWrites = n.disk.WriteLatency(0.99)
	return s
}

// current says that this node leads, or is in touch with its leader.
func (n *Node) current() bool { return n.Leading() || n.lease.inTouch() }

// ownStatus is what this node tells its peers.
func (n *Node) ownStatus() peerStatus {
	s := peerStatus{
		RaftID: n.replica.raftID, Empty: n.replica.empty(), Listed: nodeIDs(n.cfg.Members),
		Resp: n.cfg.self().Resp, Applied: n.replica.fsm.Applied(), Time: n.replica.fsm.Time(), Version: n.cfg.Version,
		ReadsEntry: n.formats.reads.entry, ReadsStream: n.formats.reads.stream, Level: n.formats.level(), ZoneData: n.cfg.ZoneData,
		DiskFree: n.health.diskFree.Load(), DiskLow: n.health.diskLow.Load(), Wall: n.clock.Wall(), Endpoints: n.cfg.Endpoints,
		Peer: n.cfg.self().Peer, Zone: n.cfg.Zone, Voters: n.cfg.Voters, NonVoter: n.cfg.NonVoter, Stopping: n.life.retiring.Load(),
	}
	s.setLineage(n.replica.lineage())
	s.Leads = n.Leading()
	s.FastFailover, s.Lost = !n.cfg.NoFastFailover, n.failover.report()
	s.DetectsSilence, s.Started = n.cfg.SilenceTimeout > 0, n.startedAt
	s.Undialable, s.Moved = n.reach.undialable(), n.replica.moves()
	sync, _ := n.disk.SyncTime(n.clock.Boot())
	s.SyncTime = max(sync, 1)
	s.Slow, s.SlowLeader = n.slow.isSlow(), n.trips.slowLeader()
	s.Current = s.Leads || n.lease.inTouch()
	s.Source, s.Contested = n.history.sourceID(), n.history.contested.Load()
	config, committed := n.replica.newestConfiguration()
	s.setConfiguration(config, committed)
	if s.Leads {
		s.KeepsVoters = new(n.members.currentPool(config).Voters)
	}
	s.WantsVote = n.wantsVote()
	n.describeStranded(&s)
	s.Overdue = n.life.overdue.Load()
	s.SawCluster = s.Empty && n.members.sawCluster()
	return s
}

func (n *Node) wantsVote() bool {
	return n.members.joining.wants() == joinsAsVoter && !n.replica.configs.hasVoted()
}

// Endpoint returns one of a member's [Config].Endpoints, or "" if it is not known.
func (n *Node) Endpoint(id, name string) string {
	if id == n.cfg.ID {
		return n.cfg.Endpoints[name]
	}
	p, _ := n.peers.polledPeer(id)
	return p.status.Endpoints[name]
}

// Hashes is the chain hash at the multiples of 256 that were applied last, and at
// the newest applied index.
func (n *Node) Hashes() []fsm.HashPoint { return n.replica.fsm.Hashes() }

// SaveSnapshot writes the state as a verified stream into the directory backups of
// the data directory and returns the file's path. The leader's has all that was answered before
// the call; a follower's may lack what was agreed in the last heartbeat timeout. Without a leader it
// is what this node knows.
func (n *Node) SaveSnapshot() (string, error) { return n.saveSnapshot("") }

// downloadName guards the name that OpenBackup uses. It is fixed, so the next download
// replaces anything that a crash left behind.
var downloadName sync.Mutex

// OpenBackup is SaveSnapshot into a file that disappears when it is closed.
func (n *Node) OpenBackup() (*os.File, error) {
	downloadName.Lock()
	defer downloadName.Unlock()
	path, err := n.saveSnapshot(".download")
	if err != nil {
		return nil, err
	}
	defer os.Remove(path)
	return os.Open(path)
}

func (n *Node) saveSnapshot(name string) (string, error) {
	r := n.replica.raft.Load()
	if r == nil {
		return "", errors.New("save snapshot: this node is not in a cluster yet")
	}
	if !n.awaitCurrent(saveWait * n.cfg.Heartbeat) {
		if n.peers.leaderKnown() {
			return "", errors.New("save snapshot: this node is not caught up: retry shortly, or use another node")
		}
		n.log.Warn("saving a snapshot without a leader; it may lack recent writes")
	}
	if err := n.compactor.takeSnapshot(r); err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	dir, err := filepath.Abs(filepath.Join(n.cfg.DataDir, backupsDir))
	if err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	m, _ := n.replica.snapshots().Meta()
	if m.Index == 0 {
		return "", errors.New("save snapshot: this node has applied nothing yet, so there is nothing to save. If it has restarted without a quorum, keep it: its log may have the data, which `limitd cluster recover` uses")
	}
	at := time.Unix(0, n.clock.Wall()).UTC().Format("20060102T150405Z")
	path := filepath.Join(dir, cmp.Or(name, fmt.Sprintf("limitd-%s-%d.snapshot", at, m.Index)))
	if _, err := n.replica.snapshots().SaveTo(path); err != nil {
		return "", err
	}
	return path, nil
}

// saveWait is for how many heartbeat timeouts a backup waits for a state that is current: a
// node that was just started applies its log first.
const saveWait = 5

// awaitCurrent waits until this node's state is current enough to deny from.
func (n *Node) awaitCurrent(d time.Duration) bool {
	ctx, cancel := n.awake.Timeout(d)
	defer cancel()
	t := time.NewTicker(n.awake.Every)
	defer t.Stop()
	for {
		if n.lease.inTouch() && (!n.Leading() || n.ConfirmLeader(n.cfg.Heartbeat)) {
			return true
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return false
		case <-n.life.stopping:
			return false
		}
	}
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

// Nodes lists the nodes of the cluster as this one sees them.
func (n *Node) Nodes() []NodeInfo {
	rows := n.peers.roster()
	leader, _ := n.peers.leader()
	boot := n.clock.Boot()
	for i := range rows {
		r := &rows[i]
		if r.RaftID != "" {
			r.Resp = n.peers.member(raft.ServerID(r.RaftID)).Resp
			r.Zone = n.peers.zone(raft.ServerID(r.RaftID))
		}
		if r.ID == n.cfg.ID {
			r.ContactMS, r.Applied, r.Version = 0, n.replica.fsm.Applied(), n.cfg.Version
			r.DiskLow = n.OwnDiskLow()
			continue
		}
		heard := int64(0)
		if p, ok := n.peers.polledPeer(r.ID); ok && (r.RaftID == "" || r.RaftID == p.status.RaftID) {
			heard, r.Applied, r.Version = p.heard, p.status.Applied, p.status.Version
			r.Resp, r.DiskLow = cmp.Or(r.Resp, p.status.Resp), p.status.DiskLow
		}
		_, r.DataLost = n.peers.wiped.Load(r.RaftID)
		if l := n.replica.raft.Load(); l != nil {
			if ack, ok := n.lease.acks.peer(raft.ServerID(r.RaftID), l.CurrentTerm()); ok {
				heard = max(heard, ack.heard)
			}
		}
		if r.RaftID != "" && raft.ServerID(r.RaftID) == leader {
			heard = max(heard, n.lease.arrivals.heard.Load())
		}
		if heard != 0 {
			r.ContactMS = time.Duration(max(boot-heard, 0)).Milliseconds()
		}
	}
	return rows
}
