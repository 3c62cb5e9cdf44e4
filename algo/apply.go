package algo

import "encoding/binary"

// State is the bytes of a record: Head followed by Tail. Only a log may have a Tail, which
// lets a caller append to a long log without copying it. Both are empty for no record.
type State struct{ Head, Tail []byte }

// Len is the size of the state in bytes.
func (s State) Len() int { return len(s.Head) + len(s.Tail) }

// Request is the input of [Limit.Apply] and [Limit.Undo].
type Request struct {
	Now    int64 // cluster time, ns
	Offset int64 // the date is Now + Offset
	Cost   int64 // 0 asks, a negative cost refunds

	// Tag asks to track the charge for [Limit.Undo]. It is below 2^63 and differs from
	// every earlier tag used on the record. 0 does not track.
	Tag uint64
	// Legacy creates only the state layouts that entry version 2 allows. They cannot
	// track charges or carry usage between rates.
	Legacy bool
}

// Mark locates a tracked charge in its record. The zero Mark is an untracked charge.
type Mark struct {
	Tag uint64 // of the record's ledger, or of the log entry
	End int64  // ledger position after the charge
}

// Apply is [Limit.DecideInto] with all options. It returns the mark of a tracked charge.
func (l *Limit) Apply(v *Verdict, e *Effect, s State, q *Request, buf []byte) Mark {
	switch {
	case l.Algorithm < Throttle || l.Algorithm > Concurrent:
		panic(l.unmade())
	case l.Burst == 0:
		l.zero(v, q.Cost)
		return Mark{}
	case l.Algorithm == Throttle:
		l.gcra(v, e, s.Head, q.Now, q.Cost, buf)
		return Mark{}
	case l.Algorithm == Concurrent:
		l.permits(v, q.Cost)
		return Mark{}
	case l.Algorithm == Log:
		return l.log(v, e, s, q, buf)
	case len(s.Head) > l.Algorithm.coreSize() || q.Tag != 0:
		return l.applyTracked(v, e, s.Head, q, buf)
	}
	l.applyCore(v, e, s.Head, q, buf)
	return Mark{}
}

// applyCore decides on a state without its ledgers.
func (l *Limit) applyCore(v *Verdict, e *Effect, core []byte, q *Request, buf []byte) {
	switch l.Algorithm {
	case GCRA, Token:
		l.bucket(v, e, core, q, buf)
	case Leaky:
		l.leaky(v, e, core, q.Now, q.Cost, buf)
	case Fixed:
		l.fixed(v, e, core, q.Now, q.Offset, q.Cost, buf)
	case Sliding:
		l.sliding(v, e, core, q.Now, q.Cost, buf)
	}
}

// applyTracked decides on a state that has ledgers or is to get one, and keeps them current.
func (l *Limit) applyTracked(v *Verdict, e *Effect, state []byte, q *Request, buf []byte) (m Mark) {
	var all ledgers
	l.applyCore(v, e, all.split(l.Algorithm, state), q, buf)
	if len(e.State) != l.Algorithm.coreSize() || q.Legacy { // no change, or a legacy state
		return m
	}
	if q.Cost > 0 {
		at := q.Now
		if l.Algorithm == Sliding {
			at = word(e.State, 0)
		}
		amount := q.Cost
		if l.Algorithm == Leaky {
			amount *= l.Interval
		}
		m = all.of(l, at).charge(amount, l.held(e.State, q.Now), q.Tag)
	}
	e.State = all.append(e.State)
	return m
}

// held is the amount that a state holds just after a charge, as its ledger counts it.
func (l *Limit) held(core []byte, now int64) int64 {
	switch l.Algorithm {
	case GCRA, Token:
		b, _ := readBucket(core)
		return b.units()
	case Leaky:
		return word(core, 0) - now
	}
	return word(core, 1)
}

// coreSize is the size of a state without its ledgers. A log has no fixed size.
func (a Algorithm) coreSize() int {
	switch a {
	case GCRA, Token:
		return bucketSize
	case Fixed:
		return fixedSize
	case Sliding:
		return slidingSize
	}
	return tatSize
}

// word reads the i-th 8-byte integer of a state.
func word(state []byte, i int) int64 { return int64(binary.LittleEndian.Uint64(state[8*i:])) }

func appendWord(dst []byte, n int64) []byte { return binary.LittleEndian.AppendUint64(dst, uint64(n)) }

// ceilDiv divides n >= 0 by d > 0, rounding up.
func ceilDiv(n, d int64) int64 { return n/d + min(1, n%d) }
