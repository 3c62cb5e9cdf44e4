package engine

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
)

// Listings read this node's applied state in pages, outside rounds.

// MaxUsagePage is the most keys that one page of usage is asked to cover.
const MaxUsagePage = 10_000

const (
	pageKeys  = 1000 // that a page of another listing covers
	pageScans = 64   // of the table, for a page of a namespace that has few of its records
)

// scan calls fn for about count keys of a namespace from the cursor on, and returns the next cursor.
func (r *Round) scan(ns uint8, cursor uint64, count int, fn func(key []byte)) uint64 {
	for n := 0; n < pageScans && count > 0; n++ {
		if r.tab.Len(ns) == 0 {
			return 0
		}
		var keys [][]byte
		keys, cursor = r.tab.Scan(ns, cursor, min(count, 256), r.now)
		for _, key := range keys {
			fn(key)
		}
		if count -= len(keys); cursor == 0 {
			break
		}
	}
	return cursor
}

// UsageQuery selects the rows of a usage listing. Its zero value selects all of the present period.
type UsageQuery struct {
	Rule   string
	Attrs  []policy.Attr // of one caller; then the listing has one page
	State  string        // all, blocked, exhausted or credited
	Over   int64         // the least share of the limit that is used or held, in percent
	Period string        // current, previous, or a date like 2027-01-31
	Cursor uint64
	Count  int // about how many keys to look at; 0: 1,000
}

// Usage is what one key has used of one limit. Times that do not apply are nil.
type Usage struct {
	Policy       string     `json:"policy"`
	Rule         string     `json:"rule"`
	Key          string     `json:"key"`
	Limit        string     `json:"limit"`
	Capacity     int64      `json:"capacity"` // without credits; -1: unlimited
	Used         int64      `json:"used"`     // including what credits paid for
	Held         int64      `json:"held"`
	Credits      int64      `json:"credits"`      // left; 0 in a closed period
	CreditsUsed  int64      `json:"credits_used"` // in the period
	PeriodStart  *time.Time `json:"period_start"`
	PeriodEnd    *time.Time `json:"period_end"`
	BlockedUntil *time.Time `json:"blocked_until"`
	State        string     `json:"state"` // ok, exhausted or blocked
}

// The states of a row.
const (
	stateOK        = "ok"
	stateExhausted = "exhausted"
	stateBlocked   = "blocked"
	stateCredited  = "credited" // only in a query: the rows with credits left
)

// creditPhase marks the cursors of the second part of a listing: the keys that have only credits.
const creditPhase = 1 << 40

func (q *UsageQuery) current() bool { return q.Period == "" || q.Period == "current" }

func (q *UsageQuery) check(p *policy.Policy) (rules []*policy.Rule, err error) {
	if rules = p.Rules; q.Rule != "" {
		rules = make([]*policy.Rule, 1)
		if rules[0], err = p.Rule(q.Rule); err != nil {
			return nil, err
		}
	}
	_, notDate := time.Parse(time.DateOnly, q.Period)
	switch {
	case !slices.Contains([]string{"", "all", stateBlocked, stateExhausted, stateCredited}, q.State):
		return nil, errors.New("the state must be blocked, exhausted, credited or all")
	case q.Over < 0 || q.Over > 1000:
		return nil, errors.New("the share must be a percentage from 0 to 1000")
	case q.Count < 0 || q.Count > MaxUsagePage:
		return nil, fmt.Errorf("the count must be 1 to %d", MaxUsagePage)
	case q.Cursor >= 2*creditPhase:
		return nil, errors.New("the cursor is not from this listing")
	case q.current():
	case q.Period != "previous" && notDate != nil:
		return nil, errors.New("the period must be current, previous, or a date like 2027-01-31")
	case q.State == stateBlocked || q.State == stateCredited:
		return nil, errors.New("blocks and credits are listed only for the current period")
	case !slices.ContainsFunc(rules, func(r *policy.Rule) bool { return r.Keep > 0 }):
		return nil, errors.New(`closed periods are retained only for a rule with keep, such as keep = "400d"`)
	}
	return rules, policy.CheckAttrs(q.Attrs)
}

