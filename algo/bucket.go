package algo

import (
	"math"
	"math/bits"
)

// The gcra and token algorithms run the arithmetic of gcra.go on a state that also holds
// the emission interval and the time of the last charge. A call with another rate converts
// the units that were in use after that charge to its own interval:
//
//	tat' = at + ceil((tat - at) * T' / T)
//
// So used units carry over, and refill since the last charge runs at the caller's rate.
// The record still expires at the stored tat, because a denial writes nothing; no wait in
// an answer goes beyond that. A legacy state is the tat alone, and is read as if it had
// been written at the caller's rate.

const bucketSize = 24

type bucketState struct {
	tat      int64
	interval int64 // of the last charge
	at       int64 // time of the last charge
}

func readBucket(state []byte) (b bucketState, ok bool) {
	if len(state) != bucketSize {
		return b, false
	}
	b = bucketState{word(state, 0), word(state, 1), word(state, 2)}
	return b, 1 <= b.interval && b.interval <= maxSpan && b.at <= b.tat && uint64(b.tat-b.at) <= maxSpan
}

// units is the number of units in use after the last charge, rounded up.
func (b bucketState) units() int64 { return ceilDiv(max(0, b.tat-b.at), b.interval) }

// debtAt is the time from now until the bucket would be full with another emission interval.
func (b bucketState) debtAt(now, interval int64) int64 {
	hi, lo := bits.Mul64(uint64(b.tat-b.at), uint64(interval))
	if hi >= uint64(b.interval) {
		return math.MaxInt64
	}
	debt, rest := bits.Div64(hi, lo, uint64(b.interval))
	debt = min(debt, 3*maxSpan) + min(1, rest)
	if now < b.at { // a follower's clock can be behind its state
		return int64(min(min(debt, math.MaxInt64)+min(uint64(b.at-now), math.MaxInt64), math.MaxInt64))
	}
	return int64(min(debt-min(debt, uint64(now-b.at)), math.MaxInt64))
}

// bucket fills in v and e, which are zero.
func (l *Limit) bucket(v *Verdict, e *Effect, state []byte, q *Request, buf []byte) {
	b, ok := readBucket(state)
	switch {
	case !ok: // no record, a legacy state, or one that gcra refuses
		l.gcra(v, e, state, q.Now, q.Cost, buf)
	case q.Cost < 0:
		// A refund keeps the stored rate. Adopting a faster one would refill other units.
		stored := Limit{Interval: b.interval, Burst: 1}
		stored.gcra(&Verdict{}, e, state[:tatSize], q.Now, q.Cost, buf)
		b.tat = e.Expiry
		e.replaceBucket(b, buf)
		l.afterRefund(v, State{Head: e.State}, q)
	case b.interval == l.Interval || b.tat <= q.Now:
		l.gcra(v, e, state[:tatSize], q.Now, q.Cost, buf)
	default:
		var tat [tatSize]byte
		now, debt := q.Now, b.debtAt(q.Now, l.Interval)
		if debt > maxSpan { // certainly denied: count from 0 so that the sum fits
			now = 0
		}
		l.gcra(v, e, appendWord(tat[:0], now+min(debt, math.MaxInt64-max(0, now))), now, q.Cost, buf)
		if left := b.tat - q.Now; e.Op == None && left > 0 {
			v.RetryAfter, v.ResetAfter = min(v.RetryAfter, left), min(v.ResetAfter, left)
		}
	}
	if e.Op != None && q.Cost > 0 && !q.Legacy {
		e.replaceBucket(bucketState{e.Expiry, l.Interval, q.Now}, e.State)
	}
}

func (e *Effect) replaceBucket(b bucketState, buf []byte) {
	e.Op, e.Expiry = Replace, b.tat
	e.State = appendWord(appendWord(appendWord(buf[:0], b.tat), b.interval), min(b.at, b.tat))
}
