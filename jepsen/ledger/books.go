package ledger

import (
	"cmp"
	"slices"
	"time"
)

// account is what the cluster should know of one key under a rule or a budget.
type account struct {
	credited []*entry // the charges that credits could pay for, in order
	counted  *entry   // the last charge to a counter
	counters map[period]*counter
	totals   []*total
	grants   []*grant // oldest first
	override *override
	held     []*hold

	past   []*total          // no longer kept, or unlisted
	gone   []*total          // expired or purged; like an invoice, this outlasts the caller's erasure
	chosen map[period]window // that the present command has opened

	marked time.Time // of the last share that was raised in a period without a total

	asked   caller // of the last admission, unless a later call had others
	last    caller // of the last charge
	certain bool   // no call has had other attributes since that was admitted
}

// counter is the use of a fixed limit in one period.
type counter struct {
	window
	used    int64 // paid by the allowance, or beyond it
	credits int64 // paid by grants
	mixed   bool  // grants have paid for a limit of another period since it began
	entries []*entry
}

// total is a row of the invoice.
type total struct {
	window
	period        period
	first, cycle  cycle // of the charge that fixed its end, and of the last one
	used, credits int64
	capacity      int64 // of the last charge
	charges       int   // 0 if only adjustments made it
	until         time.Time
	purged        bool
	tentative     bool            // no charge to the quota has added to it
	unlisted      bool            // it has only the period and the capacity of a limit that is not billed
	raised        map[int64]int64 // the lowest capacity of an event since each share of notify was raised
}

type grant struct {
	id                             string
	units, spent, expired, revoked int64
	expires, ended                 time.Time
	over                           bool // expired or revoked
}

func (g *grant) left() int64 { return g.units - g.spent - g.expired - g.revoked }

type override struct {
	limits  []limit // none: unlimited
	expires time.Time
}

func (o *override) zero() bool { return o != nil && len(o.limits) > 0 && o.limits[0].units == 0 }

// never is the expiry of what lasts forever.
var never = time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC)

// expire drops what has ended by now, and returns the totals among it.
func (a *account) expire(now time.Time) (dropped []*total) {
	for p, c := range a.counters {
		if !c.has(now) {
			delete(a.counters, p)
		}
	}
	for _, g := range a.grants {
		if !g.over && now.After(g.expires) {
			g.expired = g.end(g.expires)
		}
	}
	if a.override != nil && now.After(a.override.expires) {
		a.override = nil
	}
	a.held = slices.DeleteFunc(a.held, func(h *hold) bool { return now.After(h.expires) && !h.chargedOnExpiry })
	for _, t := range a.past {
		if now.After(t.until) {
			t.unlisted = false // like a total that is no longer kept, it cannot be adjusted
		}
	}
	return a.dropTotals(func(t *total) bool { return now.After(t.until) })
}

func (a *account) dropTotals(drop func(*total) bool) (dropped []*total) {
	a.totals = slices.DeleteFunc(a.totals, func(t *total) bool {
		if !drop(t) {
			return false
		}
		dropped = append(dropped, t)
		return true
	})
	a.past = append(a.past, dropped...)
	a.gone = append(a.gone, dropped...)
	return dropped
}

// end closes a grant and returns what was left of it.
func (g *grant) end(at time.Time) int64 {
	left := g.left()
	if left > 0 {
		g.ended = at
	}
	g.over = true
	return left
}

func (a *account) credits() (left int64) {
	for _, g := range a.grants {
		left += g.left()
	}
	return left
}

func (a *account) totalAt(p period, at time.Time) *total {
	for _, t := range a.totals {
		if t.period == p && t.has(at) {
			return t
		}
	}
	return nil
}

// goneAt reports whether a moment had a total with units, which has expired or been purged.
func (a *account) goneAt(p period, at time.Time) bool {
	return slices.ContainsFunc(a.gone, func(t *total) bool { return t.period == p && t.has(at) && t.used > 0 })
}

func (a *account) unlistedAt(p period, at time.Time) *total {
	for _, t := range a.past {
		if t.unlisted && t.period == p && t.has(at) {
			return t
		}
	}
	return nil
}

