package membership

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
)

// A node with an empty log polls all listed nodes, and decides after each round:
//
//   - If a cluster lists its Raft ID, it starts Raft, and the leader sends it the log.
//   - If a cluster lists its name with another Raft ID, it has lost its disk, and refuses to start.
//   - If all listed nodes are empty and it is listed first, it bootstraps a cluster of their Raft IDs.
//   - Otherwise it polls again.
//
// So only one node can bootstrap, and never while a node that may have a cluster is silent. Raft must not
// start earlier, because an empty node would vote for any candidate.
//
// A joining node (intent.go) never bootstraps, and only the leader can refuse it. Another member may be
// too far behind to know that it was added, or that its predecessor was removed.

const (
	pollTimeout = time.Second
	pollEvery   = 200 * time.Millisecond // plus a random part of pollJitter
	pollJitter  = 300 * time.Millisecond

	// For how long a refusal must stand before the node gives up: a member that lags
	// behind may not know yet that this one was taken in.
	refusalStands = 3 * time.Second
)

// bootstrap brings a node with an empty log into its cluster.
type bootstrap struct {
	Self    env.Member
	RaftID  string
	Members []env.Member
	Logger  *slog.Logger

	Ask     func(addr string, timeout time.Duration) (peerview.Status, error) // peers.AskStatus
	Joining func() (joins bool, leader string)                                // it joins; peer address of the leader that invited it, if one has
	Amend   func(bootDecision) bootDecision                                   // nil, or applied to each decision
	Found   func() bool                                                       // checked just before Create; false if the node has been invited
	Told    func(*peerview.Status)                                            // a status lists this node, so it is a member
	Run     func() error                                                      // start raft on the empty log
	Create  func(raft.Configuration) error                                    // bootstrap the log, then start raft
}

// ErrStopped is returned if the node stops before it has started Raft.
var ErrStopped = errors.New("node stopped before joining a cluster")

// wait asks and decides until raft runs (nil), this node must not come in (the
// error says what to do), or stop is closed.
func (b *bootstrap) wait(stop <-chan struct{}) error {
	var (
		told    string
		refused time.Time // since when
	)
	for {
		d := b.round()
		select {
		case <-stop:
			return ErrStopped
		default:
		}
		switch d.action {
		case bootRun:
			b.Logger.Info("membership confirmed; starting Raft", "raft_id", b.RaftID)
			return b.Run()
		case bootCreate:
			if !b.Found() {
				continue
			}
			b.Logger.Info("all listed nodes are empty; bootstrapping cluster", "raft_id", b.RaftID, "servers", fmt.Sprint(d.servers))
			return b.Create(raft.Configuration{Servers: d.servers})
		case bootRefuse:
			if refused.IsZero() {
				refused = time.Now()
			}
			if time.Since(refused) >= refusalStands {
				return d.err
			}
		default:
			refused = time.Time{}
			if d.reason != told {
				b.Logger.Info("waiting for the cluster", "reason", d.reason)
				told = d.reason
			}
		}
		select {
		case <-stop:
			return ErrStopped
		case <-time.After(pollEvery + rand.N(pollJitter)):
		}
	}
}

// round asks once and decides.
func (b *bootstrap) round() bootDecision {
	joins, leader := b.Joining()
	d := decideBootstrap(b.Self, b.RaftID, b.Members, b.ask(leader))
	if b.Amend != nil {
		d = b.Amend(d)
	}
	if joins {
		d = d.joining(b.Self)
	}
	if d.action == bootRun {
		b.Told(d.told)
	}
	return d
}

// isMember asks once whether a cluster has this node.
func (b *bootstrap) isMember() bool { return b.round().action == bootRun }

// ask polls the other listed nodes, and the inviting leader if that is not among them.
func (b *bootstrap) ask(leader string) []peerview.Answer {
	answers := make([]peerview.Answer, 0, len(b.Members)+1)
	for _, m := range b.Members {
		if m.ID != b.Self.ID {
			answers = append(answers, peerview.Answer{Member: m})
		}
		if m.Peer == leader {
			leader = ""
		}
	}
	if leader != "" {
		answers = append(answers, peerview.Answer{Member: env.Member{Peer: leader}})
	}
	var wg sync.WaitGroup
	for i := range answers {
		wg.Go(func() {
			a := &answers[i]
			s, err := b.Ask(a.Member.Peer, pollTimeout)
			if err != nil {
				a.Err = err
				return
			}
			a.Status = &s
		})
	}
	wg.Wait()
	return answers
}

type bootAction uint8

const (
	bootWait   bootAction = iota // ask again
	bootRun                      // run raft on the empty log
	bootCreate                   // bootstrap with servers, then run raft
	bootRefuse                   // err says why this node cannot come in
)

