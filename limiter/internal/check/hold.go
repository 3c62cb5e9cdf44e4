package check

import (
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
)

// Holds reserves plain limits, and settles and refunds in a transaction.
type Holds struct {
	store
	spending
	counters *counter.Counters
	rules    *rule.Rules
	taker    *take.Taker
}

// NewHolds returns the holds of a transaction.
func NewHolds(p Parts) Holds {
	return Holds{store: storeOf(p), counters: p.Counters, rules: p.Rules, taker: p.Taker}
}

// Exists reports whether the name of a call's hold is in use.
func (hs *Holds) Exists(c *call.Call) bool { return hs.findHold(nameOf(c), c.NS) != nil }

// Reserve decides a TakeAll that names a hold. It holds the cost on all limits, or on none.
func (hs *Holds) Reserve(c *call.Call) (err error) {
	c.At = hs.tx.Now
	digest := call.Digest(c)
	if h := hs.findHold(nameOf(c), c.NS); h != nil {
		err = hs.repeatReserve(c, h, digest)
	} else if hs.taker.PeekParts(c) {
		err = hs.tx.Atomically(func() error { return hs.holdParts(c, digest) })
	}
	call.ConcludeParts(c)
	return err
}

func (hs *Holds) holdParts(c *call.Call, digest [16]byte) error {
	h := hs.newHold(c, c.NS, digest)
	for i := range c.Parts {
		p := &c.Parts[i]
		p.Verdict.Remaining -= p.Cost
		held, err := hs.counters.Hold(state.Ordinary, call.PartKey(p, c.NS), &p.Limit, p.Cost, h.Until)
		if err != nil {
			return err
		}
		h.Claims = append(h.Claims, record.Claim{
			Terms: policy.Terms{Charge: policy.ChargeCommit, Cost: -1}, Key: p.Key, Units: p.Cost, Limits: []record.HeldLimit{held},
		})
	}
	return hs.createHold(c, h, state.Ordinary)
}
