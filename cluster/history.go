package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/mutant"
)

// A recovery or a restore forks a cluster's history. The handshake keeps the two sides apart, but
// each could elect a leader and admit the full limits.
//
// A rival is a node with another history that has a member's name and address. It is a successor
// if it has a later generation of this cluster, or was restored from this cluster's backup.
// A node that finds a successor before it has heard of a leader of its own history is superseded,
// and stops for good. Any other node only reports the conflict, because the recovery may be a mistake.

// ErrSuperseded reports a node whose cluster was recovered or restored without it.
var ErrSuperseded = datadir.ErrSuperseded

const (
	// A starting node withholds its vote for about this long anyway, so a dead peer costs little.
	startingAskTimeout = time.Second
	// This is enough for the four round trips of a new connection to a distant peer.
	rivalAskTimeout = 2 * time.Second
	// A starting node that has found a successor waits this many election timeouts for its own
	// side, which may be serving and between two leaders.
	electionsAwaited = 4
)

// history looks for rivals.
type history struct {
	cfg      *Config
	clock    Clock
	log      *slog.Logger
	life     *lifecycle
	replica  *replica
	peers    *peerView
	believed func(*peerStatus) bool // the status is from a member of this history
	current  func() bool            // this node leads, or is in touch with its leader

	source    atomic.Value // string: see datadir.SourceFile
	led       bool         // this history has had a leader since the start; only checkAtStart and then watch use it
	conflicts conflicts
}

// sighting is what one round of questions has shown.
type sighting struct {
	successor string // why this node would be superseded; "": none answered
	own       bool   // a member of this history answered
}

// checkAtStart runs before Raft does, and returns an ErrSuperseded if it must not.
func (h *history) checkAtStart() error {
	seen := h.look(startingAskTimeout)
	successor := seen.successor
	deadline := time.Now().Add(electionsAwaited * h.cfg.Election)
	for successor != "" && seen.own && !h.led && time.Now().Before(deadline) {
		select {
		case <-h.life.stopping:
			return errStopped
		case <-time.After(pollEvery):
		}
		seen = h.look(startingAskTimeout)
	}
	return h.judge(successor)
}

// watch looks for rivals until the node stops.
func (h *history) watch() {
	t := time.NewTicker(checkEvery)
	defer t.Stop()
	for {
		select {
		case <-h.life.stopping:
			return
		case <-t.C:
		}
		h.led = h.led || h.current()
		if err := h.judge(h.look(rivalAskTimeout).successor); err != nil {
			h.life.fatal(err)
			return
		}
		h.conflicts.report(h.log, h.clock.Boot())
		h.learnSource()
	}
}

func (h *history) judge(successor string) error {
	if mutant.On("superseded-node-serves") {
		return nil
	}
	if successor == "" || h.led || h.current() {
		return nil
	}
	return datadir.Supersede(h.cfg.DataDir, successor)
}

// look asks the other nodes once, and notes the rivals and whether this history has a leader.
func (h *history) look(timeout time.Duration) (seen sighting) {
	own := h.replica.lineage()
	if own.Cluster == [16]byte{} {
		return seen
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	names, addrs := h.places()
	answers := askAsStranger(ctx, h.peers.port, addrs, timeout)
	for range addrs {
		var s *peerStatus
		select {
		case a := <-answers:
			s = a.status
		case <-h.life.stopping:
			return sighting{}
		}
		switch {
		case s == nil || s.ClusterID == "":
		case h.believed(s):
			seen.own = true
			if s.Current && !h.led {
				h.led = true
				return seen // nothing can supersede this node now, so its start need not wait for the others
			}
		case !slices.Contains(names, datadir.NodeID(s.RaftID)):
		case s.isOf(own) && !(s.Current && h.current()):
			// Two recoveries from one source differ only in their members, and
			// so does a node that was away for long. Two leaders tell them apart.
		default:
			h.conflicts.note(Conflict{RaftID: s.RaftID, Resp: s.Resp}, h.clock.Boot())
			if why := supersedes(s, own); why != "" {
				seen.successor = why
			}
		}
	}
	return seen
}

// supersedes says why the node with status s is a successor of own, or "" if it is not.
func supersedes(s *peerStatus, own peer.Identity) string {
	id := clusterIDText(own.Cluster)
	switch {
	case s.ClusterID == id && s.Generation > own.Generation:
		return fmt.Sprintf("the cluster was recovered without it (%s has generation %d, and this node has %d)", s.RaftID, s.Generation, own.Generation)
	case s.ClusterID != id && s.Source == id:
		return fmt.Sprintf("the cluster was restored from a backup without it (%s belongs to the restored cluster)", s.RaftID)
	}
	return ""
}

// places returns the names of the members and listed nodes, and the addresses at which a rival may be.
func (h *history) places() (names, addrs []string) {
	accounted := map[string]bool{h.cfg.self().Peer: true}
	for _, s := range h.replica.configuration().Servers {
		names, addrs = append(names, name(s)), append(addrs, string(s.Address))
		if p, ok := h.peers.polledMember(s.ID); ok && h.led && h.clock.Boot()-p.heard < int64(2*checkEvery) {
			accounted[h.replica.addressOf(s)] = true
		}
	}
	for _, m := range h.cfg.Members {
		names, addrs = append(names, m.ID), append(addrs, m.Peer)
	}
	slices.Sort(addrs)
	return names, slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return accounted[addr] })
}

// noteHello notices a rival by its own calls. A recovered node has forgotten the former members,
// so unless they are listed, this is all that it hears of them.
func (h *history) noteHello(hello peer.Hello) {
	own, theirs := h.replica.lineage(), hello.Identity
	if own.Cluster == [16]byte{} || theirs.Cluster == [16]byte{} || theirs == own || hello.IsGuest() {
		return
	}
	related := theirs.Cluster == own.Cluster || clusterIDText(theirs.Cluster) == h.sourceID()
	if related || datadir.NodeID(hello.Expect) == h.cfg.ID {
		h.conflicts.note(Conflict{RaftID: hello.RaftID}, h.clock.Boot())
	}
}

// sourceID is the ID of the cluster from whose backup this one was restored, or "".
func (h *history) sourceID() string {
	id, _ := h.source.Load().(string)
	return id
}

func (h *history) loadSource() {
	id, err := datadir.ReadSource(h.cfg.DataDir)
	if err != nil {
		h.log.Warn("ignoring the record of this cluster's source; another member may supply it", "error", err)
	}
	h.source.Store(id)
}

// learnSource copies the source from another member, so that it outlives the restored node.
func (h *history) learnSource() {
	for _, s := range h.replica.configuration().Servers {
		p, ok := h.peers.polledMember(s.ID)
		if !ok || h.sourceID() != "" || !datadir.ValidClusterID(p.status.Source) {
			continue
		}
		h.source.Store(p.status.Source)
		if err := datadir.WriteSource(h.cfg.DataDir, p.status.Source); err != nil {
			h.log.Warn("failed to record this cluster's source", "error", err)
		}
	}
}

// askAsStranger asks all addresses at once, and delivers one answer for each.
func askAsStranger(ctx context.Context, port peer.Stranger, addrs []string, timeout time.Duration) <-chan bootAnswer {
	answers := make(chan bootAnswer, len(addrs))
	for _, addr := range addrs {
		go func() {
			a := bootAnswer{member: Member{Peer: addr}}
			s, err := statusReply(port.AskAsStranger(ctx, addr, peer.KindStatus, timeout))
			if a.err = err; err == nil {
				a.status = &s
			}
			answers <- a
		}()
	}
	return answers
}
