package check

import (
	"fmt"
	"math"

	"github.com/anishathalye/porcupine"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
)

// Porcupine's model "seen" judges a CL.THROTTLE key by its replies alone.
//
// A bucket's whole state is fullAt, the time at which it is full again. Its debt at time t is
// max(0, fullAt - t), and its capacity is T*burst. A call's price is T*cost. An admission adds its
// price to the debt, and a refund, whose price is negative, lowers the debt to no less than 0.
//
// Clients know neither value exactly. A reply gives a rounded debt, at some time during the
// operation. So the model keeps a span that contains fullAt, in harness time. Each operation narrows
// or moves the span, and an order of operations is rejected if the span becomes empty.

// seenState is what the replies so far imply about the bucket.
type seenState struct {
	fullAt    span
	lastFreed int64 // the latest end of a refund or reset
}

var (
	alreadyFull = span{minusInfinity, minusInfinity} // fullAt of an unused or deleted key
	noDebt      = span{0, 0}
)

// seenInput is an operation for seenModel.
type seenInput struct {
	*op
	decided      span       // the time that its decision used, as harness time
	maxStaleness int64      // of a denial
	initial      *seenState // if set, there is no operation, and this becomes the state
}

func (in seenInput) price() int64 { return in.throttle.Interval * in.throttle.Cost }

var seenModel = porcupine.Model{
	Init: func() any { return seenState{fullAt: alreadyFull, lastFreed: math.MinInt64} },
	Step: func(state, input, _ any) (bool, any) {
		in := input.(seenInput)
		if in.initial != nil {
			return true, *in.initial
		}
		next, possible := state.(seenState).step(in)
		return possible, next
	},
	Hash: func(state any) uint64 {
		const mixLo, mixHi = 0x9e3779b97f4a7c15, 0xd6e8feb86659fd93 // any large odd numbers
		s := state.(seenState)
		return uint64(s.fullAt.lo)*mixLo ^ uint64(s.fullAt.hi)*mixHi ^ uint64(s.lastFreed)
	},
	DescribeOperation: func(input, _ any) string {
		in := input.(seenInput)
		if in.initial != nil {
			return "begin"
		}
		return in.op.String()
	},
	DescribeState: func(state any) string {
		fullAt := state.(seenState).fullAt
		if fullAt.hi == minusInfinity {
			return "full"
		}
		return fmt.Sprintf("full between %d and %d ns of the run", max(fullAt.lo, 0), fullAt.hi)
	},
}

// step returns the state after an operation, and whether its reply is possible in state s. The
// methods that it calls do the same for one kind of operation. Their argument debt is the
// bucket's debt after the operation.
func (s seenState) step(in seenInput) (next seenState, possible bool) {
	if in.outcome != history.OK {
		return s.inDoubt(in), true
	}
	if in.verb == verbReset {
		return s.reset(in)
	}
	debt, consistent := impliedDebt(in.op)
	switch {
	case !consistent:
		return s, false
	case in.verb != verbThrottle:
		return s.read(in, debt)
	case !in.allowed():
		return s, s.mayDeny(in, debt)
	case in.throttle.Cost > 0:
		return s.charge(in, debt)
	case in.throttle.Cost < 0:
		return s.refund(in, debt)
	}
	return s.read(in, debt) // a peek
}

// read narrows fullAt to the time of the decision plus the debt.
func (s seenState) read(in seenInput, debt span) (seenState, bool) {
	fullAt := s.fullAt.intersect(in.decided.plus(debt))
	if debt.lo == 0 { // the bucket may have been full since any earlier time
		fullAt = fullAt.hull(s.fullAt.atMost(in.decided.hi))
	}
	s.fullAt = fullAt
	return s, !fullAt.empty()
}

// charge sets fullAt to max(fullAt, time of the decision) + price.
func (s seenState) charge(in seenInput, debt span) (seenState, bool) {
	debtBefore := debt.shift(-in.price()).atLeast(0)
	if debtBefore.empty() {
		return s, false // the debt does not even cover this charge
	}
	base := s.fullAt.intersect(in.decided.plus(debtBefore))
	if debtBefore.lo == 0 { // the bucket may have been full, and then the price counts from the decision
		base = base.hull(in.decided.atLeast(s.fullAt.lo))
	}
	s.fullAt = base.shift(in.price())
	return s, !base.empty()
}

// refund sets fullAt to max(fullAt + price, time of the decision).
func (s seenState) refund(in seenInput, debt span) (seenState, bool) {
	lowered := s.fullAt.shift(in.price())
	s.fullAt = lowered.intersect(in.decided.plus(debt))
	if debt.lo == 0 { // the refund may have been more than the debt
		s.fullAt = s.fullAt.hull(in.decided.atLeast(lowered.lo))
	}
	s.lastFreed = max(s.lastFreed, in.end())
	return s, !s.fullAt.empty()
}