// notePeriod fixes the present period of a limit that is charged, but not billed.
func (a *account) notePeriod(p period, c cycle, capacity int64, at time.Time) {
	t := a.totalAt(p, at)
	if t != nil && !t.tentative {
		return
	}
	if t == nil {
		t = a.unlistedAt(p, at)
	}
	if t == nil {
		w := a.window(p, c, at)
		t = &total{window: w, period: p, first: c, charges: 1, until: w.end, unlisted: true}
		a.past = append(a.past, t)
	}
	t.cycle, t.capacity, t.tentative = c, capacity, false
}

// openTotal returns the total that has a moment, and creates it if need be.
func (a *account) openTotal(p period, c cycle, at time.Time, keep time.Duration) *total {
	t := a.totalAt(p, at)
	if t == nil {
		w := a.window(p, c, at)
		t = &total{window: w, period: p, first: c, cycle: c, until: w.end.Add(keep), tentative: true}
		noted := a.unlistedAt(p, at)
		if noted != nil {
			t.first, t.cycle, t.capacity, t.tentative = noted.first, noted.cycle, noted.capacity, false
			t.extend(noted.until.Sub(noted.end))
			noted.unlisted = false
		}
		a.totals = append(a.totals, t)
	}
	return t
}

func (a *account) used(p period) int64 {
	c := a.counters[p]
	if c == nil {
		return 0
	}
	return c.used
}

// match is a rule as it applies to one call. A hold keeps it until the commit.
type match struct {
	rule
	caller   caller
	account  *account
	enforced bool
	limits   []limit // of the tier or the override
	replaced bool    // by an override
	stopped  bool    // by a zero override
	credited bool    // credits add to its one fixed limit
	counted  bool    // its charges go to the account's counters
	totalled bool    // and to its totals
}

func newMatch(r rule, c caller, a *account, enforced bool) match {
	m := match{rule: r, caller: c, account: a, enforced: enforced, limits: r.terms.tier(c), totalled: true}
	m.counted = !m.trial()
	if a.override != nil {
		m.limits, m.replaced, m.stopped = a.override.limits, true, a.override.zero()
	}
	m.credited = enforced && !m.stopped && len(m.fixed()) == 1
	return m
}

// trial reports whether the rule is of a budget, and not enforced for the key.
func (m match) trial() bool { return m.terms.budget && !m.enforced }

func (m match) fixed() []limit {
	return slices.DeleteFunc(slices.Clone(m.limits), func(l limit) bool { return l.period == bucket })
}

// capacity returns the units of the limit with a period, or -1. A zero override is a block, not a capacity.
func (m match) capacity(p period) int64 {
	limits := m.limits
	if m.stopped {
		limits = m.terms.tier(m.caller)
	}
	for _, l := range limits {
		if l.period == p {
			return l.units
		}
	}
	return -1
}

// counters returns the periods whose counters a charge uses. The tier's stay in use under an override.
func (m match) counters() (periods []period) {
	for _, l := range slices.Concat(m.limits, m.terms.tier(m.caller)) {
		if l.period != bucket && !slices.Contains(periods, l.period) {
			periods = append(periods, l.period)
		}
	}
	return periods
}

// balance is the allowance plus credits.
func (m match) balance(l limit) int64 {
	left := max(0, l.units-m.account.used(l.period))
	if m.credited && l.period != bucket {
		left += m.account.credits()
	}
	return left
}

// room is the balance less live holds.
func (m match) room(l limit) int64 {
	room := m.balance(l)
	for _, h := range m.account.held {
		for _, other := range h.matches {
			if other.account == m.account && other.counted && (other.capacity(l.period) >= 0 || slices.Contains(other.counters(), l.period)) {
				room -= h.cost
			}
		}
	}
	return max(0, room)
}

func (m match) allows(cost int64) bool {
	if m.stopped || m.terms.maxCost > 0 && cost > m.terms.maxCost {
		return false
	}
	return m.terms.charge == "force" || !slices.ContainsFunc(m.limits, func(l limit) bool { return cost > m.room(l) })
}

// entry is a charge, with what a refund needs.
type entry struct {
	match
	units     int64
	allowance int64 // not paid by grants
	excess    int64 // the part of that beyond the limit
	paid      []payment
	live      []*grant // at the time
	counters  map[period]*counter
	totals    []*total
}

type payment struct {
	grant *grant
	units int64
}