// bootDecision is what follows from a round.
type bootDecision struct {
	action  bootAction
	reason  string // of waiting, for the log
	outside bool   // of waiting: a cluster exists without this node
	servers []raft.Server
	told    *peerview.Status // of running: the status that lists this node
	err     error
}

// joining adapts a decision for a joining node, which waits where another would bootstrap or give up.
func (d bootDecision) joining(self env.Member) bootDecision {
	switch d.action {
	case bootCreate:
		return bootDecision{reason: "waiting to be added to an existing cluster: " + joinLine(self, "")}
	case bootRefuse:
		return bootDecision{reason: d.err.Error()}
	}
	return d
}

// joinLine returns the command that adds a waiting node.
func joinLine(self env.Member, member string) string {
	if member == "" {
		return fmt.Sprintf("limitd cluster join %s %s --addr MEMBER", self.ID, self.Peer)
	}
	return fmt.Sprintf("limitd cluster join %s %s --addr %s", self.ID, self.Peer, member)
}

// decideBootstrap judges one round of answers. members is the list of the
// configuration, this node (with raftID) among them; answers are from the others,
// in any order.
func decideBootstrap(self env.Member, raftID string, members []env.Member, answers []peerview.Answer) bootDecision {
	exists, refused := whatExists(answers)
	if exists != nil {
		for _, sv := range exists.Servers {
			switch {
			case sv.RaftID == raftID && (exists.IsFinal() || sv.Voter): // an empty voter is one of the founders
				return bootDecision{action: bootRun, told: exists}
			case sv.RaftID == raftID:
				return bootDecision{reason: "this node is being added"}
			case datadir.NodeID(sv.RaftID) == self.ID:
				err := fmt.Errorf("the cluster of %s does not know this node: %s", exists.RaftID, peer.MismatchText(raftID, sv.RaftID))
				return bootDecision{action: bootRefuse, err: err}
			}
		}
		return bootDecision{outside: true, reason: fmt.Sprintf("the cluster of %s exists without this node: start it with --join %s, or run: %s", exists.RaftID, exists.Resp, joinLine(self, exists.Resp))}
	}
	if refused != nil {
		return bootDecision{action: bootRefuse, err: refused}
	}

	servers, missing := bootServers(self, raftID, members, answers)
	switch {
	case missing != "":
		return bootDecision{reason: missing}
	case members[0].ID != self.ID:
		return bootDecision{reason: fmt.Sprintf("%s is listed first and will bootstrap the cluster", members[0].ID)}
	}
	return bootDecision{action: bootCreate, servers: servers}
}

// whatExists returns the status with the newest configuration, and any member's refusal of this node. That member
// may only be behind.
func whatExists(answers []peerview.Answer) (exists *peerview.Status, refused error) {
	for _, a := range answers {
		if s := a.Status; s != nil && len(s.Servers) > 0 && s.NewerThan(exists) {
			exists = s
		}
		var ref *peer.Refusal
		if errors.As(a.Err, &ref) && ref.Code == peer.RefusedMismatch && !ref.Local {
			refused = fmt.Errorf("%s rejected this node: %s", ref.RaftID, ref.Text)
		}
	}
	return exists, refused
}

// bootServers is the configuration of a new cluster, or says what is missing.
func bootServers(self env.Member, raftID string, members []env.Member, answers []peerview.Answer) (servers []raft.Server, missing string) {
	listed := nodeIDs(members)
	var why []string
	for _, m := range members {
		id := raftID
		if m.ID != self.ID {
			i := slices.IndexFunc(answers, func(a peerview.Answer) bool { return a.Member.ID == m.ID })
			if i < 0 {
				why = append(why, m.ID+" was not asked")
				continue
			}
			a := answers[i]
			switch s := a.Status; {
			case s == nil && a.Err != nil:
				why = append(why, fmt.Sprintf("%s: %v", m.ID, a.Err))
			case s == nil:
				why = append(why, m.ID+": no answer")
			case datadir.NodeID(s.RaftID) != m.ID:
				why = append(why, fmt.Sprintf("%s answers at the peer address of %s (%s): correct the peer addresses", s.RaftID, m.ID, m.Peer))
			case !s.Empty || s.ClusterID != "":
				why = append(why, m.ID+" has cluster data but does not know the members yet")
			case !slices.Equal(s.Listed, listed):
				why = append(why, fmt.Sprintf("%s lists the nodes %s but this node lists %s: use one configuration file", m.ID, strings.Join(s.Listed, " "), strings.Join(listed, " ")))
			default:
				id = s.RaftID
			}
		}
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(m.Peer)})
	}
	return servers, strings.Join(why, "; ")
}

// nodeIDs is the list as Status.Listed has it.
func nodeIDs(members []env.Member) []string {
	ids := make([]string, len(members))
	for i, m := range members {
		ids[i] = m.ID
	}
	return ids
}
