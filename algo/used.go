package algo

import (
	"encoding/binary"
	"math/bits"
)

// Dated says that l counts in calendar windows, so that a decision needs the offset.
func (l *Limit) Dated() bool { return l.expr != nil && l.calendar != nil }

// Used is what a record holds against its limit at now: ns of debt for the times of
// gcra, token, leaky and CL.THROTTLE, else units (of sliding those of both windows as
// they count now, rounded up). It is 0 for a state or identity that cannot be read.
func Used(ident, state []byte, now, offset int64) int64 {
	return Usage(ident, State{Head: state}, now, offset)
}

// Usage is [Used] for a state that may be in two parts.
func Usage(ident []byte, s State, now, offset int64) int64 {
	id, err := ReadIdent(ident)
	if err != nil {
		return 0
	}
	state := new(ledgers).split(id.Algorithm, s.Head)
	switch id.Algorithm {
	case Fixed:
		if id.period > 0 {
			offset = 0
		}
		if len(state) != fixedSize || int64(binary.LittleEndian.Uint64(state)) <= now+offset {
			return 0
		}
		return int64(binary.LittleEndian.Uint64(state[8:]))
	case Sliding:
		s, ok := readSliding(state, now, id.period)
		if !ok {
			return 0
		}
		hi, lo := bits.Mul64(uint64(s.prev), uint64(id.period-max(0, now-s.start)))
		weighed, rest := bits.Div64(hi, lo, uint64(id.period)) // at most prev
		if rest > 0 {
			weighed++
		}
		return s.cur + int64(weighed)
	case Log:
		if log, ok := readLog(s, now-id.period); ok {
			return log.used
		}
		return 0
	}
	if len(state) != tatSize && len(state) != id.Algorithm.coreSize() {
		return 0
	}
	return max(0, word(state, 0)-now)
}

// Refundable is the most units that a refund without a receipt can return from a state.
func (l *Limit) Refundable(s State, now, offset int64) int64 {
	core, interval := new(ledgers).split(l.Algorithm, s.Head), l.Interval
	switch l.Algorithm {
	case Sliding:
		counts, _ := readSliding(core, now, l.period)
		return counts.cur + counts.prev
	case GCRA, Token:
		if b, ok := readBucket(core); ok {
			interval = b.interval
		}
	}
	return ceilDiv(Usage(l.Ident(), s, now, offset), max(1, interval))
}
