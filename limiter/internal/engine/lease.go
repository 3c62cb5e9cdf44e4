package engine

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"limitd/algo"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// A quota lease is an ordinary charge whose size the leader chooses. The holder spends the
// units from memory, so the cluster keeps nothing else about it. A lease with an ID is a
// stored charge, and a refund by that ID returns what was not spent.

// DefaultLeaseTTL is the validity of a lease that does not ask for another.
const DefaultLeaseTTL = time.Second

// LeaseTerms complete a Lease call, whose Cost is the least that it accepts.
type LeaseTerms struct {
	Max int64 // units
	TTL int64 // ns; 0: DefaultLeaseTTL

	Valid int64 // answer: ns for which the units may still be spent
}

// ValidMillis rounds down, so that a holder never spends too late.
func (t *LeaseTerms) ValidMillis() int64 { return t.Valid / 1e6 }

func validateLease(c *Call, maxTTL int64) error {
	switch b, a := c.Body, c.Limit.Algorithm; {
	case b == nil || a <= algo.Throttle || c.Peek || c.Force || b.IDTTL != 0 || c.namesHold():
		return errors.New("a lease needs a limit, and takes only MIN, ID and TTL")
	case a == algo.Leaky:
		return errors.New("a leaky limit cannot be leased, because it gives each call its own delay: use gcra")
	case a == algo.Concurrent:
		return errors.New("a concurrent limit cannot be leased: take a permit with RL.RESERVE")
	case b.Lease.Max < 1:
		return fmt.Errorf("max must be 1 or more, not %d: it is the most units to lease", b.Lease.Max)
	case c.Cost < 1 || c.Cost > b.Lease.Max:
		return fmt.Errorf("min must be from 1 to max (%d), not %d", b.Lease.Max, c.Cost)
	case b.Lease.TTL != 0 && (b.Lease.TTL < 1e6 || b.Lease.TTL > maxTTL):
		return errors.New("the ttl of a lease must be from 1ms to limits.max_hold")
	}
	return nil
}

// peekLease answers a lease as if nothing were granted, and reports whether its minimum is available.
func (r *Round) peekLease(c *Call) bool {
	c.At, c.N, c.Body.Lease.Valid = r.tx.Now, 0, 0
	c.Verdict = r.counters.Peek(c.key(), &c.Limit, c.Cost)
	return c.Verdict.Allowed
}

func (r *Round) leaseLocally(c *Call) bool {
	c.place(r.tx.Table)
	r.peekLease(c)
	return r.stands(&c.Verdict, false)
}

func countLease(c *Call, s *Counters) {
	if c.Verdict.Allowed && !c.Repeated {
		s.Leases.Add(1)
		s.LeasedUnits.Add(uint64(c.N))
	}
}

// lease charges as many units as are available, up to the call's maximum.
func (r *Round) lease(c *Call) {
	var ch *charge
	var tag uint64
	if len(c.ID) > 0 {
		if ch = r.chargeFor(c, []Part{{Key: c.Key, Limit: c.Limit}}); c.Repeated {
			r.repeatLease(c)
		}
		if c.Status == IDTaken {
			c.Detail = idTakenText + "key, limit, max, MIN and TTL"
		}
		if ch == nil {
			return
		}
		tag = r.tx.NewTag()
	}
	if !r.peekLease(c) {
		return
	}
	terms := &c.Body.Lease
	units := min(terms.Max, c.Verdict.Remaining)
	r.atomically(c, func() {
		receipt := r.charge(c, c.key(), &c.Limit, units, tag, false, &c.Verdict)
		if c.Status != OK || !c.Verdict.Allowed {
			return
		}
		longest := c.Limit.PeriodLength()
		if c.Limit.Algorithm == algo.Fixed {
			longest = c.Verdict.ResetAfter
		}
		c.N, terms.Valid = units, min(cmp.Or(terms.TTL, int64(DefaultLeaseTTL)), longest)
		if mutant.On("lease-not-paid") {
			c.N = terms.Max
		}
		if ch != nil {
			ch.Parts[0] = record.Charged{Place: ch.Parts[0].Place, Cost: units, Receipt: receipt, Verdict: c.Verdict}
			ch.Leased, ch.Valid = c.N, terms.Valid
			r.remember(c, ch)
		}
	})
}

// repeatLease answers with the stored grant and what is left of its validity. A refund ends
// the validity, because the returned units may already belong to another caller.
func (r *Round) repeatLease(c *Call) {
	digest := digestOf(c)
	for _, ch := range r.charges(c) {
		if ch.Digest != digest {
			continue
		}
		c.N, c.Verdict, c.Body.Lease.Valid = ch.Leased, ch.Parts[0].Verdict, max(0, ch.At+ch.Valid-r.tx.Now)
		if mutant.On("lease-extended") {
			c.Body.Lease.Valid = ch.Valid
		}
		if ch.Parts[0].Refunded {
			c.Body.Lease.Valid = 0
		}
		return
	}
}

var leaseArgs = codec{
	func(dst []byte, c *Call) []byte {
		return appendVarints(appendString(dst, c.Limit.String()), c.Cost, c.Body.Lease.Max, c.Body.Lease.TTL)
	},
	func(r *frameReader, c *Call) {
		c.Limit, c.Cost = r.limit(), r.varint()
		c.body().Lease = LeaseTerms{Max: r.varint(), TTL: r.varint()}
	},
}

var leaseAnswer = codec{
	func(dst []byte, c *Call) []byte {
		return append(appendVarints(appendVerdict(dst, &c.Verdict), c.At, c.N, c.Body.Lease.Valid), oneIf(c.Repeated))
	},
	func(r *frameReader, c *Call) {
		r.verdict(&c.Verdict)
		c.At, c.N, c.Body.Lease.Valid, c.Repeated = r.varint(), r.varint(), r.varint(), r.byte() == 1
	},
}
