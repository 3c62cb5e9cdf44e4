package counter

import (
	"bytes"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// A billing cycle is a monthly or yearly limit with a start day. Each of its periods depends on the
// one before, so a rule's counter that was reset or never charged continues from the key's last
// total. Otherwise a new billing day could end that period early.

// LastPeriod returns the subkey of the latest period under a limit that has begun; after a correction
// of the date, not all have. Its End is 0 if there is none. k is in TotalSpace, and tentative says
// whether tentative totals count.
func (c *Counters) LastPeriod(k txn.Key, l *algo.Limit, tentative bool) (last record.Period) {
	c.tx.Range(k, func(subkey []byte, v txn.Value) {
		p, ok := record.DecodePeriod(subkey)
		if !ok || !bytes.Equal(p.Limit, l.Ident()) {
			return
		}
		t, err := record.PeekTotal(v.Head)
		c.tx.Decoded(err)
		if t.Start > c.tx.Date() {
			return
		}
		if t.Tentative && !tentative {
			return
		}
		if p.End > last.End || (p.End == last.End && p.Kind == record.OfTotal) {
			last.Kind = p.Kind
			last.End = p.End
		}
	})
	return last
}

// CyclePeriod is Period for a billing cycle of a rule, which may also follow tentative totals.
func (c *Counters) CyclePeriod(k txn.Key, l *algo.Limit, tentative bool) (p algo.Period) {
	c.viewCycle(k, l, tentative, func(s algo.State) { p = l.PeriodAt(s, c.tx.Now, c.tx.Offset) })
	return p
}

func (c *Counters) viewCycle(k txn.Key, l *algo.Limit, tentative bool, fn func(algo.State)) {
	var end int64
	date, subkey := c.tx.Date(), c.subkey(k, l)
	c.tx.View(k, subkey, func(v txn.Value) {
		s := algo.State{Head: v.Head}
		end = s.WindowEnd()
		if end > date {
			fn(s)
		}
	})
	if end > date {
		return
	}
	if last := c.LastPeriod(c.tx.Key(record.TotalSpace, k.Name), l, tentative); last.End > end {
		fn(algo.UnusedUntil(last.End))
		return
	}
	c.tx.View(k, subkey, func(v txn.Value) { fn(algo.State{Head: v.Head}) })
}
