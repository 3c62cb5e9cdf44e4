package cluster

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

// Status is what RL.CLUSTER STATUS, INFO and RL.TIME show.
type Status struct {
	ID, RaftID, LeaderID, LeaderRaftID, LeaderResp string // LeaderResp: its RESP address
	Role                                           string // leader, follower, candidate, nonvoter; before it is a member: waiting, joining; afterwards: none
	ClusterID                                      string // hex; "": none yet
	Generation, Term, Commit, Applied, Last        uint64
	Time, Offset, WallOffset                       int64 // estimate of cluster time now; calendar offset; cluster time minus wall clock, ns
	LogFirst, LogLast, SnapshotIndex               uint64
	Saves                                          fsm.Saves
	Unsaved                                        int // records that changed since the last snapshot began
	Voters                                         int
	DiskFree                                       int64 // bytes
	DiskLow                                        bool
	Ready                                          bool // leader: may decide; follower: in touch

	WritesEntry uint8 // newest version of the entry that all members read; a leader writes it

	Drift          time.Duration // the date minus the voters' median wall clock
	DriftKnown     bool          // false without a leader or recent readings from a quorum
	ZoneData       string        // version of this node's time zone data
	ZoneMismatches int           // members with other zone data

	LogStore     string        // that keeps the log
	LogWrites    uint64        // since the start
	LogWriteP99  time.Duration // upper bound, of those
	BoundedClock uint64        // how often a clock by which this node leads, or was to lead, was more than 400 days ahead
}

// Status says how the node stands.
func (n *Node) Status() Status {
	st := n.fsm.State()
	now, _ := n.Touch()
	id, _ := n.leader()
	leader := n.member(id)
	s := Status{
		ID: n.cfg.ID, RaftID: n.raftID,
		LeaderID: leader.ID, LeaderRaftID: string(id), LeaderResp: leader.Resp,
		Role:       n.role(),
		Generation: st.Generation, Applied: st.Applied, Last: st.Last,
		Time: now, Offset: st.Offset, WallOffset: now - n.clock.Wall(),
		Voters:   n.voters(),
		DiskFree: n.diskFree.Load(), DiskLow: n.DiskLow(),
		Ready:        n.inTouch(),
		BoundedClock: n.boundedBases.Load(),
		LogStore:     n.store,
		WritesEntry:  n.EntryVersion(),
	}
	if id := st.ClusterID; id != [16]byte{} {
		s.ClusterID = hex.EncodeToString(id[:])
	}
	if r := n.raft.Load(); r != nil {
		s.Term, s.Commit = r.CurrentTerm(), r.CommitIndex()
		if r.State() == raft.Leader {
			s.Ready = n.Leading()
		}
	}
	s.Drift, s.DriftKnown = n.drift(st.Offset)
	s.ZoneData, s.ZoneMismatches = n.cfg.ZoneData, len(n.otherZoneData())
	s.Saves = n.fsm.Saves()
	s.Unsaved, _ = n.fsm.Pending()
	if n.disk.Failed() == nil {
		s.LogFirst, _ = n.logs.FirstIndex()
		s.LogLast, _ = n.logs.LastIndex()
	}
	if m, ok := n.snapshots().Meta(); ok {
		s.SnapshotIndex = m.Index
	}
	s.LogWriteP99, s.LogWrites = n.disk.WriteLatency(0.99)
	return s
}

// role is what this node is in raft, as far as it knows itself: one that was taken in
// a moment ago, and runs raft on an empty log, does not know it yet.
func (n *Node) role() string {
	var servers []raft.Server
	if r := n.raft.Load(); r != nil {
		switch r.State() {
		case raft.Leader:
			return "leader"
		case raft.Candidate:
			return "candidate"
		}
		servers = n.configuration().Servers
	}
	for _, s := range servers {
		switch {
		case s.ID != n.serverID():
		case s.Suffrage == raft.Voter:
			return "follower"
		default:
			return "nonvoter"
		}
	}
	switch {
	case len(servers) > 0:
		return "none"
	case n.joining.wants() != joinsNot:
		return "joining"
	}
	return "waiting"
}

func (n *Node) voters() (count int) {
	for _, s := range n.configuration().Servers {
		if s.Suffrage == raft.Voter {
			count++
		}
	}
	return count
}

// ownStatus is what this node tells its peers.
func (n *Node) ownStatus() peerStatus {
	s := peerStatus{
		RaftID: n.raftID, Empty: n.empty(), Listed: nodeIDs(n.cfg.Members),
		Resp: n.cfg.self().Resp, Applied: n.fsm.Applied(), Time: n.fsm.Time(), Version: n.cfg.Version,
		ReadsEntry: n.reads.entry, ReadsStream: n.reads.stream, Level: n.level(), ZoneData: n.cfg.ZoneData,
		DiskFree: n.diskFree.Load(), DiskLow: n.diskLow.Load(), Wall: n.clock.Wall(),
	}
	s.setLineage(n.lineage())
	s.Leads = n.Leading()
	s.Current = s.Leads || n.inTouch()
	s.setConfiguration(n.newestConfiguration())
	s.WantsVote = n.joining.wants() == joinsAsVoter && !n.configs.hasVoted()
	return s
}

// Hashes is the chain hash at the multiples of 256 that were applied last, and at
// the newest applied index.
func (n *Node) Hashes() []fsm.HashPoint { return n.fsm.Hashes() }

// SaveSnapshot writes the state as a verified stream into the directory backups of
// the data directory and returns the file's path. The leader's has all that was answered before
// the call; a follower's may lack what was agreed in the last heartbeat timeout. Without a leader it
// is what this node knows.
func (n *Node) SaveSnapshot() (string, error) {
	r := n.raft.Load()
	if r == nil {
		return "", errors.New("save snapshot: this node is not in a cluster yet")
	}
	if !n.awaitCurrent(saveWait * n.cfg.Heartbeat) {
		if n.leaderKnown() {
			return "", errors.New("save snapshot: this node has not applied all that was agreed yet: ask again in a moment, or ask another node")
		}
		n.log.Warn("a snapshot is saved while no leader is known: it may lack what was admitted last")
	}
	if err := n.takeSnapshot(r); err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	dir, err := filepath.Abs(filepath.Join(n.cfg.DataDir, backupsDir))
	if err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("save snapshot: %w", err)
	}
	m, _ := n.snapshots().Meta()
	if m.Index == 0 {
		return "", errors.New("save snapshot: this node has applied nothing yet, so there is nothing to save")
	}
	at := time.Unix(0, n.clock.Wall()).UTC().Format("20060102T150405Z")
	path := filepath.Join(dir, fmt.Sprintf("limitd-%s-%d.snapshot", at, m.Index))
	if _, err := n.snapshots().SaveTo(path); err != nil {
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
		if n.inTouch() {
			return true
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return false
		case <-n.stopping:
			return false
		}
	}
}
