package ledger

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Purge selects records to remove. It runs in bounded steps.
//
// A purged charge cannot be refunded. A purge also forgets when the caller's periods ended. If
// their billing day has changed, the next period can overlap a purged one, or be short. It remembers
// only how far the removed totals reached, so that no adjustment creates them again.
type Purge struct {
	Selects  func(key []byte) bool
	ByCaller bool  // Selects looks at attributes, not only at the scope
	Before   int64 // a date; if it is not 0, only the totals that had ended by then are selected
	Remove   bool  // false: only count
}

// Purged counts what a step has selected.
type Purged struct {
	Counters  int64 // keys that have any
	Totals    int64
	Grants    int64
	Credits   int64 // unspent, in those grants
	Overrides int64
}

// purgedSpaces are scanned in this order.
var purgedSpaces = [...]uint8{record.TotalSpace, record.PolicySpace, record.CreditSpace, record.OverrideSpace}

const (
	// Phase is added to a cursor for each namespace that a purge or a listing has finished.
	Phase = 1 << 40
	// PurgeCursors is above every cursor of a purge.
	PurgeCursors = uint64(len(purgedSpaces)) * Phase

	purgeScans = 16 // of the table in one step, each for about 256 keys or 4,096 slots
	// PurgeRecords is about the most records that one step selects.
	PurgeRecords = 2048
)

// purger is a step of a purge.
type purger struct {
	*Ledger
	Purge
	counts  Purged
	visited int // records of the selected keys
}

// PurgeStep does a part of a purge, and returns the next cursor, which is 0 at the end.
func (l *Ledger) PurgeStep(q Purge, cursor uint64) (_ Purged, next uint64, _ error) {
	p := purger{Ledger: l, Purge: q}
	spaces := purgedSpaces[:]
	if q.Before != 0 {
		spaces = spaces[:1]
	}
	for scans := 0; cursor/Phase < uint64(len(spaces)); scans++ {
		if scans == purgeScans || p.visited >= PurgeRecords {
			return p.counts, cursor, nil
		}
		ns, from := spaces[cursor/Phase], cursor%Phase
		var keys [][]byte
		var to uint64
		if l.tx.Table.Len(ns) > 0 {
			keys, to = l.tx.Table.Scan(ns, from, 256, l.tx.Now)
			l.tx.Listed += 64
		}
		reached, err := p.visitPage(ns, keys, from, cmp.Or(to, Phase))
		if err != nil {
			return Purged{}, 0, err
		}
		cursor += reached - from
	}
	return p.counts, 0, nil
}

// visitPage visits the keys whose place is from one cursor up to another, and returns where it has stopped.
func (p *purger) visitPage(ns uint8, keys [][]byte, from, to uint64) (uint64, error) {
	table := p.tx.Table
	for _, key := range p.tx.Written(ns) { // the scan does not see what this transaction has added
		if place := table.Cursor(ns, key); from <= place && place < to && p.Selects(key) {
			keys = append(keys, bytes.Clone(key))
		}
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return !p.Selects(key) })
	slices.SortFunc(keys, func(a, b []byte) int {
		return cmp.Or(cmp.Compare(table.Cursor(ns, a), table.Cursor(ns, b)), bytes.Compare(a, b))
	})
	last := from
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		place := table.Cursor(ns, key)
		if p.visited >= PurgeRecords && place > last {
			return place, nil
		}
		if err := p.visit(p.tx.Key(ns, key)); err != nil {
			return 0, err
		}
		last = place
	}
	return to, nil
}

// visit counts the selected records of a key, and removes them if it is to.
func (p *purger) visit(k txn.Key) error {
	var subkeys [][]byte
	switch k.NS {
	case record.TotalSpace:
		subkeys = p.selectTotals(k)
	case record.PolicySpace:
		subkeys = p.selectCounters(k)
	case record.CreditSpace:
		subkeys = p.selectEach(k, func(_ []byte, v txn.Value) bool {
			g, _ := record.DecodeGrant(v.Head) // a purge also removes what cannot be read
			p.counts.Grants++
			p.counts.Credits += min(usable(&g, p.tx.Now), MaxTotal-p.counts.Credits)
			return true
		})
	case record.OverrideSpace:
		subkeys = p.selectEach(k, func([]byte, txn.Value) bool { return true })
		p.counts.Overrides += int64(len(subkeys))
	}
	if !p.Remove {
		return nil
	}
	if k.NS == record.TotalSpace {
		if err := p.rememberTotals(k, subkeys); err != nil {
			return err
		}
	}
	for _, subkey := range subkeys {
		if err := p.tx.Remove(k, subkey); err != nil {
			return err
		}
		if k.NS != record.CreditSpace {
			continue
		}
		if err := p.retireID(k.Name, record.IDOfGrant(subkey)); err != nil {
			return err
		}
	}
	return nil
}