// reset fills the bucket. DEL replies 1 if there was a debt, and otherwise 0.
func (s seenState) reset(in seenInput) (seenState, bool) {
	next := seenState{fullAt: alreadyFull, lastFreed: max(s.lastFreed, in.end())}
	switch in.reply[0] {
	case 1:
		return next, s.fullAt.hi > in.decided.lo
	case 0:
		return next, s.fullAt.lo <= in.decided.hi
	}
	return next, false
}

// mayDeny reports whether a denial is possible. It may be a local answer from a stale state, so it
// does not narrow fullAt. It is impossible only if it shows more debt than the bucket can have had.
func (s seenState) mayDeny(in seenInput, debt span) bool {
	if s.lastFreed >= in.start()-in.maxStaleness {
		return true // it may show the debt from before that refund or reset
	}
	if debt.lo == 0 {
		return true // even a full bucket denies a cost above its burst
	}
	// A follower decides on a lower bound of cluster time, and at an earlier time the same fullAt is a
	// larger debt. No guarantee bounds that lag; see checkLocalDenials. This model assumes maxStaleness.
	earliest := in.decided.lo - in.maxStaleness
	return earliest+debt.lo <= s.fullAt.hi
}

// inDoubt widens the state to cover both cases: that the operation took effect, and that it did not.
func (s seenState) inDoubt(in seenInput) seenState {
	switch {
	case in.verb == verbThrottle && in.price() > 0:
		s.fullAt.hi = max(s.fullAt.hi, in.decided.hi) + in.price()
	case in.verb == verbThrottle && in.price() < 0:
		s.fullAt.lo += in.price()
		s.lastFreed = math.MaxInt64
	case in.verb == verbReset:
		s.fullAt.lo = minusInfinity
		s.lastFreed = math.MaxInt64
	}
	return s
}

// impliedDebt returns the debt after a CL.THROTTLE or a read, according to its reply. It returns
// false if no bucket can give that reply.
func impliedDebt(o *op) (debt span, consistent bool) {
	switch o.verb {
	case verbThrottle:
		return throttleDebt(o.reply, o.throttle)
	case verbExists, verbType:
		if o.reply[0] == 1 {
			return span{1, plusInfinity}, true
		}
	case verbTTL, verbPTTL:
		if o.reply[0] > 0 {
			return roundsUpTo(o.reply[0], ttlUnit(o.verb)), true
		}
	case verbList:
		if len(o.listed) > 0 {
			record := o.listed[0] // Used is the exact debt, and Left the same in milliseconds
			return span{record.Used, record.Used}, len(o.listed) == 1 && millis(record.Used) == record.Left
		}
	}
	return noDebt, true // the key does not exist
}

// throttleDebt is impliedDebt for CL.THROTTLE. Up to three fields of its reply bound the debt, and
// they must agree.
func throttleDebt(reply []int64, c model.Call) (debt span, consistent bool) {
	if !plausibleThrottleReply(reply, c) {
		return span{}, false
	}
	capacity := c.Interval * c.Burst

	// reset_after is the debt in seconds, rounded up. One that would overflow in nanoseconds is not used.
	debt = span{0, plusInfinity}
	if resetAfter := reply[throttleResetAfter]; resetAfter < plusInfinity/second {
		debt = debt.intersect(roundsUpTo(resetAfter, second))
	}

	// remaining is (capacity - debt) / T, rounded down. It is also 0 if the debt exceeds the capacity.
	remaining := reply[throttleRemaining]
	debt = debt.atLeast(capacity - (remaining+1)*c.Interval + 1)
	if remaining > 0 {
		debt = debt.atMost(capacity - remaining*c.Interval)
	}

	// An allowed charge or peek fits the capacity.
	if reply[throttleLimited] == 0 && c.Cost >= 0 {
		debt = debt.atMost(capacity)
	}

	// A denial's retry_after is debt + price - capacity in seconds, rounded up.
	if retryAfter := reply[throttleRetryAfter]; retryAfter > 0 {
		debt = debt.intersect(roundsUpTo(retryAfter, second).shift(capacity - c.Interval*c.Cost))
	}
	return debt, !debt.empty()
}

// plausibleThrottleReply reports whether a reply keeps the rules that hold for any debt.
func plausibleThrottleReply(reply []int64, c model.Call) bool {
	const noWait = -1
	remaining := reply[throttleRemaining]
	retryAfter := reply[throttleRetryAfter]
	switch {
	case reply[throttleLimit] != c.Burst:
		return false
	case remaining < 0 || remaining > c.Burst:
		return false
	case reply[throttleResetAfter] < 0:
		return false
	case reply[throttleLimited] == 0:
		return retryAfter == noWait
	case reply[throttleLimited] != 1:
		return false
	case c.Cost < 0:
		return false // a refund is never denied
	case c.Cost > c.Burst:
		return retryAfter == noWait // no wait would help
	}
	return retryAfter > 0
}

// roundsUpTo returns the durations that are n units when rounded up.
func roundsUpTo(n, unit int64) span { return span{(n-1)*unit + 1, n * unit} }
