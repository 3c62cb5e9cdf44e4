// Package counter peeks at, charges and refunds one limit of one key, with the units that holds
// have set aside on it. Package algo has the arithmetic, and this one the records.
//
// A hold reserves units until it is settled or expires. Nothing is written when it expires, so the
// units held on a limit cannot be one number. They are a two-level tree ordered by expiry, and a
// decision sums the part that is still live (held.go).
package counter

import (
	"bytes"
	"errors"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

var (
	ErrLogFull   = errors.New("the log has as many entries as it may")
	ErrUpgrading = errors.New("not all members can cut a log of this size")
)

// Counters are the limits' records in a transaction.
type Counters struct {
	tx *state.Tx

	holding bool // the transaction has set units aside
	metHold bool
	tree    heldTree
}

// New returns the counters of tx. Call Reset whenever tx begins.
func New(tx *state.Tx) Counters { return Counters{tx: tx} }

// Reset forgets the previous transaction.
func (c *Counters) Reset() {
	c.holding = false
	c.metHold = false
}

// Stack takes over the state of the round below. Call it after [state.Tx.Stack].
func (c *Counters) Stack(below *Counters) { c.holding = below.holding }

// Same reports whether two limits share a counter.
func Same(a, b algo.Limit) bool { return bytes.Equal(a.Ident(), b.Ident()) }

// Among reports whether l shares its counter with one of the limits.
func Among(limits []algo.Limit, l algo.Limit) bool {
	return slices.ContainsFunc(limits, func(other algo.Limit) bool { return Same(other, l) })
}

// Recording returns l, with a fixed limit of 0 raised to 1 so that forced charges are stored.
func Recording(l *algo.Limit) algo.Limit {
	counter := *l
	if l.Algorithm == algo.Fixed {
		counter.Burst = max(1, l.Burst)
	}
	return counter
}

// subkey returns the subkey of a limit's record. A calendar record that an older release
// stored under an irregular zone name stays in use until its window ends.
func (c *Counters) subkey(k txn.Key, l *algo.Limit) []byte {
	if !l.Dated() {
		return l.Ident()
	}
	if _, _, ok := c.tx.Get(k, l.Ident()); ok {
		return l.Ident()
	}
	var old []byte
	c.tx.Range(k, func(subkey []byte, _ txn.Value) {
		if l.Respells(subkey) && slices.Compare(subkey, old) > 0 {
			old = slices.Clone(subkey)
		}
	})
	if old == nil {
		return l.Ident()
	}
	return old
}

// View calls fn with the state of a limit's record, in place.
func (c *Counters) View(k txn.Key, l *algo.Limit, fn func(algo.State)) {
	if k.NS == record.PolicySpace && l.Cyclic() {
		c.viewCycle(k, l, false, fn)
		return
	}
	c.tx.View(k, c.subkey(k, l), func(v txn.Value) { fn(algo.State{Head: v.Head, Tail: v.Tail}) })
}

// Period returns the present window of a fixed limit.
func (c *Counters) Period(k txn.Key, l *algo.Limit) (p algo.Period) {
	c.View(k, l, func(s algo.State) { p = l.PeriodAt(s, c.tx.Now, c.tx.Offset) })
	return p
}

// Refundable returns the units that a refund could return.
func (c *Counters) Refundable(k txn.Key, l *algo.Limit) (units int64) {
	c.View(k, l, func(s algo.State) { units = l.Refundable(s, c.tx.Now, c.tx.Offset) })
	return units
}

// Peek reports whether cost would be admitted, and what is left without it.
func (c *Counters) Peek(k txn.Key, l *algo.Limit, cost int64) (v algo.Verdict) {
	held := c.Held(k, l.HeldIdent())
	c.View(k, l, func(s algo.State) {
		q := algo.Request{Now: c.tx.Now, Offset: c.tx.Offset, Cost: cost, Legacy: true}
		l.Apply(&v, &algo.Effect{}, s, &q, c.tx.Scratch)
		if v.Allowed && cost > 0 {
			var left algo.Verdict
			q.Cost = 0
			l.Apply(&left, &algo.Effect{}, s, &q, c.tx.Scratch)
			v.Remaining = left.Remaining
			v.ResetAfter = left.ResetAfter
		}
		if held.Units > 0 {
			c.withHolds(&v, l, s, cost, held)
		}
	})
	return v
}

// Charge is a cost, and how to record it.
type Charge struct {
	Cost  int64
	Force bool   // even past the limit
	Tag   uint64 // if not 0, the counter tracks the charge for a refund
	Class state.Class
}

// Charge decides a cost on a limit and its holds, stores the result and sets v. If the cost is
// admitted, left is what remains when holds are not counted.
func (c *Counters) Charge(k txn.Key, l *algo.Limit, q Charge, v *algo.Verdict) (_ algo.Receipt, left int64, _ error) {
	held := c.Held(k, l.HeldIdent()).Units
	if held > 0 && q.Cost > 0 && !q.Force {
		*v = c.Peek(k, l, q.Cost)
		if !v.Allowed {
			return algo.Receipt{}, v.Remaining, nil
		}
	}
	receipt, err := c.Apply(k, l, q, v)
	left = v.Remaining
	v.Remaining = max(0, left-held)
	return receipt, left, err
}

// Apply is Charge without regard to holds.
func (c *Counters) Apply(k txn.Key, l *algo.Limit, q Charge, v *algo.Verdict) (algo.Receipt, error) {
	tx := c.tx
	var e algo.Effect
	var mark algo.Mark
	size := 0
	*v = algo.Verdict{}
	c.View(k, l, func(s algo.State) {
		size = s.Len()
		request := algo.Request{Now: tx.Now, Offset: tx.Offset, Cost: q.Cost, Tag: q.Tag, Legacy: tx.Legacy()}
		if q.Force {
			mark = l.Force(v, &e, s, request, tx.Scratch)
		} else {
			mark = l.Apply(v, &e, s, &request, tx.Scratch)
		}
	})
	receipt := algo.Receipt{Mark: mark, At: tx.Now, Until: e.Expiry, Interval: l.Interval}
	if q.Cost > 0 && e.Entries > tx.Config.MaxLogEntries {
		return receipt, ErrLogFull
	}
	if e.Op == algo.None {
		return receipt, nil
	}
	if q.Cost > 0 {
		if err := tx.Room(q.Class, k, growth(l, &e, size), size == 0); err != nil {
			return receipt, err
		}
	}
	subkey := c.subkey(k, l)
	if err := c.store(k, subkey, &e, size); err != nil {
		return receipt, err
	}
	tx.CountUncommitted(k, subkey, q.Cost, v.Limit)
	return receipt, nil
}

// Undo returns up to the last units of a tracked charge, sets v, and says how many came back.
// With 0 units it only reads.
func (c *Counters) Undo(k txn.Key, l *algo.Limit, units int64, receipt algo.Receipt, v *algo.Verdict) (returned int64, _ error) {
	e, size, returned := c.undo(k, l, units, receipt, v)
	return returned, c.store(k, c.subkey(k, l), &e, size)
}

// UndoUnits is Undo, but leaves the record as it is unless a whole unit comes back.
func (c *Counters) UndoUnits(k txn.Key, l *algo.Limit, units int64, receipt algo.Receipt) (returned int64, _ error) {
	e, size, returned := c.undo(k, l, units, receipt, &algo.Verdict{})
	if returned <= 0 {
		return returned, nil
	}
	return returned, c.store(k, c.subkey(k, l), &e, size)
}

func (c *Counters) undo(k txn.Key, l *algo.Limit, units int64, receipt algo.Receipt, v *algo.Verdict) (e algo.Effect, size int, returned int64) {
	c.View(k, l, func(s algo.State) {
		size = s.Len()
		*v, e, returned = l.Undo(s, &algo.Request{Now: c.tx.Now, Offset: c.tx.Offset, Cost: -units}, receipt, c.tx.Scratch)
	})
	return e, size, returned
}

// Pause makes a limit admit nothing for a while. It ignores holds, so that ending one admits nothing early.
func (c *Counters) Pause(k txn.Key, l *algo.Limit, duration int64) error {
	var e algo.Effect
	size := 0
	c.View(k, l, func(s algo.State) {
		size = s.Len()
		l.Pause(&e, s, algo.Request{Now: c.tx.Now, Offset: c.tx.Offset}, duration, c.tx.Scratch)
	})
	if e.Op == algo.None {
		return nil
	}
	if err := c.tx.Room(state.Ordinary, k, growth(l, &e, size), size == 0); err != nil {
		return err
	}
	return c.store(k, l.Ident(), &e, size)
}

// LogIsFull reports whether another entry would exceed the bound on a log.
func (c *Counters) LogIsFull(k txn.Key, l *algo.Limit) bool {
	var e algo.Effect
	c.View(k, l, func(s algo.State) {
		l.Force(&algo.Verdict{}, &e, s, algo.Request{Now: c.tx.Now, Offset: c.tx.Offset, Cost: 1, Tag: 1}, c.tx.Scratch)
	})
	return e.Entries > c.tx.Config.MaxLogEntries
}

// growth is the bytes that an effect adds to a state of size bytes. Only logs grow without
// bound, so an existing counter of another algorithm keeps working when memory is full.
func growth(l *algo.Limit, e *algo.Effect, size int) int {
	switch {
	case size == 0:
		return len(l.Ident()) + len(e.State)
	case l.Algorithm != algo.Log:
		return 0
	case e.Op == algo.Replace:
		return len(e.State) - size
	}
	return len(e.State) - e.Drop - e.Cut
}

// Below fsm.VersionCut, cutting the end of a log rewrites the whole record. wholeState is the largest
// state, in bytes, for which that is allowed.
const wholeState = 4096 * algo.LogEntry

// store writes the effect of a decision on a state of size bytes.
func (c *Counters) store(k txn.Key, subkey []byte, e *algo.Effect, size int) error {
	tx := c.tx
	if err := tx.Err(); err != nil {
		return err
	}
	if cap(e.State) > cap(tx.Scratch) {
		tx.Scratch = e.State[:0]
	}
	switch {
	case e.Op == algo.None:
		return nil
	case e.Op == algo.Replace:
		return tx.Put(k, subkey, e.State, e.Expiry)
	case e.Cut == 0 || tx.Turn.Version >= fsm.VersionCut:
		return tx.Splice(k, subkey, e.Drop, e.Cut, e.State, e.Expiry)
	case size > wholeState:
		return ErrUpgrading
	}
	stored, _, _ := tx.Get(k, subkey)
	if len(stored) != size {
		return txn.ErrRange
	}
	return tx.Put(k, subkey, slices.Concat(stored[e.Drop:size-e.Cut], e.State), e.Expiry)
}
