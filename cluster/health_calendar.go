package cluster

import (
	"time"

	"limitd/cluster/internal/replica"
)

// The cluster's date is cluster time plus the calendar offset. It never follows
// the wall clocks by itself, so each node compares the two and warns.
const (
	maxDrift  = 5 * time.Second // tolerated between the date and the voters' clocks
	warnAfter = 3               // consecutive polls, since one answer may be delayed
	warnEvery = time.Hour
)

// drift returns how far the date, under a calendar offset, is ahead of the voters'
// median wall clock, if this node knows both.
func (hl *health) drift(offset int64) (drift time.Duration, known bool) {
	if now, ok := hl.lease.Touch(); ok {
		if wall, ok := hl.clocks.PolledWall(now + offset); ok {
			return time.Duration(now + offset - wall), true
		}
	}
	return 0, false
}

// otherZoneData returns the members whose time zone data differs from this node's,
// including those too old to report it, which use their host's.
func (hl *health) otherZoneData() (ids []string) {
	for _, s := range hl.replica.Configuration().Servers {
		if p, ok := hl.peers.PolledMember(s.ID); ok && p.Status.ZoneData != hl.Cfg.ZoneData {
			ids = append(ids, replica.NodeID(s))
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
func (hl *health) checkCalendar(r *calendarReminders) {
	boot := hl.Clock.Boot()
	if drift, _ := hl.drift(hl.replica.FSM.State().Offset); r.drift.due(drift.Abs() > maxDrift, boot) {
		hl.Log.Warn("cluster date differs from the voters' wall clocks; if the clocks are right, run the command",
			"drift", drift.Round(time.Second), "command", "limitd cluster calendar --sync --addr "+hl.Self().Resp)
	}
	if others := hl.otherZoneData(); r.zones.due(len(others) > 0, boot) {
		hl.Log.Warn("members use different time zone data; run the same limitd version on all of them",
			"zone_data", hl.Cfg.ZoneData, "differing", others)
	}
}
