package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peer"
)

// membership bootstraps or joins a cluster, changes its members, and detects the removal
// of this node.
type membership struct {
	cfg          *Config
	clock        Clock
	awake        *clock.Awake
	log          *slog.Logger
	disk         *logstore.Disk
	life         *lifecycle
	replica      *replica
	peers        *peerView
	lead         *leaderState
	formats      *formatVersions
	lease        *readLease
	transfers    *transfers
	proposer     *proposer
	samples      *clustertime.Samples
	startRaft    func(first *raft.Configuration) error
	rejoinIfAway func() bool
	ownStatus    func() peerStatus

	joining    joining
	caller     atomic.Pointer[peer.Hello] // the first node with a cluster that called
	changing   chan struct{}              // holds one token while the membership is being changed
	removed    removal
	applicants heardNodes // the names of nodes that have asked this leader to add them as voters
	absences   absences
	promoted   raft.ServerID // the member that this node promoted last; guarded by changing
	waitingFor atomic.Value  // string: see Status.Waiting
}

// role is what this node is in raft, as far as it knows itself: one that was taken in
// a moment ago, and runs raft on an empty log, does not know it yet.
func (ms *membership) role() string {
	var servers []raft.Server
	if r := ms.replica.raft.Load(); r != nil {
		switch r.State() {
		case raft.Leader:
			return "leader"
		case raft.Candidate:
			return "candidate"
		}
		servers = ms.replica.configuration().Servers
	}
	for _, s := range servers {
		switch {
		case s.ID != ms.replica.serverID():
		case s.Suffrage == raft.Voter:
			return "follower"
		case ms.inPool():
			return "spare"
		default:
			return "nonvoter"
		}
	}
	switch {
	case len(servers) > 0:
		return "none"
	case ms.joining.wants() != joinsNot:
		return "joining"
	}
	return "waiting"
}

// allegiance is the lineage by which peers take this node: before it has one, that of
// the cluster that has invited it, so that no other one speaks to it any more.
func (ms *membership) allegiance() peer.Identity {
	of := ms.replica.lineage()
	if into := ms.joining.into.Load(); into != nil && of.Cluster == [16]byte{} {
		return *into
	}
	return of
}

// listedAt is the newest index at which this node was a member, 0: it is not known
// to have been one.
func (ms *membership) listedAt() uint64 {
	if ms.arrives() {
		return 0
	}
	c := &ms.replica.configs
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listed
}

// arrives says that this node is on its way in: it may get configurations first,
// and a snapshot with one, that are older than its membership.
func (ms *membership) arrives() bool {
	joins := ms.joining.wants() != joinsNot
	c := &ms.replica.configs
	c.mu.Lock()
	defer c.mu.Unlock()
	return joins && !c.member
}

// askAgain is how long a node rests between two requests to be taken in.
const askAgain = time.Second

// contactTime is for how long a node that was taken in waits for the leader's first
// entries before it makes sure that it still is a member.
const contactTime = 10 * time.Second

// enterCluster brings a node with an empty log into its cluster: into one that
// exists if it is to join, else into one that is founded with the listed nodes.
func (ms *membership) enterCluster() error {
	alone := len(ms.cfg.Members) == 1
	switch {
	case ms.cfg.Discover != nil:
		ms.life.background.Go(ms.discover)
		return nil
	case ms.cfg.Join != nil:
		if err := ms.joining.set(intentOf(ms.cfg.NonVoter)); err != nil {
			return err
		}
		ms.life.background.Go(ms.join)
		return nil
	case alone && ms.joining.wants() != joinsNot:
		return fmt.Errorf("this node has an unfinished join (%s): start it with --join and the client address of any member, or remove the file to bootstrap a single-node cluster", ms.joining.path)
	case alone:
		return ms.foundAlone()
	}
	ms.life.background.Go(ms.awaitCluster)
	return nil
}

func (ms *membership) bootstrap() *bootstrap {
	return &bootstrap{
		Self: ms.cfg.self(), RaftID: ms.replica.raftID, Members: ms.cfg.Members, Logger: ms.log,
		Ask:     ms.peers.askAndNote,
		Joining: ms.joining.state,
		Told:    func(s *peerStatus) { ms.replica.configs.noteTold(s) },
		Run:     func() error { return ms.startRaft(nil) },
		Create:  func(c raft.Configuration) error { return ms.startRaft(&c) },
		Found:   ms.joining.found,
	}
}

