package take

import (
	"limitd/algo"
	"limitd/limiter/internal/call"
)

// The methods in this file answer a call from a node's applied state, in a read-only transaction.
// Each reports whether its answer stands; see [call.StandsLocally]. If not, the call goes to a round.

// smallState is the size up to which TakeLocally reads a limit's state without allocating.
const smallState = 64

// TakeLocally is Take for a denial, and on the leader for a peek.
func (t *Taker) TakeLocally(c *call.Call, leading bool) bool {
	peek := c.Cost == 0 || c.Peek
	if c.Cost < 0 || (peek && !leading) {
		return false
	}
	k := t.tx.Key(c.NS, c.Key)
	mayHold := c.Limit.Algorithm != algo.Throttle && t.counters.MayHold(c.NS)
	var v algo.Verdict
	if peek || mayHold || c.Limit.Algorithm == algo.Log {
		v = t.counters.Peek(k, &c.Limit, c.Cost)
	} else {
		// A flood of denials takes this path, so it reads the table directly. Peek would give the same denial.
		var room [smallState]byte
		var discarded algo.Effect
		stored, expiry, found := t.tx.Table.Get(k.Hash, c.NS, c.Key, c.Limit.Ident(), room[:0])
		if !found || expiry <= t.tx.Now {
			stored = nil
		}
		c.Limit.DecideInto(&v, &discarded, stored, t.tx.Now, t.tx.Offset, c.Cost, t.tx.Scratch)
	}
	if !call.StandsLocally(&v, peek, leading) {
		return false
	}
	c.Verdict = v
	c.At = t.tx.Now
	return true
}

// TakeAllLocally is TakeAll for a denial, and on the leader for a peek.
func (t *Taker) TakeAllLocally(c *call.Call, leading bool) bool {
	call.Place(c, t.tx.Table)
	t.PeekParts(c)
	call.ConcludeParts(c)
	c.At = t.tx.Now
	return call.StandsLocally(&c.Verdict, c.Peek, leading)
}

// LeaseLocally is Lease for a denial.
func (t *Taker) LeaseLocally(c *call.Call, leading bool) bool {
	call.Place(c, t.tx.Table)
	t.peekLease(c)
	return call.StandsLocally(&c.Verdict, false, leading)
}
