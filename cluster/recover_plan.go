package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"limitd/cluster/internal/datadir"
)

// recoverAfter is for how long no node may have known a leader before a recovery.
const recoverAfter = 30 * time.Second

// RecoveryPlan says what [Node.Recover] would do. The lists have node IDs.
type RecoveryPlan struct {
	Survivor   string // becomes the only voter
	Generation uint64 // of the recovered cluster
	Rejoining  []string
	Lost       []string // the voters that do not answer with their data
	Absent     []string // the other members that do not
}

// recoveryPlan is a plan with the statuses from which it was made.
type recoveryPlan struct {
	RecoveryPlan
	survivor  *peerStatus
	rejoining []*peerStatus
}

// planRecovery judges the statuses of all nodes that answer. The same statuses give the same survivor
// on any node, so two commands at once cannot discard each other's.
func planRecovery(nodes []*peerStatus) (plan recoveryPlan, _ error) {
	withData := slices.DeleteFunc(slices.Clone(nodes), func(s *peerStatus) bool { return s.Empty || s.ClusterID == "" })
	if len(withData) == 0 {
		return plan, errors.New("no node that answers has a cluster's data: give a survivor's address, or restore a backup")
	}
	best := slices.MaxFunc(withData, compareSurvivors)
	for _, s := range withData {
		if s.ClusterID != best.ClusterID || s.Generation != best.Generation {
			return plan, fmt.Errorf("%s and %s have different histories, as after an earlier recovery: compare them with `limitd cluster nodes`", s.nodeID(), best.nodeID())
		}
	}
	// A leader anywhere comes before another node's advice to try again later.
	if i := slices.IndexFunc(withData, func(s *peerStatus) bool { return s.Current }); i >= 0 {
		return plan, withData[i].checkStranded()
	}
	for _, s := range withData {
		if err := s.checkStranded(); err != nil {
			return plan, err
		}
	}

	plan.survivor = best
	plan.Survivor, plan.Generation = best.nodeID(), best.Generation+1
	for _, s := range nodes {
		if listed, _ := best.lists(s.RaftID); s != best && (listed || !s.Empty) {
			plan.rejoining = append(plan.rejoining, s)
			plan.Rejoining = append(plan.Rejoining, s.nodeID())
		}
	}
	for _, member := range best.Servers {
		switch {
		case slices.ContainsFunc(nodes, func(s *peerStatus) bool { return s.RaftID == member.RaftID }):
		case member.Voter:
			plan.Lost = append(plan.Lost, datadir.NodeID(member.RaftID))
		default:
			plan.Absent = append(plan.Absent, datadir.NodeID(member.RaftID))
		}
	}
	if all := len(voters(best.configuration())); all-len(plan.Lost) > all/2 {
		return plan, errors.New("a majority of the voters is running, so no recovery is needed: see `limitd cluster nodes`")
	}
	return plan, nil
}

// compareSurvivors orders nodes by their logs. Of equal ones, a regional node is the last choice.
func compareSurvivors(a, b *peerStatus) int {
	mayVote := map[bool]int{false: 1}
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex), mayVote[a.NonVoter]-mayVote[b.NonVoter], byRaftID(b, a))
}

func (s *peerStatus) nodeID() string { return datadir.NodeID(s.RaftID) }

// checkStranded returns why a node cannot take part in a recovery now.
func (s *peerStatus) checkStranded() error {
	switch {
	case s.Current:
		return fmt.Errorf("%s has a leader, so no recovery is needed", s.nodeID())
	case s.Stranded == nil:
		return fmt.Errorf("%s runs limitd %s, which can be recovered only while it is stopped: see `limitd recover --help`", s.nodeID(), s.Version)
	case s.Stopping:
		return fmt.Errorf("%s is stopping. If its disk goes with it, save its state now, with `limitd snapshot save --output FILE`", s.nodeID())
	case *s.Stranded < recoverAfter:
		wait := (recoverAfter - *s.Stranded).Truncate(time.Second) + time.Second
		return fmt.Errorf("%s has started or known a leader within the last %v, so the cluster may still return: try again in %v", s.nodeID(), recoverAfter, wait)
	}
	return nil
}

// checkLost returns an error unless the operator has named each lost voter, and no node that answers.
func (plan *RecoveryPlan) checkLost(named []string) error {
	for _, id := range named {
		if !slices.Contains(plan.Lost, id) && !slices.Contains(plan.Absent, id) {
			return fmt.Errorf("%.64q is not a missing member; the missing voters are %s", id, strings.Join(plan.Lost, ","))
		}
	}
	for _, id := range plan.Lost {
		if !slices.Contains(named, id) {
			return fmt.Errorf("the voter %s does not answer, and may only be cut off: destroy it, and then name it in --lost", id)
		}
	}
	return nil
}
