package listing

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/state"
)

// Ranged reports whether the query selects totals by the end of their period.
func (q *UsageQuery) Ranged() bool { return q.Ended || q.EndedFrom != "" || q.EndedBefore != "" }

// dateRange is a half-open range of dates, in ns. Its zero value is empty.
type dateRange struct{ from, before int64 }

func (d dateRange) has(date int64) bool {
	return d.from <= date && date < d.before
}

// parseRange reads the range of a query that has one.
func (q *UsageQuery) parseRange() (dateRange, error) {
	if q.Period != "" {
		return dateRange{}, fmt.Errorf("the period %.32q cannot be used with a range of end dates; give only one of them", q.Period)
	}
	if q.EndedFrom == "" || q.EndedBefore == "" {
		return dateRange{}, errors.New("the range needs both of its dates, ended-from and ended-before")
	}
	from, badFrom := startOfDay("ended-from", q.EndedFrom)
	before, badBefore := startOfDay("ended-before", q.EndedBefore)
	if err := cmp.Or(badFrom, badBefore); err != nil {
		return dateRange{}, err
	}
	if q.EndedFrom >= q.EndedBefore {
		return dateRange{}, fmt.Errorf("the range from %s to before %s is empty; ended-before must be the later date", q.EndedFrom, q.EndedBefore)
	}
	return dateRange{from, before}, nil
}

func startOfDay(name, text string) (int64, error) {
	day, err := time.Parse(time.DateOnly, text)
	if err != nil {
		return 0, fmt.Errorf("%s is %.32q; give a date like 2027-04-01", name, text)
	}
	return ledger.Nanoseconds(day), nil
}

// endedBy returns the range of all periods that had ended by a date.
func (q *UsageQuery) endedBy(date int64) (dateRange, error) {
	if q.Period != "" || q.EndedFrom != "" || q.EndedBefore != "" {
		return dateRange{}, errors.New("ended cannot be used with a period or a range of end dates; give only one of them")
	}
	return dateRange{math.MinInt64, date + 1}, nil
}

// completeRange returns the range of a query, unless totals in it could be missing. applied is the date
// of the last entry that this node has applied, and now is the date by which totals expire.
func (q *UsageQuery) completeRange(rules []*policy.Rule, applied, now int64) (dateRange, error) {
	if q.Ended {
		return q.endedBy(applied)
	}
	ended, err := q.parseRange()
	if err != nil {
		return ended, err
	}
	if ended.before > applied {
		return ended, fmt.Errorf("ended-before is %s, which has not begun in UTC, so more periods may end in the range; use %s or earlier",
			q.EndedBefore, state.DateOf(applied).Format(time.DateOnly))
	}
	var shortest *policy.Rule
	for _, rule := range rules {
		if rule.Keep > 0 && (shortest == nil || rule.Keep < shortest.Keep) {
			shortest = rule
		}
	}
	if shortest == nil {
		return ended, errNoKeep
	}
	if expired := now - shortest.Keep; ended.from <= expired {
		return ended, fmt.Errorf("ended-from is %s, which is further back than the keep of rule %s reaches, so totals may be missing; use %s or later",
			q.EndedFrom, shortest.Name, state.DateOf(expired).AddDate(0, 0, 1).Format(time.DateOnly))
	}
	return ended, nil
}
