package model

import "slices"

// Never is the wait of a call that can never be allowed.
const Never = -1

// Answer is the exact answer of one limit.
type Answer struct {
	Allowed   bool
	Remaining int64 // units
	Retry     int64 // the wait until the call would be allowed; 0 if it is
	Reset     int64 // the time until the state expires
	Delay     int64 // of a leaky bucket: how long an allowed caller must wait for its turn
}

// Reply returns the answer as CL.THROTTLE gives it: limited, limit, remaining, retry_after and
// reset_after. The times are in seconds, rounded up.
func (a Answer) Reply(limit int64) [5]int64 {
	const noWait = -1
	reset := Ceil(a.Reset, nsPerSecond)
	switch {
	case a.Allowed:
		return [5]int64{0, limit, a.Remaining, noWait, reset}
	case a.Retry == Never:
		return [5]int64{1, limit, a.Remaining, noWait, reset}
	}
	return [5]int64{1, limit, a.Remaining, Ceil(a.Retry, nsPerSecond), reset}
}

// Take decides a cost on a state at now, for any algorithm. It returns the answer and the new state.
func (l Limit) Take(s State, now, cost int64) (Answer, State) {
	if !l.isBucket() {
		return l.takeFromCounter(s, now, cost)
	}
	a, after := s.Take(now, Call{Interval: l.Interval, Burst: l.Burst, Cost: cost})
	if l.Algorithm == Leaky && a.Allowed && cost >= 0 {
		a.Delay = s.Debt(now) // the queue ahead of the call
	}
	return a, after
}

// Peek answers whether a cost would be allowed. Remaining and Reset describe the uncharged state.
func (l Limit) Peek(s State, now, cost int64) Answer {
	a, _ := l.Take(s, now, cost)
	if a.Allowed && cost > 0 {
		uncharged, _ := l.Take(s, now, 0)
		a.Remaining = uncharged.Remaining
		a.Reset = uncharged.Reset
	}
	return a
}

// Refund returns units of a charge that was made at chargedAt. A sliding counter takes them from the
// window of that time, and a log from its count of that time. The others keep only one total.
func (l Limit) Refund(s State, now, units, chargedAt int64) (Answer, State) {
	if l.Algorithm != Sliding && l.Algorithm != Log {
		return l.Take(s, now, -units)
	}
	at := l.countTime(chargedAt)
	counts := slices.Clone(l.Meaning(s, now).counts)
	for i := range counts {
		if counts[i].at == at {
			counts[i].units -= min(units, counts[i].units)
		}
	}
	after := l.Meaning(State{counts: counts}, now)
	return l.refundAnswer(after, now), after
}

// refundAnswer returns the answer to a refund that left state s. It is allowed even if the record is
// still over its limit.
func (l Limit) refundAnswer(s State, now int64) Answer {
	a, _ := l.Take(s, now, 0)
	return Answer{Allowed: true, Remaining: a.Remaining, Reset: a.Reset}
}
