package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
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
		if r.tx.Table.Len(ns) == 0 {
			return 0
		}
		var keys [][]byte
		keys, cursor = r.tx.Table.Scan(ns, cursor, min(count, 256), r.tx.Now)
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

	// In place of Period, two dates select the totals whose period ended in that half-open range, in UTC.
	EndedFrom, EndedBefore string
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

// phase is added to a cursor for each namespace that a listing has finished. In a listing of totals,
// which has one namespace, it says that an earlier page has found some.
const phase = ledger.Phase

// currentSpaces are the namespaces in which a key of the present period can have records.
var currentSpaces = [...]uint8{record.PolicySpace, record.CreditSpace, record.TotalSpace}

var errNoKeep = errors.New(`closed periods are retained only for a rule with keep, such as keep = "400d"`)

func (q *UsageQuery) current() bool { return !q.Ranged() && (q.Period == "" || q.Period == "current") }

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
	case q.Cursor >= uint64(len(currentSpaces))*phase:
		return nil, errors.New("the cursor is not from this listing")
	case q.current():
	case !q.Ranged() && q.Period != "previous" && notDate != nil:
		return nil, errors.New("the period must be current, previous, or a date like 2027-01-31")
	case q.State == stateBlocked || q.State == stateCredited:
		return nil, errors.New("blocks and credits are listed only for the current period")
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

// listing collects a page of usage.
type listing struct {
	*Round
	q      *UsageQuery
	policy *policy.Policy
	rules  []*policy.Rule
	keeps  bool // one of the rules has keep
	found  bool // one of them has a total
	ended  dateRange
	rows   []Usage
}

// Usage returns a page of a policy's usage, and the next cursor, as Scan does.
func (e *Engine) Usage(p *policy.Policy, q UsageQuery, now int64) (rows []Usage, next uint64, err error) {
	rules, err := q.check(p)
	if err != nil {
		return nil, 0, err
	}
	l := listing{Round: e.reader(now), q: &q, policy: p, rules: rules, found: q.Cursor >= phase}
	if q.Ranged() {
		if l.ended, err = q.completeRange(rules, e.f.Time()+l.tx.Offset, now+l.tx.Offset); err != nil {
			return nil, 0, err
		}
	}
	l.keeps = slices.ContainsFunc(rules, func(r *policy.Rule) bool { return r.Keep > 0 })
	switch count := cmp.Or(q.Count, pageKeys); {
	case q.Attrs != nil:
		err = l.ofCaller()
	case q.current():
		next = l.ofPresent(count)
	default:
		next = l.scan(record.TotalSpace, q.Cursor%phase, count, l.visit)
		if next != 0 && l.found && !l.keeps {
			next += phase
		}
	}
	if !q.current() && next == 0 && !l.keeps && !l.found { // totals outlast the removal of keep
		err = cmp.Or(err, errNoKeep)
	}
	return l.rows, next, cmp.Or(err, l.tx.Err())
}

func (l *listing) ofCaller() (err error) {
	listed := map[string]bool{} // rules of one budget share their totals
	for _, rule := range l.rules {
		key, keyErr := l.policy.KeyOf(rule, l.q.Attrs)
		if keyErr != nil {
			if l.q.Rule != "" {
				err = keyErr
			}
			continue
		}
		if l.q.current() {
			l.add(rule, key)
		} else if !listed[string(key)] {
			l.add(cmp.Or(policy.Counting(l.rules, key), rule), key)
		}
		listed[string(key)] = true
		if own := ownKey(rule, key); !l.q.current() && rule.Budget != "" { // 0.3.0 kept the totals of a trial apart
			l.add(rule, own)
		}
	}
	return err
}

// ofPresent lists each key from the last of currentSpaces that it is certain to be found in: its
// credits, else its counters, else its totals.
func (l *listing) ofPresent(count int) (next uint64) {
	first, last := l.q.Cursor/phase, uint64(1+oneIf(l.keeps))
	if l.q.State == stateCredited {
		first, last = 1, 1
	}
	for i := first; i <= last; i++ {
		ns, cursor := currentSpaces[i], max(l.q.Cursor, i*phase)-i*phase
		next = l.scan(ns, cursor, count, func(key []byte) {
			has := func(ns uint8) bool { return l.tx.Records(l.tx.Key(ns, key)) > 0 }
			if ns == record.CreditSpace || !has(record.CreditSpace) && (ns == record.PolicySpace || !has(record.PolicySpace)) {
				l.visit(key)
			}
		})
		if next != 0 {
			return next + i*phase
		}
	}
	return 0
}

func (l *listing) visit(key []byte) {
	rule := policy.Counting(l.rules, key)
	if rule == nil {
		return
	}
	if l.q.current() {
		shared := budgetKey(rule, key)
		listedWithTotals := rule.Keep > 0 && !bytes.Equal(shared, key) && l.tx.Records(l.tx.Key(record.TotalSpace, shared)) > 0
		if listedWithTotals || !rule.Fits(key) {
			return
		}
	}
	l.add(rule, key)
}

func (l *listing) add(rule *policy.Rule, key []byte) {
	var all []Usage
	if l.q.current() {
		all = l.currentUsage(rule, key)
	} else {
		all = l.closedUsage(rule, key)
	}
	if l.q.State == stateCredited && !slices.ContainsFunc(all, func(u Usage) bool { return u.Credits > 0 }) {
		idle := Usage{State: stateOK} // no limit in force takes its credits
		for _, g := range l.ledger.Grants(key) {
			idle.Credits += g.Usable(l.tx.Now)
		}
		all = []Usage{idle}
	}
	for _, u := range all {
		u.complete(rule, key)
		if l.q.selects(&u) {
			l.rows = append(l.rows, u)
		}
	}
}

func (u *Usage) complete(rule *policy.Rule, key []byte) {
	u.Policy, u.Rule, u.Key = rule.Policy, rule.Name, policy.FormatKey(key)
	if u.exhausted() && u.State == stateOK {
		u.State = stateExhausted
	}
}
