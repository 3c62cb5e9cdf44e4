package engine

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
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
	Events    int64    `json:"events"`  // that lose their key and note
	Budgets   []string `json:"budgets"` // that are included
	Warning   string   `json:"warning"` // that a name is not in the document, and so may be a slip
}

// Add adds the counts of a later step, and takes its cursor.
func (p *Purged) Add(next Purged) {
	p.Cursor, p.Removed, p.Budgets, p.Warning = next.Cursor, next.Removed, next.Budgets, next.Warning
	p.Counters, p.Totals, p.Grants, p.Overrides = p.Counters+next.Counters, p.Totals+next.Totals, p.Grants+next.Grants, p.Overrides+next.Overrides
	p.Events += next.Events
	p.Credits += min(next.Credits, ledger.MaxTotal-p.Credits)
}

// announced, in a cursor, says that the purge has had its event.
const announced = 8 * phase

func (r *Round) purge(c *Call, args [][]byte) (Reply, error) {
	name, rule, day, note := string(args[0]), string(args[1]), string(args[2]), string(args[5])
	attrs, err := attrsOf(args[6:])
	if err = cmp.Or(err, checkDay("time to purge before", day), CheckNote(note)); err != nil {
		return Reply{}, err
	}
	cursor, err := strconv.ParseUint(string(args[3]), 10, 64)
	if err != nil || cursor == announced || cursor&^announced >= ledger.PurgeCursors+eventSlots {
		return Reply{}, errors.New("the cursor is not from this purge")
	}
	selection, err := r.usableDocument(c).Select(name, rule, attrs)
	if err != nil || c.Status != OK {
		return Reply{}, err
	}
	q := ledger.Purge{Selects: selection.Selects, Remove: string(args[4]) == "1"}
	if day != "" {
		start, _ := time.Parse(time.DateOnly, day)
		q.Before = max(1, min(ledger.Nanoseconds(start), r.tx.Date()))
	}
	writes := r.tx.Writes()
	p, err := r.purgeStep(c, q, selection, cursor&^announced)
	if err != nil {
		return Reply{}, err
	}
	if r.tx.Writes() != writes && cursor&announced == 0 {
		cursor |= announced
		e := Event{Type: EventPurge, Policy: name, Rule: rule, Note: note, Detail: "counters, totals, credits and overrides"}
		if budget, ok := strings.CutPrefix(name, policy.BudgetPrefix); ok {
			e.Policy, e.Rule = "", name
			if rules := r.document().Budgets[budget]; rules != nil {
				e.Policy, e.Rule = rules[0].Policy, rules[0].Name
			}
		}
		if day != "" {
			e.Key, e.Detail = selection.Caller, "totals before "+day
		} else if selection.Caller != "" {
			e.Detail += " of one caller"
		}
		r.emit(c, e)
	}
	if q.Remove && q.Before == 0 {
		r.countPurge(c)
	}
	if p.Cursor != 0 {
		p.Cursor |= cursor & announced
	}
	return jsonReply(p), nil
}

// purgeStep continues with the ledger, and then, from the cursor ledger.PurgeCursors on, with the events.
func (r *Round) purgeStep(c *Call, q ledger.Purge, selection *policy.Selection, cursor uint64) (Purged, error) {
	p := Purged{Removed: q.Remove, Budgets: selection.Budgets, Warning: selection.Unknown}
	if cursor < ledger.PurgeCursors {
		counts, next, err := r.ledger.PurgeStep(q, cursor)
		p.Cursor = next
		p.Counters, p.Totals, p.Grants, p.Credits, p.Overrides = counts.Counters, counts.Totals, counts.Grants, counts.Credits, counts.Overrides
		if err != nil || next != 0 || q.Before != 0 {
			return p, err
		}
		cursor = ledger.PurgeCursors
	}
	var slot uint64
	p.Events, slot = r.eraseEvents(c, selection, cursor-ledger.PurgeCursors, q.Remove)
	if slot != 0 {
		p.Cursor = ledger.PurgeCursors + slot
	}
	return p, nil
}
