package ledger

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// Series is the totals of a key under one limit, in the order of their periods.
type Series struct {
	Limit  []byte // its subkey
	Totals []Total
}

// Totals returns all totals of a key.
func (l *Ledger) Totals(key []byte) (all []Series) {
	l.tx.Range(l.totalKey(key), func(subkey []byte, v txn.Value) {
		p, ok := record.DecodePeriod(subkey)
		if !ok || p.Kind != record.OfTotal {
			return
		}
		t, err := record.DecodeTotal(v.Head)
		l.tx.Decoded(err)
		i, known := slices.BinarySearchFunc(all, p.Limit, func(s Series, limit []byte) int { return bytes.Compare(s.Limit, limit) })
		if !known {
			all = slices.Insert(all, i, Series{Limit: bytes.Clone(p.Limit)})
		}
		all[i].Totals = append(all[i].Totals, Total{Total: t, Expiry: v.Expiry})
	})
	for _, s := range all {
		slices.SortFunc(s.Totals, func(a, b Total) int { return cmp.Compare(a.End, b.End) })
		l.tx.Listed += len(s.Totals) / 4
	}
	return all
}

// totalsUnder returns a key's totals under one limit.
func (l *Ledger) totalsUnder(key []byte, limit *algo.Limit) []Total {
	return under(l.Totals(key), limit.Ident())
}

func under(all []Series, limit []byte) []Total {
	for _, s := range all {
		if bytes.Equal(s.Limit, limit) {
			return s.Totals
		}
	}
	return nil
}

// Previous returns the total of the period just before the present one, or nil.
func (l *Ledger) Previous(s *Series) *Total {
	date := l.tx.Date()
	open := slices.IndexFunc(s.Totals, func(t Total) bool { return t.End > date })
	if open < 0 {
		open = len(s.Totals)
	}
	if open == 0 {
		return nil
	}
	t := &s.Totals[open-1]
	if open < len(s.Totals) && s.Totals[open].Start == t.End {
		return t
	}
	if date < l.endAfter(t) {
		return t
	}
	return nil
}

// DayOf returns the first and the last moment of a day like 2027-01-31, in the zone of the limit with
// a subkey. Where the clocks change at midnight, neither is at that hour.
func (l *Ledger) DayOf(day string, limit []byte) (first, last int64, err error) {
	id, badLimit := algo.ReadIdent(limit)
	date, badDay := time.Parse(time.DateOnly, day)
	zone, badZone := algo.LoadZone(id.Zone)
	days, err := l.tx.Config.Parse([]byte("fixed:1/day,tz=" + id.Zone))
	if err = cmp.Or(badLimit, badDay, badZone, err); err != nil {
		return 0, 0, err
	}
	first, end, _ := days.CalendarWindow(Nanoseconds(time.Date(date.Year(), date.Month(), date.Day(), 12, 0, 0, 0, zone)))
	return first, end - 1, nil
}

// Nanoseconds is UnixNano for any date. It saturates.
func Nanoseconds(t time.Time) int64 { return max(-record.Forever, int64(t.Sub(time.Unix(0, 0)))) }
