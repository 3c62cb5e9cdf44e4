package votes

import (
	"slices"
	"time"
)

const (
	// ReplaceAfter is how long a voter may be unreachable before a spare gets its vote.
	ReplaceAfter = 10 * time.Second
	// RemoveAfter is how long a spare may be unreachable before it is removed.
	RemoveAfter = 10 * time.Minute
)

// Member is a voter or a spare.
type Member struct {
	ID        string
	Zone      string // "": none, or not known
	Voter     bool
	Leader    bool
	Stopping  bool
	Overdue   bool // it is stopping, will soon stop waiting for a spare, and may take its disk along
	Reachable bool
	CaughtUp  bool          // implies Reachable
	Absent    time.Duration // for how long it has been unreachable
	Preferred bool          // it has just been promoted, so another voter is demoted first
}

// Action is a change to one member.
type Action string

// The actions. The leader transfers leadership instead of demoting itself.
const (
	Promote Action = "promote"
	Demote  Action = "demote"
	Remove  Action = "remove"
)

// Step is the leader's next change. The zero value means that there is nothing to do.
type Step struct {
	Action Action
	ID     string
	Reason string
}

// Next returns the change that brings the members closer to want voters that stay. It depends on
// no earlier step, so a new leader continues wherever the last one has stopped.
func Next(want int, members []Member) Step {
	voters := filter(members, func(m Member) bool { return m.Voter })
	if len(voters) > want {
		return Step{Demote, leastNeeded(voters), "there are too many voters"}
	}

	ready := filter(members, func(m Member) bool { return !m.Voter && m.CaughtUp && !m.Stopping })
	if len(ready) > 0 {
		stopping := slices.ContainsFunc(voters, func(m Member) bool { return m.Stopping })
		// An unreachable voter goes first, because a promotion could raise the quorum.
		for _, m := range voters {
			if m.Absent >= ReplaceAfter || (stopping && !m.Reachable) {
				return Step{Demote, m.ID, "it is unreachable, and a spare can replace it"}
			}
		}
		spare := bestSpare(voters, ready)
		if len(voters) < want {
			return Step{Promote, spare.ID, "there are too few voters"}
		}
		if stopping {
			return Step{Promote, spare.ID, "a voter is stopping"}
		}
		if spreads(voters, spare) {
			return Step{Promote, spare.ID, "its zone has too few voters"}
		}
	}

	// Without a quorum, no replacement could join later. So the cluster goes on with fewer voters.
	staying := len(filter(voters, func(m Member) bool { return m.Reachable && !m.Stopping }))
	overdue := slices.ContainsFunc(voters, func(m Member) bool { return m.Reachable && m.Overdue })
	if overdue && staying > 0 && staying <= len(voters)/2 {
		return Step{Demote, leastNeeded(voters), "a voter that the quorum needs is stopping, and there is no spare"}
	}

	if len(members) <= want {
		return Step{} // the absent spares tell a survivor from a node that has founded a cluster by mistake
	}
	patience := RemoveAfter
	if len(members) >= MaxPool {
		patience = ReplaceAfter // dead spares must not keep a replacement out
	}
	for _, m := range members {
		if !m.Voter && m.Absent >= patience {
			return Step{Remove, m.ID, "the spare is unreachable"}
		}
	}
	return Step{}
}

// leastNeeded returns the ID of the voter to demote first.
func leastNeeded(voters []Member) string {
	crowded := inFullestZones(voters)
	for _, goesFirst := range []func(Member) bool{
		func(m Member) bool { return !m.Reachable },
		func(m Member) bool { return m.Stopping && !m.Leader },
		func(m Member) bool { return m.Stopping },
		func(m Member) bool { return !m.CaughtUp },
		func(m Member) bool { return slices.Contains(crowded, m) && !m.Preferred && !m.Leader },
		func(m Member) bool { return slices.Contains(crowded, m) && !m.Preferred },
	} {
		if i := slices.IndexFunc(voters, goesFirst); i >= 0 {
			return voters[i].ID
		}
	}
	return voters[0].ID
}

// MayStop reports whether the stopping members can exit now. They wait while their votes can still
// be handed over, and while the quorum needs them, because a replacement may be about to start.
func MayStop(want int, members []Member) bool {
	var voters, leaving, staying, spares int
	for _, m := range members {
		if m.Voter {
			voters++
		}
		switch {
		case !m.Reachable:
		case m.Voter && m.Stopping:
			leaving++
		case m.Voter:
			staying++
		case !m.Stopping:
			spares++
		}
	}
	if leaving == 0 {
		return true
	}
	return spares == 0 && voters <= want && staying > voters/2
}

func filter(members []Member, keep func(Member) bool) []Member {
	return slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !keep(m) })
}
