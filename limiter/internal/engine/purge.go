package engine

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// CommandPurge is one step of a purge. It takes a policy or @budget, a rule or "", a day or "", a
// cursor, 1 to remove or 0 to count, a note and attributes. It replies with a [Purged], as JSON.
const CommandPurge = "policy.purge"

// Purged counts what a purge has removed, or would remove.
type Purged struct {
	Cursor    uint64   `json:"cursor"`   // from which to continue; 0 at the end
	Removed   bool     `json:"removed"`  // false: it has only counted
	Counters  int64    `json:"counters"` // keys that have any
	Totals    int64    `json:"totals"`
	Grants    int64    `json:"grants"`
	Credits   int64    `json:"credits"` // unspent, in those grants
	Overrides int64    `json:"overrides"`
	Budgets   []string `json:"budgets"` // that are included
	Warning   string   `json:"warning"` // that a name is not in the document, and so may be a slip
}

// Add adds the counts of a later step, and takes its cursor.
func (p *Purged) Add(next Purged) {
	p.Cursor, p.Removed, p.Budgets, p.Warning = next.Cursor, next.Removed, next.Budgets, next.Warning
	p.Counters, p.Totals, p.Grants, p.Overrides = p.Counters+next.Counters, p.Totals+next.Totals, p.Grants+next.Grants, p.Overrides+next.Overrides
	p.Credits += min(next.Credits, maxTotal-p.Credits)
}

// purgedSpaces are scanned in this order. A cursor has phase added for each that is finished.
var purgedSpaces = [...]uint8{record.TotalSpace, record.PolicySpace, record.CreditSpace, record.OverrideSpace}

const (
	announced = 8 * phase // in a cursor: the purge has had its event

	purgeScans   = 16 // of the table in one step, each for about 256 keys or 4,096 slots
	purgeRecords = 2048
)

// purger is a step of a purge.
type purger struct {
	*Round
	Purged
	call      *Call
	selection *policy.Selection
	before    int64 // a date; if it is not 0, only the totals that had ended by then are selected
	visited   int   // records of the selected keys
}

func (r *Round) purge(c *Call, args [][]byte) (Reply, error) {
	name, rule, day, note := string(args[0]), string(args[1]), string(args[2]), string(args[5])
	attrs, err := attrsOf(args[6:])
	if err = cmp.Or(err, checkDay("time to purge before", day), CheckNote(note)); err != nil {
		return Reply{}, err
	}
	cursor, err := strconv.ParseUint(string(args[3]), 10, 64)
	if err != nil || cursor == announced || cursor&^announced >= uint64(len(purgedSpaces))*phase {
		return Reply{}, errors.New("the cursor is not from this purge")
	}
	p := purger{Round: r, call: c, Purged: Purged{Removed: string(args[4]) == "1"}}
	if day != "" {
		start, _ := time.Parse(time.DateOnly, day)
		p.before = max(1, min(nanoseconds(start), r.now+r.offset))
	}
	p.selection, err = r.usableDocument(c).Select(name, rule, attrs)
	if err != nil || c.Status != OK {
		return Reply{}, err
	}
	writes := r.tx.Writes()
	p.Budgets, p.Warning, p.Cursor = p.selection.Budgets, p.selection.Unknown, p.step(cursor&^announced)
	if r.tx.Writes() != writes && cursor&announced == 0 {
		cursor |= announced
		e := Event{Type: EventPurge, Policy: name, Rule: rule, Key: p.selection.Caller, Note: note, Detail: "counters, totals, credits and overrides"}
		if budget, ok := strings.CutPrefix(name, policy.BudgetPrefix); ok {
			e.Policy, e.Rule = "", name
			if rules := r.document().Budgets[budget]; rules != nil {
				e.Policy, e.Rule = rules[0].Policy, rules[0].Name
			}
		}
		if day != "" {
			e.Detail = "totals before " + day
		}
		r.emit(c, e)
	}
	if p.Cursor != 0 {
		p.Cursor |= cursor & announced
	}
	return jsonReply(p.Purged), nil
}

