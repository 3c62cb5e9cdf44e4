package listing

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
)

// MaxUsagePage is the most keys that one page of usage is asked to cover.
const MaxUsagePage = 10_000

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
	// In place of those, Ended selects every kept total whose period has ended.
	Ended bool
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

var errNoKeep = errors.New(`closed periods are retained only for a rule with keep, such as keep = "400d"`)

func (q *UsageQuery) current() bool { return !q.Ranged() && (q.Period == "" || q.Period == "current") }

// rulesOf validates the query, and returns the rules of a policy that it selects.
func (q *UsageQuery) rulesOf(p *policy.Policy) ([]*policy.Rule, error) {
	rules := p.Rules
	if q.Rule != "" {
		named, err := p.Rule(q.Rule)
		if err != nil {
			return nil, err
		}
		rules = []*policy.Rule{named}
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
	if !u.inState(q.State) {
		return false
	}
	if q.Over == 0 || (u.exhausted() && q.Over <= 100) {
		return true
	}
	return u.Capacity >= 0 && ledger.Reaches(u.Used+u.Held, u.Capacity+u.CreditsUsed+u.Credits, q.Over)
}

func (u *Usage) inState(wanted string) bool {
	switch wanted {
	case stateBlocked:
		return u.State == stateBlocked
	case stateExhausted:
		return u.exhausted()
	case stateCredited:
		return u.Credits != 0
	}
	return true
}

func (u *Usage) exhausted() bool {
	return u.Capacity >= 0 && u.Limit != "" && max(0, u.Capacity-(u.Used-u.CreditsUsed))+u.Credits <= u.Held
}

func (u *Usage) complete(rule *policy.Rule, key []byte) {
	u.Policy = rule.Policy
	u.Rule = rule.Name
	u.Key = policy.FormatKey(key)
	if u.exhausted() && u.State == stateOK {
		u.State = stateExhausted
	}
}
