package check

import (
	"slices"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
	"limitd/trace"
)

// countedFigures start at 0, so that the verdict and the gates have them even if nothing is counted.
var countedFigures = []string{
	"ok", "fail", "info", "admitted", "denied", "allowed_percent", "denied_percent",
	"refunds", "resets", "lists", "of_limits", "of_several", "with_id", "of_calendars",
	"answered_alone", "denied_alone", "lost", "void", "starts", "restored", "installed",
}

// figures counts what the run did. The package comment explains each figure.
func (e *evidence) figures() map[string]int64 {
	f := map[string]int64{
		"operations":     int64(len(e.ops)),
		"rounds":         int64(len(e.rounds)),
		"entries":        int64(len(e.lineage)),
		"early":          int64(len(e.early)),
		"leader_changes": int64(max(0, len(e.clocks.terms)-1)),
		"turned_over":    e.calendarRollovers(),
	}
	for _, name := range countedFigures {
		f[name] = 0
	}
	e.countOps(f)
	for _, n := range e.nodes {
		countRows(f, n.rows)
	}
	for _, d := range e.early {
		f["lost"] += oneIf(d.lost && d.writes())
	}
	if proxy := e.run.Proxy; proxy != nil {
		f["resends"] = proxy.Resends
		f["late_copies"] = proxy.Late
		f["recalled"] = 0
		for _, rd := range e.rounds {
			f["recalled"] += int64(len(rd.row.Recalled))
		}
	}
	if e.run.Recovery {
		f["contested"] = e.contestedFaults()
	}
	return f
}

func (e *evidence) countOps(f map[string]int64) {
	keys := map[key]bool{}
	for _, o := range e.ops {
		f[string(o.outcome)]++
		for _, k := range o.keys {
			keys[k] = true
		}
		if o.outcome == history.OK {
			countReply(f, o)
		}
	}
	f["keys"] = int64(len(keys))
	if total := f["admitted"] + f["denied"]; total > 0 {
		f["allowed_percent"] = 100 * f["admitted"] / total
		f["denied_percent"] = 100 * f["denied"] / total
	}
}

func countReply(f map[string]int64, o *op) {
	f["lists"] += oneIf(o.verb == verbList)
	f["resets"] += oneIf(o.verb == verbReset || o.isFlush())
	if !o.hasLimitReply() {
		return
	}
	f["of_limits"] += oneIf(o.usesExpressions())
	f["of_several"] += oneIf(o.verb == verbTakeAll)
	f["with_id"] += oneIf(o.token != "")
	f["of_calendars"] += oneIf(slices.ContainsFunc(o.parts, usesCalendar))
	switch {
	case o.admitted():
		f["admitted"]++
	case o.isRefund():
		f["refunds"]++
	case !o.allowed():
		f["denied"]++
	}
}

func countRows(f map[string]int64, rows []row) {
	for i := range rows {
		switch r := &rows[i]; r.Kind {
		case trace.Start:
			f["starts"]++
		case trace.Restored:
			f["restored"]++
			// A snapshot right after a start is taken for the node's own, and any other for a leader's.
			f["installed"] += oneIf(i > 0 && rows[i-1].Kind != trace.Start)
		case trace.Applied:
			f["void"] += oneIf(r.Outcome == "void")
		case trace.Local:
			for _, c := range r.Calls {
				f["answered_alone"]++
				f["denied_alone"] += oneIf(namesLimits(&c) && !c.Allowed)
			}
		}
	}
}

func usesCalendar(p part) bool { return p.record.Kind.Calendar != model.Calendar{} }

// calendarRollovers counts the calendar windows that ended between two charges of their record.
func (e *evidence) calendarRollovers() (n int64) {
	windowEnd := map[model.Record]int64{} // at the record's last charge
	for _, d := range e.agreed() {
		if !d.charges() || !d.tookEffect() {
			continue
		}
		for _, p := range d.parts {
			if !usesCalendar(p) {
				continue
			}
			_, end := p.limit.Window(d.row.At)
			previous := windowEnd[p.record]
			if previous != 0 && previous != end {
				n++
			}
			windowEnd[p.record] = end
		}
	}
	return n
}
