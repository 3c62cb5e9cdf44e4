package membership

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/formats"
	"limitd/cluster/internal/leadership"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/recovery"
	"limitd/cluster/internal/replica"
)

// Manager bootstraps or joins a cluster, changes its members, and detects the removal
// of this node.
type Manager struct {
	*env.Env
	replica   *replica.Replica
	peers     *peerview.View
	lead      *replica.LeaderState
	formats   *formats.Negotiator
	lease     *lease.Lease
	transfers *leadership.Transfers
	proposer  *leadership.Proposer
	samples   *clustertime.Samples
	node      Hooks

	joining    joining
	caller     atomic.Pointer[peer.Hello] // the first node with a cluster that called
	changing   chan struct{}              // holds one token while the membership is being changed
	removed    removal
	applicants heardNodes // the names of nodes that have asked this leader to add them as voters
	absences   absences
	promoted   raft.ServerID // the member that this node promoted last; guarded by changing
	waitingFor atomic.Value  // string: see Waiting
	retiring   atomic.Bool   // an orderly stop has begun
	overdue    atomic.Bool   // see votes.Member
	hasFounder atomic.Bool   // see consent
	restarting atomic.Bool
	directing  atomic.Int32 // calls of Recover that are giving their orders
}

// Hooks are what a [Manager] needs from its node.
type Hooks struct {
	StartRaft       func(first *raft.Configuration) error // first is nil unless this node bootstraps the cluster
	StartFromBackup func(backup io.Reader, first raft.Configuration) error
	OwnStatus       func() peerview.Status
	Leaderless      func() time.Duration
	WasReady        func() bool
}

// New returns a node's manager. Open must follow.
func New(e *env.Env, rp *replica.Replica, lead *replica.LeaderState, peers *peerview.View, fv *formats.Negotiator, rl *lease.Lease,
	pr *leadership.Proposer, tr *leadership.Transfers, samples *clustertime.Samples, node Hooks) *Manager {
	return &Manager{
		Env: e, replica: rp, lead: lead, peers: peers, formats: fv, lease: rl,
		proposer: pr, transfers: tr, samples: samples, node: node, changing: make(chan struct{}, 1),
	}
}

// FinishDiscard empties a data directory that was marked as discarded, and leaves a join marker in it.
func (ms *Manager) FinishDiscard() error {
	return recovery.Discard(ms.Cfg.DataDir, formatJoining(intentOf(ms.Cfg.NonVoter)))
}

// Open reads the join marker and looks for a founder, once the data directory is locked.
func (ms *Manager) Open() error {
	ms.hasFounder.Store(datadir.HasFounder(ms.Cfg.DataDir))
	return ms.joining.load(ms.Cfg.DataDir)
}

// Start starts the goroutines that keep the membership up to date.
func (ms *Manager) Start() {
	ms.Life.Go(ms.promoteCaughtUp)
	ms.Life.Go(ms.keepVoters)
	ms.Life.Go(ms.followMembership)
	ms.Life.Go(ms.registerAddress)
	if ms.Cfg.Discover != nil {
		ms.Life.Go(ms.keepInviting)
	}
}

// Joins reports whether this node has a join marker, and so never bootstraps a cluster.
func (ms *Manager) Joins() bool { return ms.joining.wants() != joinsNot }

// WantsVote reports whether this node joins as a voter, and has not had a vote yet.
func (ms *Manager) WantsVote() bool {
	return ms.joining.wants() == joinsAsVoter && !ms.replica.Configs.HasVoted()
}

// Retiring reports whether an orderly stop has begun.
func (ms *Manager) Retiring() bool { return ms.retiring.Load() }

// IsRemoved reports whether this node has learned of its removal.
func (ms *Manager) IsRemoved() bool { return ms.removed.reason() != nil }

// Applicants returns the nodes that have lately asked to become voters, separated by spaces.
func (ms *Manager) Applicants() string { return ms.applicants.ids(ms.Clock.Boot()) }

// Waiting returns why discovery last found no cluster to join.
func (ms *Manager) Waiting() string {
	reason, _ := ms.waitingFor.Load().(string)
	return reason
}

// Describe adds the membership to this node's status, whose Leads and Empty must be set. It never waits for the disk.
func (ms *Manager) Describe(s *peerview.Status) {
	s.Listed = nodeIDs(ms.Cfg.Members)
	s.Stopping = ms.retiring.Load()
	config, committed := ms.replica.NewestConfiguration()
	s.SetConfiguration(config, committed)
	if s.Leads {
		s.KeepsVoters = new(ms.currentPool(config).Voters)
	}
	s.WantsVote = ms.WantsVote()
	ms.describeStranded(s)
	s.Overdue = ms.overdue.Load()
	s.SawCluster = s.Empty && ms.sawCluster()
	if s.Empty && ms.Cfg.Discover != nil && ms.invitable() {
		s.Seeks = ms.peers.Discovered()
	}
}

// Role returns this node's role as far as it knows. A node that was just added is "joining" until it receives a
// configuration.
func (ms *Manager) Role() string {
	var servers []raft.Server
	if r := ms.replica.Raft(); r != nil {
		switch r.State() {
		case raft.Leader:
			return "leader"
		case raft.Candidate:
			return "candidate"
		}
		servers = ms.replica.Configuration().Servers
	}
	for _, s := range servers {
		switch {
		case s.ID != ms.replica.ServerID():
		case s.Suffrage == raft.Voter:
			return "follower"
		case ms.InPool():
			return "spare"
		default:
			return "nonvoter"
		}
	}
	switch {
	case len(servers) > 0:
		return "none"
	case ms.Joins():
		return "joining"
	}
	return "waiting"
}

// Allegiance returns the cluster ID and generation for this node's handshakes. An empty node uses those of the
// cluster that has invited it, so that no other cluster can connect.
func (ms *Manager) Allegiance() peer.Identity {
	of := ms.replica.Lineage()
	if into := ms.joining.into.Load(); into != nil && of.Cluster == [16]byte{} {
		return *into
	}
	return of
}

// listedAt returns the newest index at which this node was a member, or 0 if none is known.
func (ms *Manager) listedAt() uint64 {
	if ms.arrives() {
		return 0
	}
	index, _ := ms.replica.Configs.Listed()
	return index
}

// arrives reports whether this node is joining, and no configuration has listed it yet. It may then receive
// configurations from before its join, which must not look like a removal.
func (ms *Manager) arrives() bool {
	joins := ms.Joins()
	_, confirmed := ms.replica.Configs.Listed()
	return joins && !confirmed
}

// NoteTold records a status that lists this node as a member.
func (ms *Manager) noteTold(s *peerview.Status) {
	ms.replica.Configs.NoteTold(replica.Configuration{Index: s.ConfigIndex, Servers: s.Configuration()}, s.IsFinal())
}
