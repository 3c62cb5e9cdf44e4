package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// A recovery or a restore forks a cluster's history. The handshake keeps the two sides apart, but
// each could elect a leader and admit the full limits.
//
// A rival is a node with another history that has a member's name and address, or a discovered address.
// It is a successor if it has a later generation of this cluster, or was restored from this cluster's backup.
// A node that finds a successor before it has seen its own history serving is superseded,
// and stops for good. Any other node only reports the conflict, because the recovery may be a mistake.

// ErrRestoredTwice is why a restored or recovered node does not start beside another one.
var ErrRestoredTwice = errors.New("another node was restored or recovered from the same cluster")

const (
	// synRetry is when Linux repeats a SYN that was lost.
	synRetry = time.Second
	// Once Raft runs, the verdict must come before an election does, so the other nodes get only
	// this long after a successor has answered.
	verdictWait = 200 * time.Millisecond
	// A starting node that has found a successor waits this many election timeouts for its own
	// side, which may be serving and between two leaders.
	electionsAwaited = 4
)

// askTimeout allows for a lost SYN and the round trips of a new connection. The heartbeat timeout says
// how distant peers may be. A machine that drops packets delays a start by this much, unless a
// leader is reported.
func askTimeout(heartbeat time.Duration) time.Duration {
	return synRetry + heartbeat*3/2
}

// History looks for rivals.
type History struct {
	*env.Env
	replica   *replica.Replica
	peers     *peerview.View
	isOwn     func(*peerview.Status) bool // the status is from a member of this history
	hasLeader func() bool

	source    atomic.Value // string: see datadir.SourceFile
	conflicts conflicts

	// safe says that this history has been seen serving since the node started, so that nothing
	// supersedes the node any more. Only CheckAtStart and then watch use it.
	safe bool
	// contested says that this node has had a leader during the present conflict, which lasts while any rival
	// is heard. That makes a member safe that restarts, even if the cluster has no quorum without it.
	contested atomic.Bool
}

// NewHistory returns the history of the manager's node.
func NewHistory(ms *Manager, hasLeader func() bool) *History {
	return &History{Env: ms.Env, replica: ms.replica, peers: ms.peers, isOwn: ms.believed, hasLeader: hasLeader}
}

// Conflicts returns the rivals that were heard lately, as RAFT_ID@[CLIENT_ADDRESS], separated by spaces.
func (h *History) Conflicts() string { return h.conflicts.text(h.Clock.Boot()) }

// Contested reports whether this node has had a leader during the present conflict.
func (h *History) Contested() bool { return h.contested.Load() }

// sighting is what one round of questions has shown.
type sighting struct {
	successor string           // why this node would be superseded; "": none answered
	twin      *peerview.Status // a node that was restored or recovered from the same cluster as this one, but separately
	own       bool             // a member of this history answered
}

// CheckAtStart runs before Raft does, and returns an ErrSuperseded if it must not.
func (h *History) CheckAtStart() error {
	_ = h.peers.Resolve() // KeepResolving reports a failure
	patience := askTimeout(h.Cfg.Heartbeat)
	seen := h.look(patience)
	if seen.twin != nil && h.neverServed() {
		return h.twinError(seen.twin)
	}
	successor := seen.successor
	deadline := time.Now().Add(electionsAwaited * h.Cfg.Election)
	for successor != "" && seen.own && !h.safe && time.Now().Before(deadline) {
		if !h.Life.Sleep(pollEvery) {
			return ErrStopped
		}
		seen = h.look(patience)
	}
	return h.judge(successor)
}

// neverServed reports whether the data directory is as a restore or recovery has left it.
func (h *History) neverServed() bool {
	last, err := h.replica.Logs.LastIndex()
	servers := h.replica.Configuration().Servers
	return err == nil && last == 0 && len(servers) == 1 && servers[0].ID == h.replica.ServerID()
}

// isTwin judges a node that has a cluster and is not known as a member.
func (h *History) isTwin(s *peerview.Status, own peer.Identity) bool {
	if s.ClusterID == peerview.ClusterIDText(own.Cluster) {
		return s.Generation == own.Generation
	}
	return s.Source != "" && s.Source == h.SourceID()
}

// twinError does not block the directory, because twins that start together may all stop. Each
// listens before it asks, so they cannot all go on.
func (h *History) twinError(s *peerview.Status) error {
	return fmt.Errorf("%w: %s at %s. Each would be a cluster of its own and admit the full limits. Keep the data of one node, which should be the running one unless you mean to discard what it has counted since. "+
		"Start the others with empty data directories, so that they join it. Nothing in %s was deleted", ErrRestoredTwice, datadir.NodeID(s.RaftID), s.Resp, h.Cfg.DataDir)
}

// Watch looks for rivals until the node stops. It begins at once, because a successor may have
// started while this node loaded its state.
func (h *History) Watch() {
	t := time.NewTicker(env.CheckEvery)
	defer t.Stop()
	for {
		h.safe = h.safe || h.hasLeader()
		if err := h.judge(h.look(verdictWait).successor); err != nil {
			h.Life.Fatal(err)
			return
		}
		rivals := h.conflicts.report(h.Log, h.Clock.Boot())
		h.contested.Store(rivals && (h.contested.Load() || h.hasLeader()))
		h.learnSource()
		select {
		case <-h.Life.Stopping():
			return
		case <-t.C:
		}
	}
}

