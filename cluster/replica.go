package cluster

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peer"
	"limitd/fsm"
	"limitd/snapshot"
)

// replica is this node's Raft instance with its log, snapshot and state machine. Open
// sets the stores. raft and trans are nil until the node is a member.
type replica struct {
	cfg  *Config
	disk *logstore.Disk

	raftID  string
	logs    *logstore.Store
	snaps   atomic.Pointer[snapshot.Store]
	fsm     *fsm.FSM
	stored  raft.Configuration // what the stores held at Open
	logged  peer.Identity      // that of the log at Open, if it holds the beginning
	raft    atomic.Pointer[raft.Raft]
	trans   *transport
	configs configurations
	moved   atomic.Pointer[moves]
}

// serverID is this node's raft id as raft wants it.
func (rp *replica) serverID() raft.ServerID { return raft.ServerID(rp.raftID) }

// snapshots is the snapshot file. A damaged one is replaced while raft starts,
// when peers may ask for this node's status already.
func (rp *replica) snapshots() *snapshot.Store { return rp.snaps.Load() }

// handedOn is the newest index that the state machine has applied or will.
func (rp *replica) handedOn() uint64 {
	if r := rp.raft.Load(); r != nil {
		return r.AppliedIndex()
	}
	return rp.fsm.Applied()
}

// empty says that neither log nor snapshot holds anything.
func (rp *replica) empty() bool {
	last, err := rp.logs.LastIndex()
	_, snapshot := rp.snapshots().Meta()
	return err == nil && last == 0 && !snapshot
}

func (rp *replica) voters() (count int) {
	for _, s := range rp.configuration().Servers {
		if s.Suffrage == raft.Voter {
			count++
		}
	}
	return count
}

// leads says that raft takes this node for the leader.
func (rp *replica) leads() bool {
	r := rp.raft.Load()
	return r != nil && r.State() == raft.Leader
}

// replicatesTo says whether this node leads in term and has that member at target.
func (rp *replica) replicatesTo(id raft.ServerID, target raft.ServerAddress, term uint64) bool {
	r := rp.raft.Load()
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	for _, s := range rp.configuration().Servers {
		if s.ID == id {
			return s.Address == target
		}
	}
	return false
}

// stuck says that a write of this node has been waiting for the disk for longer
// than a heartbeat timeout. Then it cannot lead, and raft does not notice: its main
// loop waits for that write while its heartbeats go on. So a stuck leader says
// nothing to its followers, and hands over.
func (rp *replica) stuck(boot int64) bool { return rp.disk.Stalled(boot) > rp.cfg.Heartbeat }

func (rp *replica) isCandidate() bool {
	r := rp.raft.Load()
	return r != nil && r.State() == raft.Candidate
}

// hasApplied says whether the state machine has taken in everything up to a
// commit index. It never sees no-ops and barriers, so its own index may stay
// below: then it is enough that the log reaches the commit index and that the
// newest command in it is applied.
func (rp *replica) hasApplied(commit uint64) bool {
	applied := rp.fsm.Applied()
	if applied >= commit {
		return true
	}
	r := rp.raft.Load()
	if r == nil || r.CommitIndex() < commit {
		return false
	}
	newest := rp.logs.LastCommand.Load()
	return newest <= commit && applied >= newest
}

// isBehind reports whether Raft is running in a term before term.
func (rp *replica) isBehind(term uint64) bool {
	r := rp.raft.Load()
	return r != nil && term > r.CurrentTerm()
}

// clusterID is the id of the cluster, zeros before the first leader has made one.
func (rp *replica) clusterID() [16]byte { return rp.fsm.State().ClusterID }

// configuration is raft's newest configuration, committed or not; empty while
// this node knows of none.
func (rp *replica) configuration() raft.Configuration {
	if r := rp.raft.Load(); r != nil {
		f := r.GetConfiguration()
		if f.Error() == nil {
			return f.Configuration()
		}
	}
	return rp.stored
}

// known says whether a raft id is a member's, or else which member has the same
// node id.
func (rp *replica) known(raftID string) (ok bool, conflict string) {
	for _, s := range rp.configuration().Servers {
		if string(s.ID) == raftID {
			return true, ""
		}
		if datadir.NodeID(string(s.ID)) == datadir.NodeID(raftID) {
			conflict = string(s.ID)
		}
	}
	return false, conflict
}

// errNoVote answers a leader that would hand over to a node without a vote.
var errNoVote = errors.New("this node is not a voter in its latest configuration and cannot become leader")

// votes says that this node has a vote by its newest configuration. Raft makes a
// candidate of any node that is told to be one, and the voters do not ask
// (admitCandidate).
func (rp *replica) votes() bool {
	return slices.ContainsFunc(rp.configuration().Servers, func(s raft.Server) bool {
		return s.Suffrage == raft.Voter && s.ID == rp.serverID()
	})
}

// admitCandidate lets a member stand for election that has no vote by this node's
// configuration. Raft refuses it. But this node may lag behind, and the other have
// got its vote since; then neither could be elected though the two are a majority,
// for as long as the third is away. A server grants its vote whatever its
// configuration says of the candidate (Ongaro, Consensus, section 4.1): one that has
// lost its vote, and does not know it, lacks the entry that says so, and is refused
// for its log.
//
// Raft looks the candidate up by the header's ID, and uses that for nothing else.
func (rp *replica) admitCandidate(h *raft.RPCHeader) {
	servers := rp.configuration().Servers
	votes := func(s raft.Server) bool { return s.Suffrage == raft.Voter }
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return votes(s) && s.ID == raft.ServerID(h.ID) }) {
		return
	}
	if i := slices.IndexFunc(servers, votes); i >= 0 {
		h.ID = []byte(servers[i].ID)
	}
}

// lineage is this node's: that of the applied state or, before that is loaded, of
// the snapshot file or the log. A node that has just started has applied nothing
// until it hears of a commit index, and must be told from one that was wiped.
func (rp *replica) lineage() peer.Identity {
	h := rp.fsm.State().Header
	if h.ClusterID == [16]byte{} {
		m, _ := rp.snapshots().Meta()
		h = m.Header
	}
	if h.ClusterID == [16]byte{} {
		return rp.logged
	}
	return peer.Identity{Cluster: h.ClusterID, Generation: h.Generation}
}

// lineageEntries is how far into the log the cluster has its id at the latest: the
// first leader that commits a batch gives it one.
const lineageEntries = 256

// findLineage takes the lineage out of a log that begins with the cluster. The
// entry that gives it counts when a later one was decided on it, because then it
// took effect.
func (rp *replica) findLineage() error {
	first, err := rp.logs.FirstIndex()
	if err != nil || first != 1 {
		return err
	}
	var given peer.Identity
	var at uint64
	for i := first; i <= lineageEntries; i++ {
		var l raft.Log
		if err := rp.logs.Read(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			return nil
		} else if err != nil {
			return logstore.Corrupt(rp.logs.Path, err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		if base, ok := fsm.EntryBase(l.Data); ok && at > 0 && base >= at {
			rp.logged = given
			return nil
		}
		if id, generation, ok := fsm.EntryCluster(l.Data); ok {
			given, at = peer.Identity{Cluster: id, Generation: generation}, i
		}
	}
	return nil
}
