package ledger

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Adjustment changes a caller's totals, and none of their counters or credits.
type Adjustment struct {
	Rule  *policy.Rule
	Key   []byte
	ID    string
	Units int64
	Day   string // like 2027-01-31; "": now

	Periods     []record.BilledLimit // that a charge of the caller would be posted to
	HasStartDay bool                 // the caller's billing day is known
	Sharing     []*policy.Rule       // the rules of its budget
}

func (l *Ledger) adjustmentIDKey(q *Adjustment) txn.Key {
	return l.totalKey(record.UsedIDKey(q.Key, q.ID))
}

func (q *Adjustment) digest() [16]byte {
	return digestOfUse(append(slices.Clone(q.Key), q.Day...), q.Units)
}

// AdjustedBefore reports whether the ID of an adjustment is in use. It needs no Periods.
func (l *Ledger) AdjustedBefore(q *Adjustment) (earlier EarlierUse, used bool) {
	l.tx.Range(l.adjustmentIDKey(q), func(_ []byte, v txn.Value) {
		id, err := record.DecodeUsedID(v.Head)
		l.tx.Decoded(err)
		earlier.Same = id.Digest == q.digest()
		used = true
	})
	return earlier, used
}

// Adjust makes an adjustment whose ID is not in use. It returns the changed totals, and until when they may be kept.
func (l *Ledger) Adjust(q *Adjustment) (changed []Total, keptUntil int64, _ error) {
	totals, err := l.totalsToAdjust(q)
	if err != nil {
		return nil, 0, err
	}
	end := l.tx.Date()
	keptUntil = l.tx.Now + q.Rule.Keep
	for _, t := range totals {
		if t.Units+q.Units < 0 {
			return nil, 0, fmt.Errorf("the total of the %s from %s is %d, so it cannot be lowered by %d; nothing was changed. Give the day of the charge as the period, and the caller's tier if it has changed",
				t.limit.Period(), dayText(t.Start), t.Units, -q.Units)
		}
		if q.Units < 0 && t.Units+q.Units < t.Credits {
			return nil, 0, fmt.Errorf("credits have paid for %d of the %d units of the %s from %s, so it can be lowered by at most %d; nothing was changed. Refund the check, or grant the credits again",
				t.Credits, t.Units, t.limit.Period(), dayText(t.Start), max(0, t.Units-t.Credits))
		}
		t.add(q.Units, 0)
		if err := l.putTotal(state.Admin, l.totalKey(q.Key), &t.limit, &t.Total, q.Rule.Keep); err != nil {
			return nil, 0, err
		}
		changed = append(changed, t.Total)
		var move int64 // how much later a charge can make the period end
		if t.Tentative && t.limit.Cyclic() && t.End > l.tx.Date() {
			move = 2 * t.limit.Lingers()
		}
		end = max(end, t.End+move)
		keptUntil = max(keptUntil, t.Expiry+move)
	}
	subkey := record.Period{Kind: record.OfAdjustment, End: end}.Append(nil)
	return changed, keptUntil, l.tx.Store(state.Admin, l.adjustmentIDKey(q), subkey, record.UsedID{Digest: q.digest()}.Append(nil), keptUntil+usedIDTTL)
}

func dayText(date int64) string { return time.Unix(0, date).UTC().Format(time.DateOnly) }

// adjusted is a total that an adjustment changes.
type adjusted struct {
	Total
	limit algo.Limit
}

