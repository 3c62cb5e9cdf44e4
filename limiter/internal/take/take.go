// Package take decides the calls that bring their own limit: CL.THROTTLE, RL.TAKE and RL.TAKEALL,
// quota leases and drains. It also has the operations on whole keys, such as DEL and TTL. It knows
// nothing of policies, billing or scripts.
//
// # Terms
//
//   - To take is to charge a cost to a limit if the limit admits it. A negative cost is a refund.
//   - A verdict is the answer: allowed or denied, with what is left and how long to wait.
//   - To peek is to decide without charging.
//   - A part is one limit of a call. All parts are charged, or none is.
//   - A stored charge is what a call with an ID has paid, and its answer; see id.go.
//   - A quota lease is a charge whose size the leader chooses; see lease.go.
//   - A drain lowers what is left of a limit to a given number.
package take

import (
	"limitd/algo"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/state"
)

// Taker decides calls in a transaction.
type Taker struct {
	tx       *state.Tx
	counters *counter.Counters
}

// New returns the taker of tx, whose counters are given.
func New(tx *state.Tx, counters *counter.Counters) Taker { return Taker{tx: tx, counters: counters} }

// Take decides a call on one limit, and sets its verdict. A denial is not an error: an error says
// that the result could not be stored, that the call's ID belongs to another call, or that a refund
// names an unknown ID.
func (t *Taker) Take(c *call.Call) error {
	c.At = t.tx.Now
	c.N = 0
	switch {
	case len(c.ID) > 0 && c.Cost < 0:
		return t.refundID(c)
	case c.Peek:
		c.Verdict = t.counters.Peek(call.KeyOf(c), &c.Limit, c.Cost)
		return nil
	case len(c.ID) > 0:
		parts := [1]call.Part{call.AsPart(c)}
		err := t.takeParts(c, parts[:])
		c.Verdict = parts[0].Verdict
		return err
	case c.Cost < 0:
		return t.refund(c)
	}
	return t.charge(c)
}

// charge decides the cost of a call on its limit, and stores the result if it is admitted.
func (t *Taker) charge(c *call.Call) error {
	_, _, err := t.counters.Charge(call.KeyOf(c), &c.Limit, counter.Charge{Cost: c.Cost, Force: c.Force}, &c.Verdict)
	return err
}

// refund returns units without naming the charge that took them.
func (t *Taker) refund(c *call.Call) error {
	var before int64
	if c.CountRefund {
		before = t.counters.Refundable(call.KeyOf(c), &c.Limit)
	}
	if err := t.charge(c); err != nil {
		return err
	}
	if c.CountRefund {
		c.N = before - t.counters.Refundable(call.KeyOf(c), &c.Limit)
	}
	call.AwaitEntry(c, t.tx)
	return nil
}

// TakeAll decides the parts of a call on the same state and time. It charges them only if all are
// admitted and all can be stored.
func (t *Taker) TakeAll(c *call.Call) (err error) {
	c.At = t.tx.Now
	if c.Peek {
		t.PeekParts(c)
	} else {
		err = t.takeParts(c, c.Parts)
	}
	call.ConcludeParts(c)
	return err
}

// takeParts charges all parts or none.
func (t *Taker) takeParts(c *call.Call, parts []call.Part) error {
	if len(c.ID) > 0 {
		return t.takePartsOnce(c, parts)
	}
	if !t.peekParts(c.NS, parts, nil) && !c.Force {
		return nil
	}
	return t.tx.Atomically(func() error {
		for i := range parts {
			if _, err := t.chargePart(c, &parts[i], 0); err != nil {
				return err
			}
		}
		return nil
	})
}

// chargePart charges one part and sets its verdict. With a tag other than 0, the counter tracks
// the charge, so that it can be refunded by its receipt.
func (t *Taker) chargePart(c *call.Call, p *call.Part, tag uint64) (algo.Receipt, error) {
	q := counter.Charge{Cost: p.Cost, Force: c.Force, Tag: tag}
	receipt, _, err := t.counters.Charge(call.PartKey(p, c.NS), &p.Limit, q, &p.Verdict)
	return receipt, err
}

// PeekParts sets the verdicts that the parts of a call have without a charge, and reports whether
// all would be admitted.
func (t *Taker) PeekParts(c *call.Call) bool { return t.peekParts(c.NS, c.Parts, nil) }

// peekParts is PeekParts, except that the parts which stored has paid for keep their verdict.
// stored may be nil.
func (t *Taker) peekParts(ns uint8, parts []call.Part, stored *storedCharge) bool {
	allowed := true
	for i := range parts {
		p := &parts[i]
		if stored != nil && stored.paid(i) {
			p.Verdict = stored.Parts[i].Verdict
			continue
		}
		p.Verdict = t.counters.Peek(call.PartKey(p, ns), &p.Limit, p.Cost)
		allowed = allowed && p.Verdict.Allowed
	}
	if !allowed {
		for i := range parts {
			parts[i].Verdict.Delay = 0
		}
	}
	return allowed
}
