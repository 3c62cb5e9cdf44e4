package ledger

import (
	"math/bits"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// Shares are the highest that a key's usage has reached of a limit, in percent. 0 stands for none.
type Shares struct{ Before, After int64 }

// Reaches reports whether used is at least a percentage of a limit above 0.
func Reaches(used, limit, percent int64) bool {
	if limit <= 0 {
		return false
	}
	usedHigh, usedLow := bits.Mul64(uint64(used), 100)
	high, low := bits.Mul64(uint64(limit), uint64(percent))
	return usedHigh > high || (usedHigh == high && usedLow >= low)
}

// RaiseMark notes the shares around a charge to a calendar limit. It returns the period's mark up to that
// charge: only higher shares are due an event. The mark is stored even if the rule has no keep.
//
// A reset or a refund does not lower the mark. A higher capacity lowers it to what was used of that.
//
// A mark is a threshold that raises an event. The marks of notify are percentages of a calendar
// limit, without credits. Each is raised once in a period, even after a reset or a refund, unless
// the limit grows. A caller who has used 90 of 100 and moves to a plan of 1,000 raises the mark of
// 80% again at 800.
//
// The marks of notify_left are units left, including credits. A mark of 100 is raised by the charge
// that takes a caller from more than 100 to 100 or fewer. An expiring or revoked grant does not
// raise it.
func (l *Ledger) RaiseMark(key []byte, limit *algo.Limit, reached Shares, keep int64) (mark int64, _ error) {
	k := l.totalKey(key)
	t, err := l.confirmedTotal(k, &record.BilledLimit{Limit: *limit}, false)
	mark = t.Notified
	raisedCapacity := t.NotifiedOf != 0 && limit.Burst > t.NotifiedOf
	if raisedCapacity {
		mark = min(mark, reached.Before)
	}
	if err != nil || (reached.After <= mark && !raisedCapacity) {
		return mark, err
	}
	t.Notified = max(mark, reached.After)
	if l.tx.Turn.Version >= fsm.VersionBill {
		t.NotifiedOf = limit.Burst
	}
	// Without keep here, it would depend on a trial's keep whether the quota follows the period.
	return mark, l.putUnlisted(k, limit, &t, keep)
}

// NotePeriod stores the present period of a billing cycle that has no totals, because its rule bills by
// another period. The counter then continues from it after a reset, as it would from a total.
//
// The record follows the limit of the last charge. If bill is removed, a trial can make it a listed
// total, and leaves that limit as it is.
func (l *Ledger) NotePeriod(key []byte, limit *record.BilledLimit) error {
	k := l.totalKey(key)
	t, err := l.confirmedTotal(k, limit, false)
	if err != nil {
		return err
	}
	if t.Stored() && !t.MarksOnly { // a total from before bill, which lacks this charge
		return l.keepPeriod(k, &limit.Limit, &t, 0)
	}
	if t.Limit == limit.String() && t.Unlimited == limit.Unlimited {
		return nil
	}
	t.Limit = limit.String()
	t.Unlimited = limit.Unlimited
	return l.putUnlisted(k, &limit.Limit, &t, 0)
}

// putUnlisted stores a total that nothing was posted to. If it is new, it is not listed and ends with its period.
func (l *Ledger) putUnlisted(k txn.Key, limit *algo.Limit, t *Total, keep int64) error {
	if !t.Stored() {
		t.Limit = limit.String()
		t.MarksOnly = true
		t.Expiry = t.End - l.tx.Offset
	}
	if err := l.rewriteTotal(k, limit, t); err != nil {
		return err
	}
	return l.keepPeriod(k, limit, t, keep)
}