// rememberTotals notes the end of the last total among the records that are about to be removed.
func (p *purger) rememberTotals(k txn.Key, subkeys [][]byte) error {
	until := int64(math.MinInt64)
	for _, subkey := range subkeys {
		period, isPeriod := record.DecodePeriod(subkey)
		if !isPeriod {
			continue
		}
		if period.Kind == record.OfLastPeriod && period.End > p.tx.Date() { // its total cannot have expired
			continue
		}
		value, _, _ := p.tx.Get(k, subkey)
		if t, _ := record.DecodeTotal(value); !t.MarksOnly {
			until = max(until, period.End)
		}
	}
	scope := policy.ScopeOf(k.Name)
	if p.ByCaller {
		return p.notePurged(record.PurgedCallerKey(scope, k.Name), until)
	}
	return p.notePurged(record.PurgedScopeKey(scope), until)
}

func (p *purger) selectEach(k txn.Key, selects func(subkey []byte, v txn.Value) bool) (subkeys [][]byte) {
	p.tx.Range(k, func(subkey []byte, v txn.Value) {
		p.visited++
		if selects(subkey, v) {
			subkeys = append(subkeys, bytes.Clone(subkey))
		}
	})
	return subkeys
}

func (p *purger) selectTotals(k txn.Key) [][]byte {
	var serving [][]byte // with Before: the profile and the last periods, which go only with all that needs them
	later := false
	subkeys := p.selectEach(k, func(subkey []byte, v txn.Value) bool {
		period, isPeriod := record.DecodePeriod(subkey)
		if p.Before != 0 && isPeriod && period.End > p.Before {
			later = true
			return false
		}
		if isPeriod && period.Kind == record.OfTotal {
			if t, _ := record.DecodeTotal(v.Head); !t.MarksOnly {
				p.counts.Totals++
			}
			return true
		}
		if p.Before != 0 {
			serving = append(serving, bytes.Clone(subkey))
			return false
		}
		return true
	})
	if serving != nil && !later && p.isIdle(k.Name) {
		subkeys = append(subkeys, serving...)
	}
	return p.keepProfileOfHold(k.Name, subkeys, record.LastingProfileSubkey)
}

// isIdle reports whether a key has neither counters nor grants.
func (p *purger) isIdle(key []byte) bool {
	return p.tx.Records(p.tx.Key(record.PolicySpace, key))+p.tx.Records(p.tx.Key(record.CreditSpace, key)) == 0
}

// selectCounters leaves the held units, whose work is still running.
func (p *purger) selectCounters(k txn.Key) [][]byte {
	subkeys := p.selectEach(k, func(subkey []byte, _ txn.Value) bool { return subkey[0] != algo.HeldKind })
	if slices.ContainsFunc(subkeys, func(subkey []byte) bool { return subkey[0] != record.ProfileSubkey[0] }) {
		p.counts.Counters++
	}
	return p.keepProfileOfHold(k.Name, subkeys, record.ProfileSubkey)
}

// keepProfileOfHold spares the profile of a key with a live hold, whose commit is listed and adjusted by it.
func (p *purger) keepProfileOfHold(key []byte, subkeys [][]byte, profile []byte) [][]byte {
	held := false
	p.tx.Range(p.tx.Key(record.PolicySpace, key), func(subkey []byte, _ txn.Value) { held = held || subkey[0] == algo.HeldKind })
	if !held {
		return subkeys
	}
	return slices.DeleteFunc(subkeys, func(subkey []byte) bool { return bytes.Equal(subkey, profile) })
}

// retireID treats the ID of a purged grant like that of a revoked one, so that it expires.
func (p *purger) retireID(key []byte, id string) error {
	k := p.grantIDKey(key, id)
	used, expiry := state.Load(p.tx, k, record.GrantIDSubkey, record.DecodeUsedID)
	if expiry == 0 {
		return nil
	}
	used.Revoked = true
	return p.tx.StoreUnbounded(k, record.GrantIDSubkey, used.Append(nil), p.tx.Now+usedIDTTL)
}
