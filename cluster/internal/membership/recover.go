package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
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

// restartOrder is the payload of peer.KindRestart.
type restartOrder struct {
	RaftID string `json:"raft_id"` // of the receiver
	reconfig.Restart
}

// PlanRecovery asks all nodes, and changes nothing.
func (ms *Manager) PlanRecovery() (RecoveryPlan, error) {
	plan, err := planRecovery(ms.askEveryone())
	return plan.RecoveryPlan, err
}

// Recover orders the restarts of a recovery. lost must have all of the plan's Lost.
func (ms *Manager) Recover(lost []string) (RecoveryPlan, error) {
	nodes, failures := ms.askEveryone()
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
	order := reconfig.Restart{Recover: true}
	for _, s := range plan.discard {
		if ms.Cfg.Discover == nil {
			order.Joins = append(order.Joins, reconfig.Change{Op: reconfig.ChangeJoin, ID: s.NodeID(), Peer: s.Peer, NonVoter: s.NonVoter})
		}
	}

	ms.directing.Add(1)
	defer ms.directing.Add(-1)
	for _, s := range plan.discard {
		if err := ms.orderRestart(s, reconfig.Restart{Discard: true}); err != nil {
			return RecoveryPlan{}, fmt.Errorf("%w; %s still has its data, so run the command again, first without --yes", err, plan.Survivor)
		}
	}
	return plan.RecoveryPlan, ms.orderRestart(plan.keeps, order)
}

// askEveryone returns the statuses of this node, the listed and discovered ones, and all members that those know.
// failures has the error of each address that gave none.
func (ms *Manager) askEveryone() (nodes []*peerview.Status, failures map[string]error) {
	_ = ms.peers.Resolve() // the members' addresses may do
	nodes, failures = []*peerview.Status{new(ms.node.OwnStatus())}, map[string]error{}
	asked := map[string]bool{ms.Self().Peer: true}
	known := ms.peers.Discovered()
	for _, m := range ms.peers.Roster() {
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
			return slices.CompactFunc(nodes, func(a, b *peerview.Status) bool { return a.RaftID == b.RaftID }), failures
		}
		ctx, cancel := ms.Life.Timeout(askTimeout(ms.Cfg.Heartbeat))
		answers := peerview.AskAsStranger(ctx, ms.peers.Port, addrs, askTimeout(ms.Cfg.Heartbeat))
		for range addrs {
			a := <-answers
			if ref, ok := errors.AsType[*peer.Refusal](a.Err); ok && ref.Local && ref.Code == peer.RefusedMismatch {
				// The handshake refuses an empty node that has a member's name.
				nodes = append(nodes, &peerview.Status{RaftID: ref.RaftID, Peer: a.Member.Peer, Empty: true})
				continue
			}
			if a.Err != nil {
				failures[a.Member.Peer] = a.Err
				continue
			}
			nodes = append(nodes, a.Status)
			for _, member := range a.Status.Servers {
				known = append(known, member.Peer)
			}
		}
		cancel()
	}
}

// describeStranded adds what a recovery needs to this node's status.
func (ms *Manager) describeStranded(s *peerview.Status) {
	stranded := ms.node.Leaderless()
	if heard := ms.lease.LastHeard(); heard != 0 { // a leader that it cannot dial is still one
		stranded = min(stranded, time.Duration(ms.Clock.Boot()-heard))
	}
	s.Stranded = &stranded
	r := ms.replica.Raft()
	if r == nil || stranded < RecoverAfter {
		return
	}
	s.LastTerm, s.LastIndex = ms.replica.LastTerm(), r.LastIndex()
	if st := ms.replica.FSM.State(); st.Last > 0 {
		s.Changed = ms.replica.FSM.Time() + st.Offset
	}
	for i, member := range s.Servers {
		s.Servers[i].Zone = ms.peers.Zone(raft.ServerID(member.RaftID))
	}
}

func (ms *Manager) orderRestart(to *peerview.Status, r reconfig.Restart) error {
	order := restartOrder{to.RaftID, r}
	if to.RaftID == ms.replica.RaftID {
		return ms.obeyRestart(order)
	}
	payload, _ := json.Marshal(order) // cannot fail
	reply, o := ms.peers.Port.CallAsGuest(to.Peer, peer.KindRestart, payload, restartTimeout)
	if o != fsm.Applied {
		return fmt.Errorf("%s has not confirmed its restart; `limitd cluster nodes` shows its state", to.NodeID())
	}
	if len(reply) > 0 {
		return errors.New(string(reply))
	}
	return nil
}

// AnswerRestart handles peer.KindRestart.
func (ms *Manager) AnswerRestart(payload []byte, _ time.Duration, reply func([]byte)) {
	ms.Life.Go(func() {
		var order restartOrder
		err := json.Unmarshal(payload, &order)
		if err == nil {
			err = ms.obeyRestart(order)
		}
		if err != nil {
			reply([]byte(err.Error()))
			return
		}
		reply([]byte{})
	})
}

func (ms *Manager) obeyRestart(order restartOrder) error {
	if order.RaftID != ms.replica.RaftID {
		return fmt.Errorf("%s answers at the address of %s", ms.replica.RaftID, order.RaftID)
	}
	if own := ms.node.OwnStatus(); !own.Empty {
		if err := checkStranded(&own); err != nil {
			return err
		}
	}
	return ms.restart(order.Restart, "the cluster is being recovered")
}

// rejoinIfAway is called when this node learns of its removal. It reports whether the node will join again.
func (ms *Manager) rejoinIfAway() bool {
	if ms.Cfg.Discover == nil || (ms.node.WasReady() && ms.node.Leaderless() < awayAfter) {
		return false
	}
	return ms.restarting.Load() || ms.restart(reconfig.Restart{Discard: true}, "this node was removed while it was away") == nil
}

// restart succeeds only once, so a node is never both recovered and discarded.
func (ms *Manager) restart(r reconfig.Restart, reason string) error {
	if ms.Cfg.Restart == nil {
		return fmt.Errorf("%s cannot restart itself", ms.Cfg.ID)
	}
	if ms.restarting.Swap(true) {
		return fmt.Errorf("%s is already restarting for another recovery", ms.Cfg.ID)
	}
	if r.Discard {
		if err := recovery.MarkDiscarded(ms.Cfg.DataDir, reason); err != nil {
			ms.restarting.Store(false)
			return fmt.Errorf("%s cannot give up its data: %w", ms.Cfg.ID, err)
		}
		ms.Log.Warn("moving this node's data aside, to join again as an empty node", "reason", reason)
	}
	ms.Life.Go(func() {
		// The reply to the order must leave first, and so must the orders of a recovery that this node directs.
		for ms.Life.Sleep(pollEvery) {
			if ms.directing.Load() == 0 {
				ms.Cfg.Restart(r)
				return
			}
		}
	})
	return nil
}