// step does a bounded part of the purge, and returns the next cursor.
func (p *purger) step(cursor uint64) uint64 {
	spaces := purgedSpaces[:]
	if p.before != 0 {
		spaces = spaces[:1]
	}
	for scans := 0; cursor/phase < uint64(len(spaces)); scans++ {
		if scans == purgeScans || p.visited >= purgeRecords {
			return cursor
		}
		ns, from := spaces[cursor/phase], cursor%phase
		var keys [][]byte
		var next uint64
		if p.tab.Len(ns) > 0 {
			keys, next = p.tab.Scan(ns, from, 256, p.now)
			p.listed += 64
		}
		cursor += p.visitPage(ns, keys, from, cmp.Or(next, phase)) - from
	}
	return 0
}

// visitPage visits the keys whose place is from one cursor up to another, and returns where it has stopped.
func (p *purger) visitPage(ns uint8, keys [][]byte, from, to uint64) uint64 {
	for _, key := range p.tx.Written(ns) { // the scan does not see what this round has added
		if place := p.tab.Cursor(ns, key); from <= place && place < to && p.selection.Selects(key) {
			keys = append(keys, bytes.Clone(key))
		}
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return !p.selection.Selects(key) })
	slices.SortFunc(keys, func(a, b []byte) int {
		return cmp.Or(cmp.Compare(p.tab.Cursor(ns, a), p.tab.Cursor(ns, b)), bytes.Compare(a, b))
	})
	last := from
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		place := p.tab.Cursor(ns, key)
		if p.visited >= purgeRecords && place > last {
			return place
		}
		p.visit(p.tx.Key(ns, key))
		last = place
	}
	return to
}

// visit counts the selected records of a key, and removes them if it is to.
func (p *purger) visit(k txn.Key) {
	var subkeys [][]byte
	var others [][]byte // with before: the profile and the last periods, which serve the totals
	counted, kept := false, false
	p.tx.Range(k, func(subkey []byte, v txn.Value) {
		p.visited++
		switch k.NS {
		case record.TotalSpace:
			period, isPeriod := record.DecodePeriod(subkey)
			isTotal := isPeriod && period.Kind == record.OfTotal
			if p.before != 0 && isPeriod && period.End > p.before {
				kept = true
				return
			}
			if p.before != 0 && !isTotal {
				others = append(others, bytes.Clone(subkey))
				return
			}
			if isTotal {
				t, _ := record.DecodeTotal(v.Head) // a purge also removes what cannot be read
				p.Totals += int64(oneIf(!t.MarksOnly))
			}
		case record.PolicySpace:
			if subkey[0] == algo.HeldKind { // the work is still running
				return
			}
			counted = counted || subkey[0] != record.ProfileSubkey[0]
		case record.CreditSpace:
			g, _ := record.DecodeGrant(v.Head)
			p.Grants, p.Credits = p.Grants+1, p.Credits+min(usable(&g, p.now), maxTotal-p.Credits)
		case record.OverrideSpace:
			p.Overrides++
		}
		subkeys = append(subkeys, bytes.Clone(subkey))
	})
	if others != nil && !kept && p.records(p.tx.Key(record.PolicySpace, k.Name))+p.records(p.tx.Key(record.CreditSpace, k.Name)) == 0 {
		subkeys = append(subkeys, others...)
	}
	p.Counters += int64(oneIf(counted))
	if (k.NS == record.PolicySpace || k.NS == record.TotalSpace) && p.held(k.Name) { // its commit is listed and adjusted by the profile
		subkeys = slices.DeleteFunc(subkeys, func(subkey []byte) bool { return bytes.Equal(subkey, profileSubkey(k)) })
	}
	for i := 0; i < len(subkeys) && p.Removed; i++ {
		p.remove(p.call, k, subkeys[i])
		if k.NS == record.CreditSpace {
			p.retireID(k.Name, record.IDOfGrant(subkeys[i]))
		}
	}
}

// held reports whether a key has a live hold.
func (p *purger) held(key []byte) (found bool) {
	p.tx.Range(p.tx.Key(record.PolicySpace, key), func(subkey []byte, _ txn.Value) { found = found || subkey[0] == algo.HeldKind })
	return found
}

// retireID treats the ID of a purged grant like that of a revoked one, so that it expires.
func (p *purger) retireID(key []byte, id string) {
	k := p.creditIDKey(key, id)
	if used, expiry := load(p.Round, &p.tx, k, record.GrantIDSubkey, record.DecodeUsedID); expiry != 0 {
		used.Revoked = true
		p.putUnbounded(p.call, k, record.GrantIDSubkey, used.Append(nil), p.now+usedIDTTL)
	}
}
