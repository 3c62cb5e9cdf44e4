package ledger

import (
	"bytes"
	"slices"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Total is a [record.Total] with its expiry, which is 0 until it is stored.
//
// Totals after a change of the rule, and of a budget:
//
//   - If you then add bill = "month", the open monthly total continues. The daily totals stop
//     growing but stay, and policy apply warns that they may overlap the monthly ones. They can no
//     longer be adjusted for a day that a monthly total covers.
//   - Suppose that a rule allows fixed:1000/month, and a caller uses 300 units under an unlimited
//     override. The monthly limit keeps counting, so 700 are left when the override ends. Under an
//     override with another period, such as fixed:500/day, it keeps counting only if the rule has
//     keep or notify. It does not count units that credits pay for.
//   - The rules of a budget share their totals. Trying out a rule does not bill a call twice: if an
//     enforced rule and a shadow rule both apply to a call of 10 units, the total grows by 10. The
//     same holds for two shadow or flag rules with the same cost, and for keys outside a rollout.
//   - A rule that is not enforced does not replace the limit and capacity that an enforced rule has
//     recorded for the period.
type Total struct {
	record.Total
	Expiry int64
}

// Stored reports whether the total exists.
func (t Total) Stored() bool { return t.Expiry != 0 }

// Contains reports whether a date is in the total's period.
func (t *Total) Contains(date int64) bool { return t.Start <= date && date < t.End }

// add adds units, of which credits have paid for some. Either may be negative.
func (t *Total) add(units, credits int64) {
	t.Units = max(0, t.Units+min(units, MaxTotal-t.Units))
	t.Credits = min(max(0, t.Credits+credits), t.Units) // a refund may meet a total that was adjusted
}

func (t *Total) setLimit(l *record.BilledLimit) {
	t.Limit = l.String()
	t.Unlimited = l.Unlimited
	t.Legacy = false
	t.MarksOnly = false
}

func (l *Ledger) totalKey(name []byte) txn.Key { return l.tx.Key(record.TotalSpace, name) }

// totalSubkey is valid until the next call.
func (l *Ledger) totalSubkey(kind record.PeriodKind, end int64, limit *algo.Limit) []byte {
	l.subkey = record.Period{Kind: kind, End: end, Limit: limit.Ident()}.Append(l.subkey[:0])
	return l.subkey
}

func (l *Ledger) totalAt(k txn.Key, subkey []byte) (t Total) {
	t.Total, t.Expiry = state.Load(l.tx, k, subkey, record.DecodeTotal)
	return t
}

func (l *Ledger) totalEnding(k txn.Key, end int64, limit *algo.Limit) Total {
	return l.totalAt(k, l.totalSubkey(record.OfTotal, end, limit))
}

// opening says for what the total of the present period is wanted.
type opening struct {
	tentative bool // not for a charge to the key's counter
	late      bool // the present is the time of a regional admission, so later periods may have totals
}

// Open returns a key's total of the present period under a calendar limit. It may not be stored.
func (l *Ledger) Open(key []byte, limit *algo.Limit) Total {
	return l.openTotal(l.totalKey(key), limit, opening{tentative: true})
}

// openTotal returns a key's total of the present period under a calendar limit, or a new one.
func (l *Ledger) openTotal(k txn.Key, limit *algo.Limit, o opening) Total {
	date := l.tx.Date()
	start, end, _ := limit.CalendarWindow(date)
	t := l.totalEnding(k, end, limit)
	if !limit.Cyclic() {
		if t.Stored() {
			return t
		}
		return Total{Total: record.Total{Start: start, End: end, Tentative: o.tentative}}
	}
	if notYetBegun := o.late && t.Start > date; t.Stored() && !notYetBegun {
		return t
	}

	var last Total
	if p := l.counters.LastPeriod(k, limit, true); p.End != 0 {
		last = l.totalAt(k, l.totalSubkey(p.Kind, p.End, limit))
		if last.End > date && p.Kind == record.OfTotal {
			return last
		}
	}
	p := l.counters.CyclePeriod(l.tx.Key(record.PolicySpace, k.Name), limit, o.tentative)
	if l.totalEnding(k, p.End, limit).Stored() { // the counter is from a later date
		p.Start, p.End = start, end
	}
	p.Start = max(p.Start, min(last.End, date))
	if last.Stored() && last.End <= date && date < l.endAfter(&last) {
		p.Start = last.End
	}
	return Total{Total: record.Total{Start: p.Start, End: p.End, Tentative: o.tentative}}
}

// confirmedTotal is openTotal for a charge to the key's counter. It moves a tentative total to the counter's period.
func (l *Ledger) confirmedTotal(k txn.Key, billed *record.BilledLimit, late bool) (Total, error) {
	limit := &billed.Limit
	t := l.openTotal(k, limit, opening{late: late})
	if !t.Tentative {
		return t, nil
	}
	for _, kind := range []record.PeriodKind{record.OfTotal, record.OfLastPeriod} {
		subkey := l.totalSubkey(kind, t.End, limit)
		if !l.totalAt(k, subkey).Stored() {
			continue
		}
		if err := l.tx.Remove(k, subkey); err != nil {
			return t, err
		}
	}
	t.Tentative = false
	t.setLimit(billed)
	end := l.counters.Period(l.tx.Key(record.PolicySpace, k.Name), limit).End
	followed := late && slices.ContainsFunc(l.totalsUnder(k.Name, limit), func(later Total) bool { return later.End > t.End })
	if limit.Cyclic() && !followed && !l.totalEnding(k, end, limit).Stored() {
		t.Expiry += max(0, end-t.End)
		t.End = end
	}
	return t, l.rewriteTotal(k, limit, &t)
}

// endAfter is the end of the period after that of a total, if the billing day stays the same.
func (l *Ledger) endAfter(t *Total) int64 {
	limit, err := l.tx.Config.Parse([]byte(t.Limit))
	if err != nil || !limit.Dated() {
		return t.End
	}
	return limit.EndAfter(t.End)
}

// encodeTotal returns a total in the layout of the feature level, in the transaction's scratch space.
func (l *Ledger) encodeTotal(t *Total, limit *algo.Limit) []byte {
	stored := t.Total
	if !l.tx.HasLedger() {
		stored.Legacy = true
		if stored.Unlimited {
			stored.Limit = limit.Resized(record.LegacyUnlimited)
		}
	}
	l.tx.Scratch = stored.Append(l.tx.Scratch[:0])
	return l.tx.Scratch
}

// rewriteTotal stores a total as it is, whatever the bounds.
func (l *Ledger) rewriteTotal(k txn.Key, limit *algo.Limit, t *Total) error {
	return l.tx.StoreUnbounded(k, l.totalSubkey(record.OfTotal, t.End, limit), l.encodeTotal(t, limit), t.Expiry)
}

// putTotal stores a total for at least keep after its period. Only a new one can lack room.
func (l *Ledger) putTotal(class state.Class, k txn.Key, limit *algo.Limit, t *Total, keep int64) (err error) {
	isNew := !t.Stored()
	t.Expiry = max(t.Expiry, t.End-l.tx.Offset+keep)
	if isNew {
		err = l.tx.Store(class, k, l.totalSubkey(record.OfTotal, t.End, limit), l.encodeTotal(t, limit), t.Expiry)
	} else {
		err = l.rewriteTotal(k, limit, t)
	}
	if err != nil {
		return err
	}
	return l.keepPeriod(k, limit, t, keep)
}

// keepPeriod makes a billing period outlast its total for as long as the next one depends on it.
func (l *Ledger) keepPeriod(k txn.Key, limit *algo.Limit, t *Total, keep int64) error {
	if !limit.Cyclic() || keep >= limit.Lingers() || !l.tx.HasLedger() {
		return nil
	}
	period := Total{Total: record.Total{Start: t.Start, End: t.End, Limit: t.Limit, Tentative: t.Tentative}}
	value := l.encodeTotal(&period, limit)
	subkey := l.totalSubkey(record.OfLastPeriod, t.End, limit)
	if stored, _, found := l.tx.Get(k, subkey); found {
		if t.Tentative { // it must not replace a confirmed period
			return nil
		}
		if bytes.Equal(stored, value) {
			return nil
		}
	}
	return l.tx.StoreUnbounded(k, subkey, value, t.End-l.tx.Offset+limit.Lingers())
}