func (q *UsageQuery) selects(u *Usage) bool {
	switch {
	case q.State == stateBlocked && u.State != stateBlocked, q.State == stateExhausted && !u.exhausted(), q.State == stateCredited && u.Credits == 0:
		return false
	case q.Over == 0 || u.exhausted() && q.Over <= 100:
		return true
	}
	return reaches(u.Used+u.Held, u.Capacity+u.CreditsUsed+u.Credits, q.Over) && u.Capacity >= 0
}

func (u *Usage) exhausted() bool {
	return u.Capacity >= 0 && u.Limit != "" && max(0, u.Capacity-(u.Used-u.CreditsUsed))+u.Credits <= u.Held
}

// Usage returns a page of a policy's usage, and the next cursor, as Scan does.
func (e *Engine) Usage(p *policy.Policy, q UsageQuery, now int64) (rows []Usage, next uint64, err error) {
	rules, err := q.check(p)
	if err != nil {
		return nil, 0, err
	}
	r := e.reader(now)
	add := func(rule *policy.Rule, key []byte) {
		var all []Usage
		if q.current() {
			all = r.currentUsage(rule, key)
		} else {
			all = r.closedUsage(key, q.Period)
		}
		if q.State == stateCredited && !slices.ContainsFunc(all, func(u Usage) bool { return u.Credits > 0 }) {
			idle := balance{grants: r.grantsOf(key)} // no limit in force takes them
			all = []Usage{{Credits: idle.credits(r.now), State: stateOK}}
		}
		for _, u := range all {
			if u.exhausted() && u.State == stateOK {
				u.State = stateExhausted
			}
			if q.selects(&u) {
				u.Policy, u.Rule, u.Key = p.Name, rule.Name, policy.FormatKey(key)
				rows = append(rows, u)
			}
		}
	}
	if q.Attrs != nil {
		for _, rule := range rules {
			if key, keyErr := p.KeyOf(rule, q.Attrs); keyErr == nil {
				add(rule, key)
			} else if q.Rule != "" {
				err = keyErr
			}
		}
		return rows, 0, err
	}
	visit := func(key []byte) {
		scope := policy.ScopeOf(key)
		i := slices.IndexFunc(rules, func(r *policy.Rule) bool { return bytes.Equal(scope, r.Scope) || bytes.Equal(scope, r.OwnScope) })
		if i >= 0 && (!q.current() || rules[i].Fits(key)) {
			add(rules[i], key)
		}
	}
	count := q.Count
	if count == 0 {
		count = pageKeys
	}
	switch {
	case !q.current():
		next = r.scan(meterSpace, q.Cursor, count, visit)
	case q.Cursor < creditPhase && q.State != stateCredited:
		next = r.scan(policySpace, q.Cursor, count, func(key []byte) {
			if r.records(r.tx.Key(creditSpace, key)) == 0 {
				visit(key)
			}
		})
		if next != 0 {
			break
		}
		fallthrough
	default:
		if next = r.scan(creditSpace, max(q.Cursor, creditPhase)-creditPhase, count, visit); next != 0 {
			next += creditPhase
		}
	}
	return rows, next, nil
}

func optionalDate(ns int64) *time.Time { return new(dateOf(ns)) }

