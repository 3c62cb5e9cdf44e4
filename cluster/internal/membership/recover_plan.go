package membership

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// RecoverAfter is for how long no node may have known a leader before a recovery.
const RecoverAfter = 30 * time.Second

// RecoveryPlan says what cluster.Node.Recover would do. The lists have node IDs.
type RecoveryPlan struct {
	Survivor   string // becomes the only voter
	Generation uint64 // of the recovered cluster
	Rejoining  []string

	// Lost has all members that do not answer with their data, and the other addresses that are silent. The
	// survivor may have been cut off, and any of those may have got a vote since.
	Lost       []string
	LostVoters []string // those of Lost that vote, as far as the survivor knows
	Emptied    []string // those of Lost whose name an empty node now has, at the same address

	LostAddresses, LostZones []string // for each of Lost; a zone that is not known is ""

	SurvivorAddress, SurvivorZone string
	ClusterID                     string
	LastIndex                     uint64    // of the survivor's log
	Changed                       time.Time // the date of its last applied entry; zero: unknown. After a restart, its log may have later ones.
}

// recoverySteps is a plan with the nodes that get its orders.
type recoverySteps struct {
	RecoveryPlan
	keeps   *peerview.Status
	discard []*peerview.Status
}

// planRecovery judges the statuses of all nodes that answer, and the errors of the other addresses. The same
// statuses give the same survivor on any node, so two commands at once cannot discard each other's.
func planRecovery(nodes []*peerview.Status, failures map[string]error) (plan recoverySteps, _ error) {
	withData := slices.DeleteFunc(slices.Clone(nodes), func(s *peerview.Status) bool { return s.Empty || s.ClusterID == "" })
	if len(withData) == 0 {
		return plan, errors.New("no node that answers has a cluster's data: give a survivor's address. If a recovery has begun, keep all nodes and see docs/recovery.md. Otherwise restore a backup")
	}
	best := slices.MaxFunc(withData, compareSurvivors)
	for _, s := range withData {
		if s.ClusterID != best.ClusterID || s.Generation != best.Generation {
			return plan, fmt.Errorf("%s and %s have different histories, as after an earlier recovery: compare them with `limitd cluster nodes`", s.NodeID(), best.NodeID())
		}
	}
	// A leader anywhere comes before another node's advice to try again later.
	if i := slices.IndexFunc(withData, func(s *peerview.Status) bool { return s.Current }); i >= 0 {
		return plan, checkStranded(withData[i])
	}
	for _, s := range withData {
		if err := checkStranded(s); err != nil {
			return plan, err
		}
	}

	if best.DiskLow {
		return plan, fmt.Errorf("%s has the newest data, but no disk space to lead: it has %d MiB free. Free more, until it logs that it is above limits.min_free_disk again", best.NodeID(), best.DiskFree>>20)
	}

	plan.keeps = best
	plan.Survivor, plan.Generation = best.NodeID(), best.Generation+1
	plan.SurvivorAddress, plan.SurvivorZone = best.Peer, best.Zone
	plan.ClusterID, plan.LastIndex = best.ClusterID, best.LastIndex
	if best.Changed != 0 {
		plan.Changed = time.Unix(0, best.Changed)
	}
	for _, s := range nodes {
		if listed, _ := best.Lists(s.RaftID); s != best && (listed || !s.Empty) {
			plan.discard = append(plan.discard, s)
			plan.Rejoining = append(plan.Rejoining, s.NodeID())
		}
	}
	err := plan.findLost(best, nodes, failures)
	return plan, err
}

func (plan *RecoveryPlan) addLost(name, addr, zone string) {
	plan.Lost = append(plan.Lost, name)
	plan.LostAddresses = append(plan.LostAddresses, addr)
	plan.LostZones = append(plan.LostZones, zone)
}

func (plan *RecoveryPlan) findLost(best *peerview.Status, nodes []*peerview.Status, failures map[string]error) error {
	runningVoters := 0
	for _, member := range best.Servers {
		if slices.ContainsFunc(nodes, func(s *peerview.Status) bool { return s.RaftID == member.RaftID }) {
			if member.Voter {
				runningVoters++
			}
			continue
		}
		id := datadir.NodeID(member.RaftID)
		plan.addLost(id, cmp.Or(best.Moved[member.RaftID], member.Peer), member.Zone)
		if member.Voter {
			plan.LostVoters = append(plan.LostVoters, id)
		}
		if slices.ContainsFunc(nodes, func(s *peerview.Status) bool { return s.NodeID() == id && s.Peer == member.Peer }) {
			plan.Emptied = append(plan.Emptied, id)
		}
	}
	if runningVoters > len(replica.Voters(best.Configuration()))/2 {
		return errors.New("a majority of the voters is running, so no recovery is needed: see `limitd cluster nodes`")
	}
	for _, addr := range slices.Sorted(maps.Keys(failures)) {
		ofMember := slices.ContainsFunc(best.Servers, func(s peerview.Server) bool { return s.Peer == addr })
		if err := failures[addr]; refusedByNode(err) || (ofMember && errors.Is(err, peer.ErrNoTLS)) {
			return fmt.Errorf("%s refuses this node's credentials, so the cluster may be serving there: compare the nodes' secrets or certificates. "+
				"Only if the address no longer belongs to this cluster, name it in --lost, beside the destroyed nodes", addr)
		}
		if !ofMember {
			plan.addLost(addr, addr, "")
		}
	}
	return nil
}

// compareSurvivors orders nodes by their logs. Of equal ones, a regional node is the last choice.
func compareSurvivors(a, b *peerview.Status) int {
	byLog := cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
	switch {
	case byLog != 0:
		return byLog
	case a.NonVoter == b.NonVoter:
		return byRaftID(b, a)
	case a.NonVoter:
		return -1
	}
	return 1
}

// checkStranded returns why a node cannot take part in a recovery now.
func checkStranded(s *peerview.Status) error {
	switch {
	case s.Current:
		return fmt.Errorf("%s has a leader, so no recovery is needed", s.NodeID())
	case s.Stranded == nil:
		return fmt.Errorf("%s runs limitd %s, which can be recovered only while it is stopped: see `limitd recover --help`", s.NodeID(), s.Version)
	case s.Stopping:
		return fmt.Errorf("%s is stopping. If its disk goes with it, save its state now, with `limitd snapshot save --output FILE`", s.NodeID())
	case *s.Stranded < RecoverAfter:
		wait := (RecoverAfter - *s.Stranded).Truncate(time.Second) + time.Second
		return fmt.Errorf("%s has started or known a leader within the last %v, so the cluster may still return: try again in %v", s.NodeID(), RecoverAfter, wait)
	}
	return nil
}

// checkLost returns an error unless the operator has named all that is lost, and no survivor. Further
// names are harmless: the address of a destroyed node may have left DNS since the plan.
func (plan *RecoveryPlan) checkLost(named []string) error {
	for _, id := range named {
		if id == plan.Survivor || slices.Contains(plan.Rejoining, id) {
			return fmt.Errorf("%s is not lost, but answers with its data: run the command without --yes", id)
		}
	}
	for _, item := range plan.Lost {
		if !isNamed(named, item) {
			return fmt.Errorf("%s is missing too, and not in --lost: make sure that it does not run with its data, and then name it", item)
		}
	}
	return nil
}
