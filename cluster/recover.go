package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/recovery"
	"limitd/fsm"
)

// Any node can direct the recovery of a running cluster, even an empty one. It picks the survivor
// (recover_plan.go), has every other member discard its data, and then has the survivor recover.
// Both need the data directory to themselves, so the node asks its owner to close it: see Config.Restart.

const (
	restartTimeout = 10 * time.Second
	// awayAfter tells a node that was removed for its absence from one that an operator removes while it runs.
	awayAfter = time.Minute
)

// Restart is a node's request to be closed and opened again.
type Restart struct {
	Recover bool     `json:"recover,omitempty"` // call [Recover] in between
	Discard bool     `json:"discard,omitempty"` // the node will open empty
	Joins   []Change `json:"joins,omitempty"`   // to make afterwards, for members that may not join by themselves
}

// restartOrder is the payload of peer.KindRestart.
type restartOrder struct {
	RaftID string `json:"raft_id"` // of the receiver
	Restart
}

// PlanRecovery asks all nodes, and changes nothing. An error says why there must be no recovery.
func (n *Node) PlanRecovery() (RecoveryPlan, error) {
	plan, err := planRecovery(n.askEveryone())
	return plan.RecoveryPlan, err
}

// Recover starts a recovery, and does not wait for its end. lost must have all of the plan's Lost.
func (n *Node) Recover(lost []string) (RecoveryPlan, error) {
	nodes, failures := n.askEveryone()
	for _, addr := range lost {
		delete(failures, addr) // a stranger may have taken the address of a destroyed node
	}
	plan, err := planRecovery(nodes, failures)
	if err == nil {
		err = plan.checkLost(lost)
	}
	if err != nil {
		return RecoveryPlan{}, err
	}
	order := Restart{Recover: true}
	for _, s := range plan.discard {
		if n.cfg.Discover == nil {
			order.Joins = append(order.Joins, Change{Op: ChangeJoin, ID: s.nodeID(), Peer: s.Peer, NonVoter: s.NonVoter})
		}
	}

	n.directing.Add(1)
	defer n.directing.Add(-1)
	for _, s := range plan.discard {
		if err := n.orderRestart(s, Restart{Discard: true}); err != nil {
			return RecoveryPlan{}, fmt.Errorf("%w; %s still has its data, so run the command again, first without --yes", err, plan.Survivor)
		}
	}
	return plan.RecoveryPlan, n.orderRestart(plan.keeps, order)
}

// askEveryone returns the statuses of this node, the listed and discovered ones, and all members that those know.
// failures has the error of each address that gave none.
func (n *Node) askEveryone() (nodes []*peerStatus, failures map[string]error) {
	_ = n.peers.resolve() // the members' addresses may do
	nodes, failures = []*peerStatus{new(n.ownStatus())}, map[string]error{}
	asked := map[string]bool{n.cfg.self().Peer: true}
	known := n.peers.discovered()
	for _, m := range n.peers.roster() {
		known = append(known, m.Peer)
	}
	for {
		var addrs []string
		for _, addr := range known {
			if !asked[addr] {
				asked[addr] = true
				addrs = append(addrs, addr)
			}
		}
		if len(addrs) == 0 {
			slices.SortFunc(nodes, byRaftID)
			return slices.CompactFunc(nodes, func(a, b *peerStatus) bool { return a.RaftID == b.RaftID }), failures
		}
		ctx, cancel := n.life.timeout(askTimeout(n.cfg.Heartbeat))
		answers := askAsStranger(ctx, n.peers.port, addrs, askTimeout(n.cfg.Heartbeat))
		for range addrs {
			a := <-answers
			if ref, ok := errors.AsType[*peer.Refusal](a.err); ok && ref.Local && ref.Code == peer.RefusedMismatch {
				// The handshake refuses an empty node that has a member's name.
				nodes = append(nodes, &peerStatus{RaftID: ref.RaftID, Peer: a.member.Peer, Empty: true})
				continue
			}
			if a.err != nil {
				failures[a.member.Peer] = a.err
				continue
			}
			nodes = append(nodes, a.status)
			for _, member := range a.status.Servers {
				known = append(known, member.Peer)
			}
		}
		cancel()
	}
}

