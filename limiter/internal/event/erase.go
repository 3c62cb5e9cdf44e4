package event

import (
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Slots is the number of slots of all rings.
const Slots = record.Classes * Kept

// erasedDetail replaces the detail of an event, which may name a grant or a hold.
const erasedDetail = "erased by a purge"

// Erasure is what a purge does to the feed. It erases its callers from the events in place, so
// that IDs and cursors stay valid.
type Erasure struct {
	Selection *policy.Selection
	Global    bool // it includes the bans under all policies
	Remove    bool // false: only count
}

// Erase is one step of an erasure, from a slot on. It returns the number of selected events, and
// the slot from which to continue, or 0 at the end.
//
// The matching events keep their ID, type, time and value, and lose their key, note and detail,
// even if a webhook has not sent them yet. That includes the events of bans under all policies, if
// you name a caller but no rule and have access to all policies. The purge's own event has your
// note but no key.
func (f Feed) Erase(q Erasure, slot uint64) (events int64, next uint64, _ error) {
	head, visited := f.head(), 0
	for ; slot < Slots; slot++ {
		class, n := int(slot/Kept), int64(slot%Kept)
		if n >= head.Rings[class].Written {
			continue
		}
		visited++
		if visited > ledger.PurgeRecords {
			return events, slot, nil
		}
		f.tx.Listed++
		e := f.at(class, n)
		if string(e.Policy) == policy.AllPolicies && !q.Global {
			continue
		}
		if !q.Selection.SelectsPrinted(string(e.Policy), string(e.Rule), string(e.Key)) {
			continue
		}
		events++
		if !q.Remove {
			continue
		}
		e.Key = nil
		e.Note = nil
		e.Detail = []byte(erasedDetail)
		if err := f.put(f.slot(class, n), record.EventSubkey, e.Append(nil)); err != nil {
			return 0, 0, err
		}
	}
	return events, 0, nil
}

// Purges changes with every step of a purge of callers.
func (f Feed) Purges() uint64 {
	n, _ := state.Load(f.tx, f.headKey(), record.PurgesSubkey, record.DecodePurges)
	return uint64(n)
}

// CountPurge changes Purges. That tells each node to look through the keys that it keeps outside the table.
func (f Feed) CountPurge() error {
	if f.tx.Turn.Version < fsm.VersionBill {
		return nil
	}
	return f.put(f.headKey(), record.PurgesSubkey, record.Purges(f.Purges()+1).Append(nil))
}
