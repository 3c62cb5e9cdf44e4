package check

import (
	"slices"

	"limitd/jepsen/history"
)

// A follower resends a call whose reply it has lost. A copy that changes nothing leaves no record, so
// the same call can be decided in several rounds. The first copy of a read can even be decided after
// its client has had the answer of the second.

// markSurplus marks the decisions that change nothing and follow the one that their client was told.
// The model still judges them, but they need not lie within their operation's time.
func (e *evidence) markSurplus() {
	for tag, all := range e.byDecided {
		o := e.byTag[tag]
		if o == nil || o.typ != history.OK || len(all) == 1 && !o.lost {
			continue
		}
		told := slices.IndexFunc(all, (*decision).changes)
		if told < 0 && !o.lost {
			told = slices.IndexFunc(all, func(d *decision) bool { return d.told(o) })
		}
		if told < 0 && !o.lost {
			continue // the witness reports it
		}
		for _, d := range all[told+1:] {
			d.surplus = d.round != nil && !d.changes()
		}
	}
}

// answerable returns the decisions whose answer an operation may have. If a copy took effect, that is
// the only one, apart from repeats under its ID.
func (e *evidence) answerable(o *op) []*decision {
	all := e.byDecided[o.invoke.Tag]
	if !slices.ContainsFunc(all, (*decision).changes) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(d *decision) bool { return !d.changes() && !d.call.Repeated })
}

// numbered reports whether the cluster had numbered batches throughout the run.
func (e *evidence) numbered() bool { return e.run.Proxy != nil && !e.run.Proxy.Relayed }
