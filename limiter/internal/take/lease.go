package take

import (
	"cmp"

	"limitd/algo"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
)

// A quota lease is an ordinary charge whose size the leader chooses. The holder spends the
// units from memory, so the cluster keeps nothing else about it. A lease with an ID is a
// stored charge, and a refund by that ID returns what was not spent.

var errLeaseID = &call.Error{Status: call.IDTaken, Text: call.IDTakenText + "key, limit, max, MIN and TTL"}

// Lease charges as many units as are available, up to the call's maximum.
func (t *Taker) Lease(c *call.Call) error {
	if len(c.ID) == 0 {
		return t.grantLease(c, nil, 0)
	}
	stored, err := t.chargeFor(c, []call.Part{{Key: c.Key, Limit: c.Limit}})
	if err != nil {
		return errLeaseID
	}
	if c.Repeated {
		t.repeatLease(c)
		return nil
	}
	return t.grantLease(c, stored, t.tx.NewTag())
}

// peekLease answers a lease as if nothing were granted, and reports whether its minimum is available.
func (t *Taker) peekLease(c *call.Call) bool {
	c.At = t.tx.Now
	c.N = 0
	c.Body.Lease.Valid = 0
	c.Verdict = t.counters.Peek(call.KeyOf(c), &c.Limit, c.Cost)
	return c.Verdict.Allowed
}

// grantLease decides a lease that is not a repeat. Without an ID, stored is nil and tag is 0.
func (t *Taker) grantLease(c *call.Call, stored *storedCharge, tag uint64) error {
	if !t.peekLease(c) {
		return nil
	}
	terms := &c.Body.Lease
	units := min(terms.Max, c.Verdict.Remaining)
	return t.tx.Atomically(func() error {
		receipt, _, err := t.counters.Charge(call.KeyOf(c), &c.Limit, counter.Charge{Cost: units, Tag: tag}, &c.Verdict)
		if err != nil || !c.Verdict.Allowed {
			return err
		}
		longest := c.Limit.PeriodLength()
		if c.Limit.Algorithm == algo.Fixed {
			longest = c.Verdict.ResetAfter
		}
		c.N = units
		terms.Valid = min(cmp.Or(terms.TTL, int64(call.DefaultLeaseTTL)), longest)
		if stored == nil {
			return nil
		}
		stored.Parts[0] = record.Charged{Place: stored.Parts[0].Place, Cost: units, Receipt: receipt, Verdict: c.Verdict}
		stored.Leased = c.N
		stored.Valid = terms.Valid
		return t.remember(c, stored)
	})
}

// repeatLease answers with the stored grant and what is left of its validity. A refund ends
// the validity, because the returned units may already belong to another caller.
func (t *Taker) repeatLease(c *call.Call) {
	digest := call.Digest(c)
	for _, ch := range t.charges(c) {
		if ch.Digest != digest {
			continue
		}
		c.N = ch.Leased
		c.Verdict = ch.Parts[0].Verdict
		c.Body.Lease.Valid = max(0, ch.At+ch.Valid-t.tx.Now)
		if ch.Parts[0].Refunded {
			c.Body.Lease.Valid = 0
		}
		return
	}
}
