package algo

import (
	"encoding/binary"
	"math/bits"
)

// The sliding window counter: two windows of the period W, counted from the
// epoch, of which the older one weighs as much as of it lies within W before now.
//
// State: 24 bytes, little endian: the start of the current window in ns of
// cluster time, the units admitted in it (cur), those in the window before (prev).
// With e = time into the current window, in exact integers of 128 bits:
//
//	allowed = round(prev*(W-e)/W) + cur + cost <= limit
//
// round is the ceiling by default and the floor with round=down. Both use the same
// record, so its expiry and ResetAfter do not depend on the rounding.
//
// The estimate assumes that the older window's units came evenly. The record
// means nothing when both windows have passed.

const slidingSize = 24

// slidingState is the record as it is at some time in the window.
type slidingState struct {
	start, cur, prev int64
}

// readSliding reads a state and turns it over to now. A state of any other
// length, or with numbers that no charge makes, was not written here: it denies
// until its two windows have passed, or the key is reset.
func readSliding(state []byte, now, period int64) (s slidingState, ok bool) {
	at := now - mod(now, period)
	if len(state) == 0 {
		return slidingState{start: at}, true
	}
	if len(state) != slidingSize {
		return slidingState{start: at}, false
	}
	s = slidingState{
		start: int64(binary.LittleEndian.Uint64(state)),
		cur:   int64(binary.LittleEndian.Uint64(state[8:])),
		prev:  int64(binary.LittleEndian.Uint64(state[16:])),
	}
	if s.cur < 0 || s.prev < 0 || s.cur > maxUnits || s.prev > maxUnits ||
		s.start < -maxSpan || s.start >= maxSpan || s.start%period != 0 {
		return s, false
	}
	switch {
	case s.start >= at: // later only where now is an estimate: cluster time does not go back
	case at-s.start == period:
		s = slidingState{start: at, prev: s.cur}
	default:
		s = slidingState{start: at}
	}
	return s, true
}

// sliding fills in v and e, which are zero.
func (l Limit) sliding(v *Verdict, e *Effect, state []byte, now, cost int64, buf []byte) {
	w := l.period
	v.Limit = l.Burst
	if !decidable(now, 0) {
		v.RetryAfter = Never
		return
	}
	s, ok := readSliding(state, now, w)
	if !ok {
		l.unreadable(v, cost)
		return
	}
	into := max(0, now-s.start)
	switch {
	case cost < 0:
		v.Allowed = true
		back := units(-cost, s.cur+s.prev) // at most what is used
		s.cur, back = s.cur-min(s.cur, back), back-min(s.cur, back)
		s.prev -= back
		e.replaceSliding(s, now, w, buf)
	case cost > l.Burst:
		v.RetryAfter = Never
	case l.share(s.prev, w-into)+s.cur+cost > l.Burst:
		v.RetryAfter = l.slidingWait(s, now, l.Burst-cost)
	case cost == 0:
		v.Allowed = true
	default:
		v.Allowed = true
		s.cur += cost
		e.replaceSliding(s, now, w, buf)
	}
	v.Remaining = max(0, l.Burst-s.cur-l.share(s.prev, w-into))
	v.ResetAfter = max(0, s.expiry(now, w)-now)
}

// expiry is when nothing of s counts any more; now, if nothing does.
func (s slidingState) expiry(now, w int64) int64 {
	switch {
	case s.cur > 0:
		return s.start + 2*w
	case s.prev > 0:
		return s.start + w
	}
	return now
}

// RoundsDown reports whether l has the option round=down.
func (l Limit) RoundsDown() bool { return l.expr != nil && l.roundDown }

// share is what n units of the previous window count for when left ns of the current
// window remain.
func (l Limit) share(n, left int64) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(left))
	q, rest := bits.Div64(hi, lo, uint64(l.period)) // at most n
	if rest > 0 && !l.roundDown {
		q++
	}
	return int64(q)
}

// slidingWait is the time until at most room units are used, which is not so at now.
func (l Limit) slidingWait(s slidingState, now, room int64) int64 {
	if s.cur <= room { // the older window's share shrinks to what is left
		return s.start + l.shrunk(s.prev, room-s.cur) - now
	}
	return s.start + l.period + l.shrunk(s.cur, room) - now // and of the next window, this one is the older
}

// shrunk is the first time e into a window, 0 to W, at which the share of n units is room
// or less: n*(W-e) <= room*W, or n*(W-e) < (room+1)*W with round=down.
func (l Limit) shrunk(n, room int64) int64 {
	if n <= room {
		return 0
	}
	if l.roundDown {
		room++
	}
	hi, lo := bits.Mul64(uint64(room), uint64(l.period)) // room <= n, so the quotient is at most W
	left, rest := bits.Div64(hi, lo, uint64(n))
	if l.roundDown && rest == 0 {
		left--
	}
	return l.period - int64(left)
}

func (e *Effect) replaceSliding(s slidingState, now, w int64, buf []byte) {
	e.Op = Replace
	e.State = binary.LittleEndian.AppendUint64(buf[:0], uint64(s.start))
	e.State = binary.LittleEndian.AppendUint64(e.State, uint64(s.cur))
	e.State = binary.LittleEndian.AppendUint64(e.State, uint64(s.prev))
	e.Expiry = s.expiry(now, w)
}