func (h *History) judge(successor string) error {
	if successor == "" || h.safe || h.hasLeader() {
		return nil
	}
	return datadir.Supersede(h.Cfg.DataDir, successor)
}

// look asks the other nodes once, and notes the rivals. After a successor has answered, it waits
// for the rest for at most patience.
func (h *History) look(patience time.Duration) (seen sighting) {
	own := h.replica.Lineage()
	if own.Cluster == [16]byte{} {
		return seen
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	names, addrs := h.places()
	answers := peerview.AskAsStranger(ctx, h.peers.Port, addrs, askTimeout(h.Cfg.Heartbeat))
	var verdictDue <-chan time.Time
	for range addrs {
		var a peerview.Answer
		select {
		case a = <-answers:
		case <-verdictDue:
			return seen
		case <-h.Life.Stopping():
			return sighting{}
		}
		s := a.Status
		if s == nil || s.ClusterID == "" {
			continue
		}
		if s.RaftID == h.replica.RaftID {
			if h.Cfg.Discover != nil && s.Peer != h.Self().Peer { // a copy of the data directory, as from a machine image
				h.conflicts.note(s.RaftID, s.Resp, h.Clock.Boot())
			}
			continue
		}
		if h.isOwn(s) {
			seen.own = true
			if !h.safe && (s.Current || s.Contested) {
				h.safe = true
				return seen // a start need not wait for the others now
			}
			continue
		}
		if !slices.Contains(names, datadir.NodeID(s.RaftID)) && !slices.Contains(h.peers.Discovered(), a.Member.Peer) {
			continue // another cluster has taken over the address
		}
		if h.isTwin(s, own) {
			seen.twin = s
		}
		if !h.isRival(s, own) {
			continue
		}
		h.conflicts.note(s.RaftID, s.Resp, h.Clock.Boot())
		if why := supersedes(s, own); why != "" && seen.successor == "" {
			seen.successor, verdictDue = why, time.After(patience)
		}
	}
	return seen
}

// isRival judges a node that has a cluster, is at a member's address, and is not known as a member.
func (h *History) isRival(s *peerview.Status, own peer.Identity) bool {
	if !s.IsOf(own) {
		return true
	}
	// Two recoveries from one source differ only in their members, and so does a node that
	// was away while all of them were replaced. Only the first case has two leaders.
	return s.Current && h.hasLeader()
}

// supersedes says why the node with status s is a successor of own, or "" if it is not.
func supersedes(s *peerview.Status, own peer.Identity) string {
	id := peerview.ClusterIDText(own.Cluster)
	switch {
	case s.ClusterID == id && s.Generation > own.Generation:
		return fmt.Sprintf("the cluster was recovered without it (%s has generation %d, and this node has %d)", s.RaftID, s.Generation, own.Generation)
	case s.ClusterID != id && s.Source == id:
		return fmt.Sprintf("the cluster was restored from a backup without it (%s belongs to the restored cluster)", s.RaftID)
	}
	return ""
}

// places returns the names of the members and listed nodes, and the addresses at which a rival may
// be. Once this node is safe, those leave out where a member has just answered its poll.
func (h *History) places() (names, addrs []string) {
	occupied := map[string]bool{h.Self().Peer: true}
	for _, s := range h.replica.Configuration().Servers {
		names, addrs = append(names, replica.NodeID(s)), append(addrs, string(s.Address))
		if p, ok := h.peers.PolledMember(s.ID); ok && h.safe && h.Clock.Boot()-p.Heard < int64(2*env.CheckEvery) {
			occupied[h.replica.AddressOf(s)] = true
		}
	}
	for _, m := range h.Cfg.Members {
		names, addrs = append(names, m.ID), append(addrs, m.Peer)
	}
	addrs = append(addrs, h.peers.Discovered()...)
	slices.Sort(addrs)
	return names, slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return occupied[addr] })
}

// NoteHello notices a rival by its own calls. A recovered node has forgotten the former members,
// so unless they are listed, this is all that it hears of them. After a restore they are of
// another cluster, and call for a member with this node's name.
func (h *History) NoteHello(hello peer.Hello) {
	own, theirs := h.replica.Lineage(), hello.Identity
	if own.Cluster == [16]byte{} || theirs.Cluster == [16]byte{} || theirs == own || hello.IsGuest() {
		return
	}
	if theirs.Cluster == own.Cluster || datadir.NodeID(hello.Expect) == h.Cfg.ID {
		h.conflicts.note(hello.RaftID, "", h.Clock.Boot())
	}
}

// SourceID is the ID of the cluster from whose backup this one was restored, or "".
func (h *History) SourceID() string {
	id, _ := h.source.Load().(string)
	return id
}

// LoadSource reads the result of SourceID from the data directory.
func (h *History) LoadSource() {
	id, err := datadir.ReadSource(h.Cfg.DataDir)
	if err != nil {
		h.Log.Warn("ignoring the record of this cluster's source; another member may supply it", "error", err)
	}
	h.source.Store(id)
}

// learnSource copies the source from another member, so that it outlives the restored node.
func (h *History) learnSource() {
	for _, s := range h.replica.Configuration().Servers {
		p, ok := h.peers.PolledMember(s.ID)
		if !ok || h.SourceID() != "" || !datadir.ValidClusterID(p.Status.Source) {
			continue
		}
		h.source.Store(p.Status.Source)
		if err := datadir.WriteSource(h.Cfg.DataDir, p.Status.Source); err != nil {
			h.Log.Warn("failed to record this cluster's source", "error", err)
		}
	}
}
