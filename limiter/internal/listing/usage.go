package listing

import (
	"bytes"
	"cmp"
	"slices"

	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// phase is added to a cursor for each namespace that a listing has finished. In a listing of totals,
// which has one namespace, it says that an earlier page has found some.
const phase = ledger.Phase

// currentSpaces are the namespaces in which a key of the present period can have records.
var currentSpaces = [...]uint8{record.PolicySpace, record.CreditSpace, record.TotalSpace}

// usagePage collects a page of usage.
type usagePage struct {
	*Lister
	q        *UsageQuery
	policy   *policy.Policy
	selected []*policy.Rule
	keeps    bool // one of those rules has keep
	found    bool // one of them has a total
	ended    dateRange
	rows     []Usage
}

// Usage returns a page of a policy's usage, and the next cursor. appliedAt is the cluster time of
// the last entry that the table has applied.
//
// In a row:
//
//   - limit comes from the caller's override or last tier. capacity excludes credits, and is -1 if
//     the caller has no limit with that period.
//   - state is ok, exhausted or blocked. blocked_until is the end of a block or a zero override,
//     not of a ban.
//   - OVER compares used and held units with the capacity plus credits.
//
// Rare rows of a listing:
//
//   - used includes credits_used. It shows the total instead of a counter where the rule is not
//     enforced, or the caller has no limit with the total's period.
//   - With bill = "month", a daily limit has no total, so its row shows the counter in every mode.
//     That row can lack credits that were spent under another limit, such as an override. The
//     monthly total has them all.
//   - A budget is listed under its first enforced rule, unless you name another.
func (ls *Lister) Usage(p *policy.Policy, q UsageQuery, appliedAt int64) (rows []Usage, next uint64, err error) {
	page := usagePage{Lister: ls, q: &q, policy: p, found: q.Cursor >= phase}
	page.selected, err = q.rulesOf(p)
	if err == nil && q.Ranged() {
		page.ended, err = q.completeRange(page.selected, appliedAt+ls.tx.Offset, ls.tx.Date())
	}
	if err != nil {
		return nil, 0, err
	}
	page.keeps = slices.ContainsFunc(page.selected, func(r *policy.Rule) bool { return r.Keep > 0 })
	switch count := cmp.Or(q.Count, state.PageKeys); {
	case q.Attrs != nil:
		err = page.ofCaller()
	case q.current():
		next = page.ofPresent(count)
	default:
		next = ls.tx.Scan(record.TotalSpace, q.Cursor%phase, count, page.visit)
		if next != 0 && page.found && !page.keeps {
			next += phase
		}
	}
	if !q.current() && next == 0 && !page.keeps && !page.found { // totals outlast the removal of keep
		err = cmp.Or(err, errNoKeep)
	}
	return page.rows, next, cmp.Or(err, ls.tx.Err())
}

func (page *usagePage) ofCaller() (err error) {
	listed := map[string]bool{} // rules of one budget share their totals
	for _, r := range page.selected {
		key, keyErr := page.policy.KeyOf(r, page.q.Attrs)
		if keyErr != nil {
			if page.q.Rule != "" {
				err = keyErr
			}
			continue
		}
		if page.q.current() {
			page.add(r, key)
			continue
		}
		if !listed[string(key)] {
			listed[string(key)] = true
			page.add(cmp.Or(policy.Counting(page.selected, key), r), key)
		}
		if r.Budget != "" { // 0.3.0 kept the totals of a trial apart
			page.add(r, r.OwnKey(key))
		}
	}
	return err
}

// ofPresent goes through currentSpaces, and lists each key once.
func (page *usagePage) ofPresent(count int) (next uint64) {
	first, last := page.q.Cursor/phase, uint64(1)
	if page.q.State == stateCredited {
		first = 1
	} else if page.keeps {
		last = 2
	}
	for i := first; i <= last; i++ {
		ns, cursor := currentSpaces[i], max(page.q.Cursor, i*phase)-i*phase
		next = page.tx.Scan(ns, cursor, count, func(key []byte) {
			if page.listedFrom(ns, key) {
				page.visit(key)
			}
		})
		if next != 0 {
			return next + i*phase
		}
	}
	return 0
}

// listedFrom reports whether a key is listed from a namespace in which it was found. A key is
// listed from its credits, else from its counters, else from its totals.
func (page *usagePage) listedFrom(ns uint8, key []byte) bool {
	has := func(ns uint8) bool { return page.tx.Records(page.tx.Key(ns, key)) > 0 }
	switch ns {
	case record.CreditSpace:
		return true
	case record.PolicySpace:
		return !has(record.CreditSpace)
	}
	return !has(record.CreditSpace) && !has(record.PolicySpace)
}

func (page *usagePage) visit(key []byte) {
	r := policy.Counting(page.selected, key)
	if r == nil {
		return
	}
	if page.q.current() {
		shared := r.BudgetKey(key)
		listedWithTotals := r.Keep > 0 && !bytes.Equal(shared, key) && page.tx.Records(page.tx.Key(record.TotalSpace, shared)) > 0
		if listedWithTotals || !r.Fits(key) {
			return
		}
	}
	page.add(r, key)
}

func (page *usagePage) add(r *policy.Rule, key []byte) {
	var all []Usage
	if page.q.current() {
		all = page.currentUsage(r, key)
	} else {
		all = page.closedUsage(r, key)
	}
	if page.q.State == stateCredited && !slices.ContainsFunc(all, func(u Usage) bool { return u.Credits > 0 }) {
		idle := Usage{State: stateOK} // no limit in force takes its credits
		for _, g := range page.ledger.Grants(key) {
			idle.Credits += g.Usable(page.tx.Now)
		}
		all = []Usage{idle}
	}
	for _, u := range all {
		u.complete(r, key)
		if page.q.selects(&u) {
			page.rows = append(page.rows, u)
		}
	}
}