// describeStranded adds what a recovery needs to this node's status.
func (n *Node) describeStranded(s *peerStatus) {
	stranded := n.Leaderless()
	if heard := n.lease.arrivals.heard.Load(); heard != 0 { // a leader that it cannot dial is still one
		stranded = min(stranded, time.Duration(n.clock.Boot()-heard))
	}
	s.Stranded = &stranded
	r := n.replica.raft.Load()
	if r == nil || stranded < recoverAfter {
		return
	}
	stats := r.Stats() // nothing else gives the terms without reading the disk
	inLog, _ := strconv.ParseUint(stats["last_log_term"], 10, 64)
	inSnapshot, _ := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	s.LastTerm, s.LastIndex = max(inLog, inSnapshot), r.LastIndex()
}

func (n *Node) orderRestart(to *peerStatus, r Restart) error {
	order := restartOrder{to.RaftID, r}
	if to.RaftID == n.replica.raftID {
		return n.obeyRestart(order)
	}
	payload, _ := json.Marshal(order) // cannot fail
	reply, o := n.peers.port.CallAsGuest(to.Peer, peer.KindRestart, payload, restartTimeout)
	if o != fsm.Applied {
		return fmt.Errorf("%s has not confirmed its restart; `limitd cluster nodes` shows its state", to.nodeID())
	}
	if len(reply) > 0 {
		return errors.New(string(reply))
	}
	return nil
}

// answerRestart handles peer.KindRestart.
func (n *Node) answerRestart(payload []byte, _ time.Duration, reply func([]byte)) {
	n.life.background.Go(func() {
		var order restartOrder
		err := json.Unmarshal(payload, &order)
		if err == nil {
			err = n.obeyRestart(order)
		}
		if err != nil {
			reply([]byte(err.Error()))
			return
		}
		reply([]byte{})
	})
}

func (n *Node) obeyRestart(order restartOrder) error {
	if order.RaftID != n.replica.raftID {
		return fmt.Errorf("%s answers at the address of %s", n.replica.raftID, order.RaftID)
	}
	if own := n.ownStatus(); !own.Empty {
		if err := own.checkStranded(); err != nil {
			return err
		}
	}
	return n.restart(order.Restart, "the cluster is being recovered")
}

// rejoinIfAway is called when this node learns of its removal. It reports whether the node will join again.
func (n *Node) rejoinIfAway() bool {
	if n.cfg.Discover == nil || (n.wasReady.Load() && n.Leaderless() < awayAfter) {
		return false
	}
	return n.restarting.Load() || n.restart(Restart{Discard: true}, "this node was removed while it was away") == nil
}

// restart succeeds only once, so a node is never both recovered and discarded.
func (n *Node) restart(r Restart, reason string) error {
	if n.cfg.Restart == nil {
		return fmt.Errorf("%s cannot restart itself", n.cfg.ID)
	}
	if n.restarting.Swap(true) {
		return fmt.Errorf("%s is already restarting for another recovery", n.cfg.ID)
	}
	if r.Discard {
		if err := recovery.MarkDiscarded(n.cfg.DataDir, reason); err != nil {
			n.restarting.Store(false)
			return fmt.Errorf("%s cannot give up its data: %w", n.cfg.ID, err)
		}
		n.log.Warn("moving this node's data aside, to join again as an empty node", "reason", reason)
	}
	n.life.background.Go(func() {
		// The reply to the order must leave first, and so must the orders of a recovery that this node directs.
		for sleep(pollEvery, n.life.stopping) {
			if n.directing.Load() == 0 {
				n.cfg.Restart(r)
				return
			}
		}
	})
	return nil
}