// totalsToAdjust returns the totals that a charge on the adjustment's day would have added to. If only
// other limits have totals on that day, the caller's tier or the rule has changed, and it returns those.
//
// Without bill, it changes a total for each calendar limit of the caller's last tier, such as both
// the day's and the month's. If the date has only totals of an earlier tier, it changes those
// instead. For a caller who moved from a daily plan to a monthly one in April, an adjustment for 10
// March changes the daily total.
func (l *Ledger) totalsToAdjust(q *Adjustment) ([]adjusted, error) {
	stored := l.Totals(q.Key)
	own, others, err := l.storedOnDay(q, stored)
	switch {
	case err != nil:
		return nil, err
	case own == nil && others != nil:
		return others, nil
	case own != nil && q.Rule.Keep == 0:
		return own, nil
	case q.Rule.Keep == 0:
		return nil, fmt.Errorf(`rule %s has no totals to adjust; it needs keep, such as keep = "400d"`, q.Rule.Name)
	}
	gone := l.horizonOf(q)
	for _, period := range q.Periods {
		if slices.ContainsFunc(own, func(t adjusted) bool { return counter.Same(t.limit, period.Limit) }) {
			continue
		}
		if period.Cyclic() && q.Rule.Anchor != "" && !q.HasStartDay {
			return nil, fmt.Errorf("this caller has no total on that day, and their billing day is not known; add the attribute %s", q.Rule.Anchor)
		}
		at, err := l.momentOf(q.Day, period.Ident())
		if err != nil {
			return nil, err
		}
		neighbours := slices.Concat(under(stored, period.Ident()), l.expiredPeriods(q.Key, &period.Limit, gone))
		t := l.newTotal(q.Key, &period.Limit, at, neighbours)
		if t.End <= gone.expired { // a day may have expired before its month
			continue
		}
		if err := l.checkNotGone(&t, &period.Limit, at, gone); err != nil {
			return nil, err
		}
		t.MarksOnly = false
		if trial := q.Rule.Budget != "" && !q.Rule.Enforces(q.Key); !t.Stored() || !trial { // a trial leaves the quota's limit
			t.setLimit(&period)
		}
		own = append(own, adjusted{t, period.Limit})
	}
	if own == nil {
		return nil, fmt.Errorf("the totals of that day are no longer kept; rule %s has keep = %q, and keeps the periods that ended after %s",
			q.Rule.Name, algo.FormatDuration(q.Rule.Keep), state.DateOf(gone.expired).Format(time.RFC3339))
	}
	return own, nil
}

// storedOnDay returns the totals of the adjustment's day: those under its Periods, and the others.
func (l *Ledger) storedOnDay(q *Adjustment, stored []Series) (own, others []adjusted, _ error) {
	for _, s := range stored {
		at, err := l.momentOf(q.Day, s.Limit)
		i := slices.IndexFunc(s.Totals, func(t Total) bool { return t.Contains(at) && !t.MarksOnly })
		if err != nil || i < 0 {
			continue
		}
		limit, err := l.tx.Config.Parse([]byte(s.Totals[i].Limit))
		if err != nil {
			return nil, nil, err
		}
		if slices.ContainsFunc(q.Periods, func(p record.BilledLimit) bool { return counter.Same(p.Limit, limit) }) {
			own = append(own, adjusted{s.Totals[i], limit})
		} else {
			others = append(others, adjusted{s.Totals[i], limit})
		}
	}
	return own, others, nil
}

// momentOf returns the date whose period a day selects under the limit with a subkey.
func (l *Ledger) momentOf(day string, limit []byte) (int64, error) {
	now := l.tx.Date()
	if day == "" {
		return now, nil
	}
	first, last, err := l.DayOf(day, limit)
	if err == nil && first > now {
		err = errors.New("that day has not begun; an adjustment changes an open or a closed period")
	}
	return min(last, now), err
}

// newTotal returns an empty total for a date on which a key has none. It overlaps no other period.
func (l *Ledger) newTotal(key []byte, limit *algo.Limit, at int64, neighbours []Total) Total {
	open := l.Open(key, limit)
	if at >= open.Start {
		return open
	}
	start, end, _ := limit.CalendarWindow(at)
	for _, other := range append(neighbours, open) {
		switch {
		case other.Contains(at): // it has only a mark, or has expired
			return other
		case other.End <= at:
			start = max(start, other.End)
		default:
			end = min(end, other.Start)
		}
	}
	return Total{Total: record.Total{Start: start, End: end, Tentative: true}}
}
