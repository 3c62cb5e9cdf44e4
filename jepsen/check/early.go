package check

import (
	"reflect"
	"slices"

	"limitd/jepsen/history"
	"limitd/trace"
)

// joinEarly lists the early answers, and marks those that are lost and their operations.
func (e *evidence) joinEarly() {
	byTag := map[uint64][]*decision{}
	for _, x := range e.rounds {
		for _, r := range x.early {
			for i := range r.Calls {
				c := &r.Calls[i]
				d := &decision{call: c, row: r.at(c), round: x, seq: i, op: e.byTag[c.Tag], lost: !x.keeps(c)}
				d.made = d.row.At
				d.readParts()
				e.early = append(e.early, d)
				byTag[c.Tag] = append(byTag[c.Tag], d)
			}
		}
	}
	for _, d := range e.early {
		o := d.op
		if o == nil || o.typ != history.OK {
			continue
		}
		waited := slices.ContainsFunc(e.byDecided[d.call.Tag], func(x *decision) bool { return !x.call.Early })
		d.only = len(byTag[d.call.Tag]) == 1 && !waited
		// The resend of a lost write can get the same answer, and it waits for its commit.
		resent := slices.ContainsFunc(e.byDecided[d.call.Tag], func(x *decision) bool { return x.changes() && x.told(o) })
		if d.lost && o.invoke.Async && d.told(o) && !resent {
			o.lost = true
		}
	}
}

// agreed reports whether the round's decisions are part of the final history.
func (r *round) agreed() bool { return r.entry != nil || r.none() }

// keeps reports whether the round is agreed and has an early call as it was answered.
func (r *round) keeps(c *trace.Call) bool {
	return r.agreed() && slices.ContainsFunc(r.row.Calls, func(x trace.Call) bool {
		x.At, x.Early = c.At, c.Early // the rows have different times; the witness checks the reply's
		return reflect.DeepEqual(&x, c)
	})
}

// told reports whether o's reply is that of a lost decision, as far as the trace shows without
// a replay: it has neither the records of a list nor the time of a repeated answer.
func (d *decision) told(o *op) bool {
	if o.verb == list {
		return true
	}
	own := *d
	if i := map[verb]int{take: 6, takeAll: 3}[o.verb]; d.call.Repeated && i < len(o.reply) {
		own.made = o.reply[i] * 1e6
	}
	return slices.Equal(own.answer(o.verb), o.reply)
}

// writes reports whether a decision was carried out and changed state.
func (d *decision) writes() bool { return d.call.Status == "ok" && d.changes() }

// lostWrites are the early answers that changed state and were lost.
func (e *evidence) lostWrites() (all []*decision) {
	for _, d := range e.early {
		if d.lost && d.writes() {
			all = append(all, d)
		}
	}
	return all
}

// eachEarly calls visit for each early answer, with the earlier early writes of its process whose
// fate the leader did not yet know when it wrote the answer's row.
func (e *evidence) eachEarly(visit func(d *decision, pending []*decision)) {
	writes := map[*round][]*decision{}
	for _, d := range e.early {
		pending := writes[d.round]
		if below := d.round.below; below != nil && (below.ended == 0 || below.ended > d.row.Boot) {
			pending = slices.Concat(writes[below], pending)
		}
		visit(d, pending)
		if d.writes() {
			writes[d.round] = append(writes[d.round], d)
		}
	}
}

// committedBy returns a lower bound of when each entry was first applied, in the harness's time.
func (e *evidence) committedBy() map[string]int64 {
	first := map[string]int64{} // by chain
	for _, n := range e.nodes {
		for i := range n.rows {
			x := &n.rows[i]
			at, known := e.clock.harness(x)
			if old, seen := first[x.Chain]; known && x.Kind == trace.Applied && (!seen || at.lo < old) {
				first[x.Chain] = at.lo
			}
		}
	}
	return first
}

// How long before and after an early answer a fault can cause its loss.
const (
	faultBefore = 3e9
	faultAfter  = 1e9
)

// failureNear reports whether a leader may have failed around an interval of the harness's time:
// there was a fault other than a transfer or a restart by SIGTERM, or no healthy majority
// for another reason.
func (e *evidence) failureNear(from, to int64) bool {
	from, to = from-faultBefore, to+faultAfter
	active := 0
	for _, x := range e.faults {
		switch {
		case x.Orderly || x.Time > to:
		case x.Time >= from:
			return true
		case x.Phase == "start":
			active++
		default:
			active--
		}
	}
	for i, h := range e.health {
		over := i+1 < len(e.health) && e.health[i+1].Time < from
		if !over && h.Time <= to && majority(h) == nil && !e.allStopped(h.Time) {
			return true
		}
	}
	return active > 0
}

// allStopped reports whether the whole cluster had been stopped on purpose at a time of health.jsonl.
func (e *evidence) allStopped(at int64) bool {
	stopped := false
	for _, x := range e.faults {
		if x.F != history.StopAll && x.F != history.NewAddresses {
			continue
		}
		if x.Phase == "start" && x.Time <= at || x.Time+faultAfter <= at {
			stopped = x.Phase == "start"
		}
	}
	return stopped
}
