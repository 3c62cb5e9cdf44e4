package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The cluster's date is cluster time plus the calendar offset. It never follows
// the wall clocks by itself, so each node compares the two and warns.
const (
	maxDrift   = 5 * time.Second // tolerated between the date and the voters' clocks
	wallMaxAge = 5 * checkEvery  // of a peer's wall clock reading
	warnAfter  = 3               // consecutive polls, since one answer may be delayed
	warnEvery  = time.Hour
)

// median returns the median of values. For an even count any point between the two
// middle values qualifies, and the one closest to near is chosen: one of two clocks
// does not outvote the other.
func median(values []int64, near int64) int64 {
	slices.Sort(values)
	return min(max(near, values[(len(values)-1)/2]), values[len(values)/2])
}

// votersWall returns the median of the voters' wall clocks. It needs recent
// readings from a quorum.
func (n *Node) votersWall(near int64) (wall int64, ok bool) {
	var walls []int64
	voters, boot := 0, n.clock.Boot()
	for _, s := range n.configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == n.serverID() {
			walls = append(walls, n.clock.Wall())
		} else if p, ok := n.polledMember(s.ID); ok && boot-p.heard < int64(wallMaxAge) {
			walls = append(walls, p.status.Wall+boot-p.heard)
		}
	}
	if len(walls) <= voters/2 {
		return 0, false
	}
	return median(walls, near), true
}

// firstTime asks the voters for the time at which a new cluster starts.
func (n *Node) firstTime() (wall int64, ok bool) {
	var asked sync.WaitGroup
	for _, m := range n.roster() {
		if m.Role == "voter" && m.RaftID != n.raftID {
			asked.Go(func() { n.askPeer(m) })
		}
	}
	asked.Wait()
	return n.votersWall(n.clock.Wall())
}

// drift returns how far the date, under a calendar offset, is ahead of the voters'
// median wall clock, if this node knows both.
func (n *Node) drift(offset int64) (drift time.Duration, known bool) {
	if now, ok := n.Touch(); ok {
		if wall, ok := n.votersWall(now + offset); ok {
			return time.Duration(now + offset - wall), true
		}
	}
	return 0, false
}

// otherZoneData returns the members whose time zone data differs from this node's,
// including those too old to report it, which use their host's.
func (n *Node) otherZoneData() (ids []string) {
	for _, s := range n.configuration().Servers {
		if p, ok := n.polledMember(s.ID); ok && p.status.ZoneData != n.cfg.ZoneData {
			ids = append(ids, name(s))
		}
	}
	return ids
}

// reminder limits the rate of a warning about a lasting condition.
type reminder struct {
	polls int   // consecutive polls that saw the condition
	next  int64 // boot clock of the earliest next warning
}

func (r *reminder) due(condition bool, boot int64) bool {
	if r.polls++; !condition {
		r.polls = 0
	}
	if r.polls < warnAfter || boot < r.next {
		return false
	}
	r.next = boot + int64(warnEvery)
	return true
}

type calendarReminders struct{ drift, zones reminder }

// checkCalendar warns if calendar windows may turn over at the wrong moment.
func (n *Node) checkCalendar(r *calendarReminders) {
	boot := n.clock.Boot()
	if drift, _ := n.drift(n.fsm.State().Offset); r.drift.due(drift.Abs() > maxDrift, boot) {
		n.log.Warn("cluster date differs from the voters' wall clocks; if the clocks are right, run the command",
			"drift", drift.Round(time.Second), "command", "limitd cluster calendar --sync --addr "+n.cfg.self().Resp)
	}
	if others := n.otherZoneData(); r.zones.due(len(others) > 0, boot) {
		n.log.Warn("members use different time zone data; run the same limitd version on all of them",
			"zone_data", n.cfg.ZoneData, "differing", others)
	}
}
