package admin

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/ledger"
)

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
	next.Counters += p.Counters
	next.Totals += p.Totals
	next.Grants += p.Grants
	next.Overrides += p.Overrides
	next.Events += p.Events
	next.Credits = p.Credits + min(next.Credits, ledger.MaxTotal-p.Credits)
	*p = next
}

// announced, in a cursor, says that the purge has had its event.
const announced = 8 * ledger.Phase

// Purge runs one step of a purge, and replies with a [Purged]. The bans under all policies are
// erased from the events only if user may use all policies.
//
//   - It runs in small steps, works when memory is full, and is safe to repeat. Send it again with
//     the reply's cursor until that is 0. The reply counts counters, totals, grants, credits,
//     overrides and events.
//   - The matching events stay, without their key, note and detail.
//   - For a removed policy, or an attribute whose type has changed, write values as listings
//     printed them, such as key=sha256:<hex>.
func (a *Admin) Purge(q *request.Purge, user *auth.User) (call.Reply, error) {
	selection, err := a.selectionOf(q)
	if err != nil {
		return call.Reply{}, err
	}
	writes := a.tx.Writes()
	p, err := a.purgeStep(q, event.Erasure{Selection: selection, Global: user.MayUsePolicy(policy.AllPolicies), Remove: q.Remove})
	if err != nil {
		return call.Reply{}, err
	}
	hadEvent := q.Cursor&announced != 0
	if !hadEvent && a.tx.Writes() != writes {
		hadEvent = true
		err = a.announce(a.purgeEvent(q, selection))
	}
	if err == nil && q.Remove && q.Before == "" {
		err = a.events.CountPurge()
	}
	if hadEvent && p.Cursor != 0 {
		p.Cursor |= announced
	}
	return call.JSONReply(p), err
}

// selectionOf validates a purge, and returns the keys that it covers.
func (a *Admin) selectionOf(q *request.Purge) (*policy.Selection, error) {
	attrs, err := q.Attrs.Parse()
	if err = cmp.Or(err, checkDay("time to purge before", q.Before), request.CheckNote(q.Note)); err != nil {
		return nil, err
	}
	if q.Cursor == announced || q.Cursor&^announced >= ledger.PurgeCursors+event.Slots {
		return nil, errors.New("the cursor is not from this purge")
	}
	doc, err := a.documents.Usable()
	if err != nil {
		return nil, err
	}
	return doc.Select(q.Policy, q.Rule, attrs)
}

// purgeStep continues with the ledger, and then, from the cursor ledger.PurgeCursors on, with the events.
func (a *Admin) purgeStep(q *request.Purge, erasure event.Erasure) (Purged, error) {
	selection, cursor := erasure.Selection, q.Cursor&^announced
	p := Purged{Removed: q.Remove, Budgets: selection.Budgets, Warning: selection.Unknown}
	if cursor < ledger.PurgeCursors {
		purge := ledger.Purge{Selects: selection.Selects, ByCaller: selection.Caller != "", Remove: q.Remove, Before: a.purgeBefore(q)}
		counts, next, err := a.ledger.PurgeStep(purge, cursor)
		p.Cursor = next
		p.Counters = counts.Counters
		p.Totals = counts.Totals
		p.Grants = counts.Grants
		p.Credits = counts.Credits
		p.Overrides = counts.Overrides
		if err != nil || next != 0 || q.Before != "" { // a purge of old totals leaves the events
			return p, err
		}
		cursor = ledger.PurgeCursors
	}
	events, slot, err := a.events.Erase(erasure, cursor-ledger.PurgeCursors)
	p.Events = events
	if slot != 0 {
		p.Cursor = ledger.PurgeCursors + slot
	}
	return p, err
}

// purgeBefore returns the date by which a total must have ended to be purged, or 0 to purge everything.
func (a *Admin) purgeBefore(q *request.Purge) int64 {
	if q.Before == "" {
		return 0
	}
	start, _ := time.Parse(time.DateOnly, q.Before)
	return max(1, min(ledger.Nanoseconds(start), a.tx.Date()))
}

func (a *Admin) purgeEvent(q *request.Purge, selection *policy.Selection) event.Event {
	e := event.Event{Type: event.Purge, Policy: q.Policy, Rule: q.Rule, Note: q.Note, Detail: "counters, totals, credits and overrides"}
	if budget, ok := strings.CutPrefix(q.Policy, policy.BudgetPrefix); ok {
		e.Policy, e.Rule = "", q.Policy
		if rules := a.documents.Current().Budgets[budget]; rules != nil {
			e.Policy, e.Rule = rules[0].Policy, rules[0].Name
		}
	}
	if q.Before != "" {
		e.Key = selection.Caller
		e.Detail = "totals before " + q.Before
	} else if selection.Caller != "" {
		e.Detail += " of one caller"
	}
	return e
}