// charge enters units in the totals of rows, and counted units in the counters.
func (m match) charge(now time.Time, units, counted int64, rows []period) *entry {
	a, cycle := m.account, m.terms.cycleOf(m.caller)
	e := &entry{match: m, units: units, allowance: counted, counters: map[period]*counter{}}
	if m.credited {
		l := m.fixed()[0]
		owed := counted - min(counted, max(0, l.units-a.used(l.period)))
		for _, g := range slices.SortedStableFunc(slices.Values(a.grants), func(g, h *grant) int { return g.expires.Compare(h.expires) }) {
			n := min(owed, g.left())
			if n > 0 {
				owed, e.allowance, g.spent, g.ended = owed-n, e.allowance-n, g.spent+n, now
				e.paid = append(e.paid, payment{g, n})
			}
		}
		e.excess, e.live = owed, slices.DeleteFunc(slices.Clone(a.grants), func(g *grant) bool { return g.over })
		a.credited = append(a.credited, e)
	}
	credits := counted - e.allowance
	for _, p := range m.counters() {
		if !m.counted || counted == 0 {
			break
		}
		if a.counters[p] == nil {
			a.counters[p] = &counter{window: a.window(p, cycle, now)}
		}
		e.counters[p] = a.counters[p]
		a.counters[p].entries = append(a.counters[p].entries, e)
		a.counters[p].used += e.allowance
		a.counters[p].credits += credits
	}
	for p, c := range a.counters {
		if credits > 0 && p != m.fixed()[0].period {
			c.mixed = true
		}
	}
	for _, p := range rows {
		t := a.openTotal(p, cycle, now, m.terms.keep)
		t.used, t.credits = t.used+units, t.credits+credits
		if !m.trial() || t.tentative {
			t.cycle, t.capacity = cycle, m.capacity(p)
		}
		t.charges, t.tentative = t.charges+1, t.tentative && m.trial()
		e.totals = append(e.totals, t)
	}
	return e
}

// shift changes the open counters of a charge, and its totals that are still kept.
func (e *entry) shift(units, allowance, credits int64) {
	for p, c := range e.counters {
		if e.account.counters[p] == c {
			c.used, c.credits = c.used+allowance, c.credits+credits
		}
	}
	for _, t := range e.totals {
		if slices.Contains(e.account.totals, t) {
			t.used = max(0, t.used+units)
			t.credits = min(max(0, t.credits+credits), t.used)
		}
	}
}

// refund takes a charge back.
func (e *entry) refund() {
	var credits int64
	for _, p := range e.paid {
		credits += p.units
	}
	e.shift(-e.units, -e.allowance, -credits)
	e.excess, e.allowance = 0, 0
	// The grants that a charge would spend first pay for the excess.
	slices.SortFunc(e.paid, func(p, q payment) int {
		return cmp.Or(p.grant.expires.Compare(q.grant.expires), slices.Index(e.account.grants, p.grant)-slices.Index(e.account.grants, q.grant))
	})
	for _, p := range e.paid {
		back := p.units - e.payExcess(p)
		p.grant.spent -= back
		if p.grant.over {
			p.grant.expired += back
		}
	}
}

// payExcess lets refunded credits pay for what later calls were forced past the limit, and returns how many did.
func (e *entry) payExcess(p payment) (paid int64) {
	all := e.account.credited
	for _, other := range all[slices.Index(all, e)+1:] {
		if other.excess == 0 || !slices.Contains(other.live, p.grant) {
			continue
		}
		n := min(p.units-paid, other.stillOver())
		if n == 0 {
			continue
		}
		other.excess, other.allowance, paid = other.excess-n, other.allowance-n, paid+n
		other.paid = append(other.paid, payment{p.grant, n})
		other.shift(0, -n, n)
	}
	return paid
}

// stillOver returns the part of a charge's excess for which the refunds of earlier charges have made no room.
func (e *entry) stillOver() int64 {
	l := e.fixed()[0]
	c := e.counters[l.period]
	var used int64
	for _, other := range c.entries[:slices.Index(c.entries, e)+1] {
		used += other.allowance
	}
	return max(0, min(e.excess, used-l.units))
}

// extend retains the total for at least keep after its end.
func (t *total) extend(keep time.Duration) {
	if t.end.Add(keep).After(t.until) {
		t.until = t.end.Add(keep)
	}
}
