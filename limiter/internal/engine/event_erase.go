package engine

import (
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// A purge erases its callers from the events in place, so that IDs and cursors stay valid.

// erasedDetail replaces the detail of an event, which may name a grant or a hold.
const erasedDetail = "erased by a purge"

// eventSlots is the number of slots of all rings.
const eventSlots = record.Classes * KeptEvents

// eraseEvents counts the selected events in some slots from one on, and erases them if it is to.
// It returns the slot from which to continue, or 0 at the end.
func (r *Round) eraseEvents(c *Call, selection *policy.Selection, slot uint64, erase bool) (events int64, next uint64) {
	f, visited := r.feed(), 0
	mayEraseGlobal := c.Body.user().MayUsePolicy(policy.AllPolicies)
	for ; slot < eventSlots; slot++ {
		class, n := int(slot/KeptEvents), int64(slot%KeptEvents)
		if n >= f.Rings[class].Written {
			continue
		}
		if visited++; visited > ledger.PurgeRecords {
			return events, slot
		}
		r.tx.Listed++
		e := r.eventAt(class, n)
		if string(e.Policy) == policy.AllPolicies && !mayEraseGlobal {
			continue
		}
		if !selection.SelectsPrinted(string(e.Policy), string(e.Rule), string(e.Key)) {
			continue
		}
		events++
		if erase {
			e.Key, e.Note, e.Detail = nil, nil, []byte(erasedDetail)
			r.put(c, r.eventKey(class, n), record.EventSubkey, e.Append(nil), forever)
		}
	}
	return events, 0
}

func (r *Round) purges() record.Purges {
	n, _ := state.Load(&r.tx, r.tx.Key(record.EventSpace, nil), record.PurgesSubkey, record.DecodePurges)
	return n
}

// countPurge tells the nodes to look through the keys that they keep outside the table.
func (r *Round) countPurge(c *Call) {
	if r.tx.Turn.Version >= fsm.VersionBill {
		r.put(c, r.tx.Key(record.EventSpace, nil), record.PurgesSubkey, (r.purges() + 1).Append(nil), forever)
	}
}

// Purges changes whenever this node has applied a step of a purge of callers.
func (e *Engine) Purges() uint64 { return uint64(e.reader(0).purges()) }

// Counts reports whether this node's state has a record under the key of a rule.
func (e *Engine) Counts(key []byte, now int64) bool {
	r := e.reader(now)
	return r.tx.Records(r.tx.Key(record.PolicySpace, key)) > 0
}
