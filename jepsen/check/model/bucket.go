package model

import "math/big"

// The rules of the buckets: gcra, token, leaky, and CL.THROTTLE key max_burst count period [cost].
//
//	T         period / count, the time per unit: rounded down for CL.THROTTLE, up for the others
//	burst     CL.THROTTLE: max_burst + 1; gcra, token: the option burst, or count; leaky: queue + 1
//	capacity  T * burst
//	debt      max(0, tat - now), where tat, the only state, is when the bucket is full again
//
//	cost > 0  allowed if debt + T*cost <= capacity, and that sum is the new debt
//	cost = 0  a peek: allowed if debt <= capacity
//	cost < 0  a refund: always allowed, and the new debt is max(0, debt + T*cost)
//
// Peeks and denials store nothing. The answer describes the debt after the call:
//
//	remaining  (capacity - debt) / T, rounded down, and at least 0
//	reset      debt
//	retry      of a denial: debt + T*cost - capacity, or Never if cost > burst

// Call is a call on a bucket. Interval is T, and Burst and Cost are in units.
type Call struct{ Interval, Burst, Cost int64 }

// Interval returns CL.THROTTLE's T for count units in period seconds, or 0 if there is no valid one.
func Interval(count, period int64) int64 {
	if count < 1 {
		return 0
	}
	t := product(period, nsPerSecond)
	t.Quo(t, big.NewInt(count))
	if !t.IsInt64() || t.Sign() < 0 {
		return 0
	}
	return t.Int64()
}

// Debt returns the time from now until a bucket is full. It is 0 for a counter.
func (s State) Debt(now int64) int64 {
	if s.tat == nil {
		return 0
	}
	return clamp(s.debt(now))
}

func (s State) debt(now int64) *big.Int {
	d := new(big.Int)
	if s.tat != nil {
		d.Sub(s.tat, big.NewInt(now))
		if d.Sign() < 0 {
			d.SetInt64(0)
		}
	}
	return d
}

// Take decides a call on a bucket at now. It returns the answer and the new state.
func (s State) Take(now int64, c Call) (Answer, State) {
	capacity := product(c.Interval, c.Burst)
	debt := s.debt(now)
	newDebt := product(c.Interval, c.Cost)
	newDebt.Add(newDebt, debt)

	a := Answer{Allowed: true}
	switch {
	case c.Cost < 0:
		if newDebt.Sign() < 0 {
			newDebt.SetInt64(0)
		}
	case newDebt.Cmp(capacity) > 0:
		a = Answer{Allowed: false, Retry: Never}
		if c.Cost <= c.Burst {
			a.Retry = clamp(new(big.Int).Sub(newDebt, capacity))
		}
		newDebt = debt
	}
	room := new(big.Int).Sub(capacity, newDebt)
	if room.Sign() > 0 {
		a.Remaining = clamp(room.Quo(room, big.NewInt(c.Interval)))
	}
	a.Reset = clamp(newDebt)
	if !a.Allowed || c.Cost == 0 {
		return a, s
	}
	return a, State{tat: newDebt.Add(newDebt, big.NewInt(now))}
}
