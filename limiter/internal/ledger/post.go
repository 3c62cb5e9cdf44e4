package ledger

import (
	"bytes"
	"slices"

	"limitd/fsm"
	"limitd/limiter/internal/record"
)

// Post adds units to each total of a bill, or takes negative ones off the totals that exist. Call it
// after the account's limits are charged, because the totals also count what credits have paid.
func (l *Ledger) Post(a *Account, bill *record.Bill, units int64, o Options) error {
	for i := range bill.Periods {
		if err := l.postTo(a, bill, &bill.Periods[i], units, o, false); err != nil {
			return err
		}
	}
	return nil
}

// PostLate is Post as of an earlier time, at which a regional node admitted the call.
func (l *Ledger) PostLate(a *Account, bill *record.Bill, units, at int64, o Options) error {
	now := l.tx.Now
	defer func() { l.tx.Now = now }()
	for i := range bill.Periods {
		period := &bill.Periods[i]
		l.tx.Now = min(now, at)
		if start, overlaps := l.nextPeriodOverlaps(bill.Key, period); overlaps {
			l.tx.Now = min(now, start-l.tx.Offset)
		}
		if err := l.postTo(a, bill, period, units, o, true); err != nil {
			return err
		}
	}
	return nil
}

// nextPeriodOverlaps returns the start of a billing period that has begun since a late report's time,
// and that a new total would overlap. The units then go to that period.
func (l *Ledger) nextPeriodOverlaps(key []byte, period *record.BilledLimit) (start int64, overlaps bool) {
	if !period.Cyclic() {
		return 0, false
	}
	own := l.openTotal(l.totalKey(key), &period.Limit, opening{late: true})
	totals := l.totalsUnder(key, &period.Limit)
	i := slices.IndexFunc(totals, func(t Total) bool { return t.Start > l.tx.Date() && t.Start < own.End })
	if i < 0 || own.Stored() {
		return 0, false
	}
	return totals[i].Start, true
}

func (l *Ledger) postTo(a *Account, bill *record.Bill, period *record.BilledLimit, units int64, o Options, late bool) (err error) {
	k := l.totalKey(bill.Key)
	trial := !bytes.Equal(a.CounterKey.Name, bill.Key)
	var t Total
	if trial || units < 0 {
		t = l.openTotal(k, &period.Limit, opening{tentative: true, late: late})
	} else if t, err = l.confirmedTotal(k, period, late); err != nil {
		return err
	}
	if counts := t.Stored() && !t.MarksOnly; units < 0 && !counts {
		return nil
	}

	before := t.Units
	t.add(units, a.paid)
	t.MarksOnly = false
	// The limit also says when the next period ends, so a trial leaves that of the quota.
	if units > 0 && (!trial || t.Tentative) {
		t.setLimit(period)
	}
	tracked := o.Refundable && units > 0
	if tracked && t.Epoch == 0 {
		t.Epoch = l.tx.NewTag()
	}
	if err := l.putTotal(o.Class, k, &period.Limit, &t, bill.Keep); err != nil {
		return err
	}

	a.keptUntil = max(a.keptUntil, t.Expiry)
	posted := record.Period{Kind: record.OfTotal, End: t.End, Limit: period.Ident()}
	if tracked {
		spent := a.spending()
		spent.TotalKey = bill.Key
		spent.Totals = append(spent.Totals, record.Posted{Period: posted, Epoch: t.Epoch, Units: t.Units - before})
	}
	return l.changeOverrun(a, func(o *record.Overrun) {
		o.Totals = append(o.Totals, posted)
		o.Until = max(o.Until, posted.End)
	})
}

// Extend returns the effects that keep the totals under a rule's scope, and the IDs of their
// adjustments, for a keep that has risen.
func (l *Ledger) Extend(scope []byte, keep int64) (totals, ids fsm.Effect) {
	totals = fsm.Effect{Op: fsm.OpExtend, NS: record.TotalSpace, Key: scope, Ident: []byte{byte(record.OfTotal)}, Expiry: keep - l.tx.Offset}
	ids = totals
	ids.Key = record.UsedIDKey(scope, "")
	ids.Ident = []byte{byte(record.OfAdjustment)}
	ids.Expiry += usedIDTTL
	return totals, ids
}
