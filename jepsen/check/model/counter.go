package model

import (
	"math/big"
	"slices"
)

// The rules of the counters. W is the period. Windows are multiples of W since 1970, or those of a
// calendar. The units in use are:
//
//	fixed    those of the current window
//	log      those admitted in (now-W, now]
//	sliding  those of the current window, plus those of the previous one, weighted by the share of
//	         that window which lies in (now-W, now]
//
//	cost > 0  allowed and added if used + cost <= limit
//	cost = 0  a peek: allowed if used <= limit
//	cost < 0  a refund: removes units that have not expired, newest first
//
// The wait of a denial is the time until the call would be allowed, if there were no other calls.
//
// A follower's clock lags, so its state can have units from after its now. They count as if they had
// just been admitted.

// Window returns the window [start, end) of a counter that contains t.
func (id Identity) Window(t int64) (start, end int64) {
	if id.usesCalendar() {
		return id.Calendar.window(t)
	}
	elapsed := t % id.Period
	if elapsed < 0 { // before 1970
		elapsed += id.Period
	}
	start = t - elapsed
	return start, start + id.Period
}

// Shortest returns a lower bound on the length of a counter's windows.
func (id Identity) Shortest() int64 {
	if id.usesCalendar() {
		return shortestWindow
	}
	return id.Period
}

// scale returns the factor by which sums of units are multiplied, so that the weighted units of a
// sliding counter are whole numbers.
func (id Identity) scale() int64 { return max(id.Period, 1) }

// scaledUsed returns the units in use at t, times the scale.
func (id Identity) scaledUsed(s State, t int64) *big.Int {
	sum := new(big.Int)
	for _, c := range s.counts {
		weight := id.scale()
		switch id.Algorithm {
		case Fixed, Log:
			if id.expiry(c) <= t {
				continue
			}
		case Sliding:
			// The weight falls from W to 0 during the window after the count's own. A time before
			// the newest window counts as the start of that window.
			newest := s.counts[len(s.counts)-1].at
			sinceWindowEnd := max(t, newest) - c.at - id.Period
			if sinceWindowEnd > 0 {
				weight -= min(sinceWindowEnd, id.Period)
			}
		}
		sum.Add(sum, product(weight, c.units))
	}
	return sum
}

// takeFromCounter decides a cost on a counter. It returns the answer and the new state.
func (l Limit) takeFromCounter(s State, now, cost int64) (Answer, State) {
	s = l.Meaning(s, now)
	scaledLimit := product(l.Burst, l.scale())
	scaledCost := product(cost, l.scale())
	fitsAt := func(t int64) bool {
		sum := l.scaledUsed(s, t)
		return sum.Add(sum, scaledCost).Cmp(scaledLimit) <= 0
	}
	a := Answer{Allowed: true}
	switch {
	case cost < 0:
		s = removeNewest(s, -cost)
	case cost > l.Burst:
		a = Answer{Allowed: false, Retry: Never}
	case !fitsAt(now):
		expiry, _ := l.End(s, now) // by then the counter is empty, so the cost fits
		a = Answer{Allowed: false, Retry: earliest(now, expiry, fitsAt) - now}
	case cost > 0:
		s = l.addUnits(s, now, cost)
	}
	room := new(big.Int).Sub(scaledLimit, l.scaledUsed(s, now))
	if room.Sign() > 0 {
		a.Remaining = clamp(room.Quo(room, big.NewInt(l.scale())))
	}
	a.Reset = l.Left(s, now)
	return a, s
}

// countTime returns the at of the count for units that are admitted at t.
func (id Identity) countTime(t int64) int64 {
	switch id.Algorithm {
	case Fixed:
		_, end := id.Window(t)
		return end
	case Sliding:
		start, _ := id.Window(t)
		return start
	}
	return t
}

// addUnits returns the state with units admitted at now. They join the newest count unless they are
// later than it, so the counts stay in order.
func (id Identity) addUnits(s State, now, units int64) State {
	at := id.countTime(now)
	counts := slices.Clone(s.counts)
	if n := len(counts); n > 0 && counts[n-1].at >= at {
		counts[n-1].units += units
	} else {
		counts = append(counts, count{at, units})
	}
	return State{counts: counts}
}

// removeNewest returns the state without its newest units.
func removeNewest(s State, units int64) State {
	counts := slices.Clone(s.counts)
	for len(counts) > 0 && units > 0 {
		newest := &counts[len(counts)-1]
		removed := min(units, newest.units)
		newest.units -= removed
		units -= removed
		if newest.units == 0 {
			counts = counts[:len(counts)-1]
		}
	}
	return State{counts: counts}
}