// awaitCluster waits until the listed nodes have a cluster with this node in it, or
// can found one.
func (ms *membership) awaitCluster() {
	b := ms.bootstrap()
	if ms.cfg.AutoJoin {
		b.Amend = ms.autoJoin
		if ms.cfg.Members[0].ID == ms.cfg.ID && !ms.listenForMembers() {
			return
		}
	}
	if err := b.wait(ms.life.stopping); err != nil && !errors.Is(err, errStopped) {
		ms.life.fatal(err)
	}
}

// join asks to be taken in until this node is a member, and then until it has
// heard from a leader: it may have been removed before the leader reached it.
func (ms *membership) join() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-ms.life.stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	for b := ms.bootstrap(); ms.replica.empty(); {
		rest := askAgain
		var err error
		if !b.isMember() {
			err = ms.cfg.Join(ctx, ms.replica.raftID, ms.cfg.NonVoter)
		}
		switch {
		case ms.life.isStopping():
			return
		case errors.Is(err, ErrJoinRefused) && ms.replica.raft.Load() != nil: // it was a member already
			ms.noteRemoved(err.Error(), "")
			return
		case errors.Is(err, ErrJoinRefused):
			ms.life.fatal(err)
			return
		case err == nil:
			if ms.replica.raft.Load() == nil {
				ms.log.Info("membership confirmed; starting Raft", "raft_id", ms.replica.raftID)
				if err := ms.startRaft(nil); err != nil {
					if !errors.Is(err, errStopped) {
						ms.life.fatal(err)
					}
					return
				}
			}
			rest = contactTime
		}
		select {
		case <-ms.life.stopping:
			return
		case <-time.After(rest):
		}
	}
}

// A node that lists nobody but itself founds a cluster when its directory is empty.
// The same command line runs again when the disk of a node was lost whose cluster has
// grown since, and a second cluster at the address of the first would admit what the
// first one has admitted already. The members that are left call at the address of
// the lost one all the time; so a node listens for a moment before it founds.

// foundingWait is how long it listens: members ask for each other's status every
// checkEvery, and a link that failed is dialled again after maxRedial at the latest.
const foundingWait = checkEvery + 2*peer.MaxRedial

// noteHello takes down that a node with a cluster called.
func (ms *membership) noteHello(h peer.Hello) {
	if h.HasCluster() {
		ms.caller.CompareAndSwap(nil, &h)
	}
}

// listenForMembers gives the members of an existing cluster time to call. It returns false
// if the node is stopping.
func (ms *membership) listenForMembers() bool {
	listens, cancel := ms.awake.Timeout(ms.cfg.FoundingWait) // what arrived during a pause is read first
	defer cancel()
	select {
	case <-listens.Done():
		return true
	case <-ms.life.stopping:
		return false
	}
}

// foundAlone founds a cluster of this node, unless it hears meanwhile that there is
// one that it may have been a member of, or is invited to one.
func (ms *membership) foundAlone() error {
	if !ms.listenForMembers() {
		return errStopped
	}
	if !ms.joining.found() { // it was invited
		ms.life.background.Go(ms.awaitCluster)
		return nil
	}
	if h := ms.caller.Load(); h != nil {
		ms.life.fatal(ms.cfg.noSecondCluster(*h))
		return nil
	}
	return ms.startRaft(&raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: ms.replica.serverID(), Address: raft.ServerAddress(ms.cfg.self().Peer),
	}}})
}

// noSecondCluster is why a node does not found a cluster that was called by a node
// that has one, and what to do.
func (c Config) noSecondCluster(h peer.Hello) error {
	why := "and already belongs to a cluster"
	if h.Expect != "" {
		why = "and expected " + h.Expect + " here"
	}
	return errors.New(fmt.Sprintf("%s connected to peer address %s %s, but the data directory %s is empty: refusing to bootstrap a second cluster. ", h.RaftID, c.self().Peer, why, c.DataDir) +
		fmt.Sprintf("If this node lost its disk, run `limitd cluster remove %s --addr MEMBER` and start it with `--join MEMBER`, where MEMBER is the client address of %s or another member. ", c.ID, datadir.NodeID(h.RaftID)) +
		"If most voters lost theirs, first run `limitd cluster recover` on one that has its data. To bootstrap a separate cluster, use another peer address")
}