// currentUsage returns the rows of a key that say something.
func (r *Round) currentUsage(rule *policy.Rule, key []byte) (rows []Usage) {
	s := &step{Step: &policy.Step{Rule: rule, Key: key, Mode: rule.Mode}}
	if rule.Profiled() {
		s.Profile = r.profile(r.tx.Key(policySpace, key))
	}
	if !bytes.HasPrefix(key, rule.Scope) { // outside the rollout of a budget
		s.Mode = policy.Shadow
	}
	s.Limits, r.overridden = rule.LimitsOf(s.Tier), r.overridden[:0]
	if r.resolve(s); s.banned { // what it has used is under the limits that the override hides
		s.limits = s.Limits
		if rule.Anchor != "" {
			r.anchor(s)
		}
		r.openAccount(&s.account, rule, s.limits, true)
	}
	base := Usage{State: stateOK}
	if until := r.penalty(s.key, blockIdent).Until; s.banned && s.overrideUntil == forever {
		base.State = stateBlocked
	} else if until = max(until*int64(oneIf(rule.Block != nil)), s.overrideUntil*int64(oneIf(s.banned))); until > r.now {
		base.State, base.BlockedUntil = stateBlocked, optionalDate(until+r.offset)
	}
	for i := range s.limits {
		l, u := &s.limits[i], base
		u.Limit, u.Capacity, u.Held = l.String(), l.Burst, r.held(s.key, l.HeldIdent()).units
		if l.Algorithm == algo.Fixed {
			p, b := r.period(s.key, l), r.balance(&s.account, l)
			u.Used, u.Credits, u.CreditsUsed = p.Used+b.spent(), b.credits(r.now), b.spent()
			u.PeriodStart, u.PeriodEnd = optionalDate(p.Start), optionalDate(p.End)
		} else {
			r.view(s.key, l, func(state algo.State) { u.Used = l.Refundable(state, r.now, r.offset) })
		}
		if u.unlimitedIf(l); u.Used+u.Held+u.Credits > 0 || u.State == stateBlocked {
			rows = append(rows, u)
		}
	}
	if rows == nil && base.State == stateBlocked {
		return []Usage{base}
	}
	return rows
}

func (u *Usage) unlimitedIf(l *algo.Limit) {
	if onlyCounts(l) {
		u.Limit, u.Capacity = unlimitedText+"/"+l.Period(), Unlimited
	}
}

// closedUsage returns the recorded totals of a key for the previous period, or that of a date.
func (r *Round) closedUsage(key []byte, period string) (rows []Usage) {
	var totals []total
	r.tx.Range(r.tx.Key(meterSpace, key), func(_ []byte, v txn.Value) { totals = append(totals, readTotal(v.Head)) })
	slices.SortFunc(totals, func(a, b total) int { return int(min(1, max(-1, a.start-b.start))) })
	for _, t := range totals {
		l, err := r.e.limits.Parse([]byte(t.limit))
		if err != nil || !r.isPeriod(&l, t, totals, period) {
			continue
		}
		u := Usage{
			Limit: t.limit, Capacity: l.Burst, Used: t.units, CreditsUsed: t.credits,
			PeriodStart: optionalDate(t.start), PeriodEnd: optionalDate(t.end), State: stateOK,
		}
		u.unlimitedIf(&l)
		rows = append(rows, u)
	}
	return rows
}

// isPeriod reports whether t is the total of the previous period, or of the one in which a day ends.
func (r *Round) isPeriod(l *algo.Limit, t total, all []total, period string) bool {
	date := r.now + r.offset
	if period != "previous" {
		id, _ := algo.ReadIdent(l.Ident())
		zone, err := algo.LoadZone(id.Zone)
		if err != nil {
			return false
		}
		day, _ := time.ParseInLocation(time.DateOnly, period, zone)
		last := day.AddDate(0, 0, 1).Add(-time.Nanosecond)
		return !last.Before(time.Unix(0, t.start)) && last.Before(time.Unix(0, t.end))
	}
	start, _, _ := l.CalendarWindow(date)
	if i := slices.IndexFunc(all, func(next total) bool { return next.start == t.end && l.Cyclic() }); i >= 0 {
		return t.end <= date && date < all[i].end // the billing day may have changed
	}
	return t.end <= date && start <= t.end
}
