package check

import (
	"slices"
	"sort"

	"limitd/jepsen/history"
)

// This file tells the checkers what the harness had done to the cluster at a given harness time.

// healthDelay is how much later than a change its line in health.jsonl may be dated.
const healthDelay = 250 * millisecond

// healthyMajority returns the nodes of the healthy majority, sorted, or nil if there is none. A
// member whose vote is being changed enlarges the quorum, but does not help to form it.
func healthyMajority(h history.Health) []string {
	voters := 0
	var working []string
	for name, n := range h.Nodes {
		if n.Voter || n.Doubt {
			voters++
		}
		if n.Voter && n.Up && n.Disk {
			working = append(working, name)
		}
	}
	slices.Sort(working)
	for _, a := range working {
		group := neighbourhood(h, a, working)
		if len(group) <= voters/2 {
			continue
		}
		for _, b := range group {
			if !slices.Equal(neighbourhood(h, b, working), group) {
				return nil // a link within the group is missing or one leads out, as in a ring or a bridge
			}
		}
		return group
	}
	return nil
}

// neighbourhood returns those of the nodes that are a itself or are linked to it in both directions.
func neighbourhood(h history.Health, a string, nodes []string) (group []string) {
	for _, b := range nodes {
		linked := slices.Contains(h.Nodes[a].Peers, b) && slices.Contains(h.Nodes[b].Peers, a)
		if b == a || linked {
			group = append(group, b)
		}
	}
	return group
}

// healthAround returns the lines of health.jsonl that were in force during [from, to], widened by
// healthDelay at both ends. It returns none if the file begins after that interval does.
func (e *evidence) healthAround(from, to int64) []history.Health {
	first := sort.Search(len(e.health), func(i int) bool { return e.health[i].Time > from-healthDelay }) - 1
	if first < 0 {
		return nil
	}
	end := first + 1
	for end < len(e.health) && e.health[end].Time <= to+healthDelay {
		end++
	}
	return e.health[first:end]
}

// reachable reports whether a node certainly ran, and clients could reach it, throughout [from, to].
func (e *evidence) reachable(node string, from, to int64) bool {
	lines := e.healthAround(from, to)
	for _, h := range lines {
		n := h.Nodes[node]
		if !n.Up || !n.Client {
			return false
		}
	}
	return len(lines) > 0
}

// diskChanged reports whether a fault of a node's disk may have begun or ended during [from, to].
func (e *evidence) diskChanged(node string, from, to int64) bool {
	lines := e.healthAround(from, to)
	for i := 1; i < len(lines); i++ {
		if lines[i].Nodes[node].Disk != lines[0].Nodes[node].Disk {
			return true
		}
	}
	return false
}

// A failure this long before or after an early answer can cause its loss.
const (
	failureBefore = 3 * second
	failureAfter  = 1 * second
)

// failureNear reports whether a leader may have failed close enough to [from, to] to lose an early
// answer given in that time.
func (e *evidence) failureNear(from, to int64) bool {
	from -= failureBefore
	to += failureAfter
	return e.faultDuring(from, to) || e.majorityLostDuring(from, to)
}

// faultDuring reports whether a fault was active at some time in [from, to]. Orderly faults, which
// are transfers and restarts by SIGTERM, do not count.
func (e *evidence) faultDuring(from, to int64) bool {
	active := 0 // at from
	for _, event := range e.faults {
		if event.Orderly || event.Time > to {
			continue
		}
		switch {
		case event.Time >= from:
			return true
		case event.Phase == "start":
			active++
		default:
			active--
		}
	}
	return active > 0
}

// majorityLostDuring reports whether there was no healthy majority at some time in [from, to]. A
// planned stop of the whole cluster does not count, because it must lose nothing.
func (e *evidence) majorityLostDuring(from, to int64) bool {
	for i, h := range e.health {
		endedBefore := i+1 < len(e.health) && e.health[i+1].Time < from
		if endedBefore || h.Time > to {
			continue
		}
		if healthyMajority(h) == nil && !e.inPlannedStop(h.Time) {
			return true
		}
	}
	return false
}

// restartGrace is how long after the end of a planned stop health.jsonl may still show it.
const restartGrace = 1 * second

// inPlannedStop reports whether the whole cluster had been stopped on purpose at a time.
func (e *evidence) inPlannedStop(at int64) bool {
	stopped := false
	for _, event := range e.faults {
		if event.F != history.StopAll && event.F != history.NewAddresses {
			continue
		}
		switch {
		case event.Phase == "start" && event.Time <= at:
			stopped = true
		case event.Phase != "start" && event.Time+restartGrace <= at:
			stopped = false
		}
	}
	return stopped
}
