package model

import (
	"fmt"
	"math/big"
	"slices"
)

// State is the content of a record. The zero value is an absent record. States share memory, so
// code that changes a field must copy it first.
type State struct {
	tat    *big.Int // of a bucket: the theoretical arrival time, at which it is full again
	counts []count  // of a counter, oldest first
	lots   []lot    // which charges the debt or the units came from, oldest first
}

// count is a number of units in a counter. The meaning of at depends on the algorithm:
//
//	fixed    the end of the units' window
//	sliding  the start of their window
//	log      the time of their admission
type count struct{ at, units int64 }

// At returns the state of a bucket that is full again at tat.
func At(tat int64) State { return State{tat: big.NewInt(tat)} }

// Meaning returns the canonical form of a state at now. It drops the lots and whatever has expired,
// and merges counts that have the same time.
func (id Identity) Meaning(s State, now int64) State {
	if id.isBucket() {
		if s.debt(now).Sign() == 0 {
			return State{}
		}
		return State{tat: s.tat}
	}
	var live []count
	for _, c := range s.counts {
		if c.units == 0 || id.expiry(c) <= now {
			continue
		}
		if n := len(live); n > 0 && live[n-1].at == c.at {
			live[n-1].units += c.units
		} else {
			live = append(live, c)
		}
	}
	return State{counts: live}
}

// expiry returns the time from which a count no longer affects any answer.
func (id Identity) expiry(c count) int64 {
	switch id.Algorithm {
	case Sliding:
		return c.at + 2*id.Period // it counts in part during the next window
	case Log:
		return c.at + id.Period
	}
	return c.at
}

// End returns when a state expires. If it already has, End returns now and false.
func (id Identity) End(s State, now int64) (int64, bool) {
	s = id.Meaning(s, now)
	switch {
	case len(s.counts) > 0:
		return id.expiry(s.counts[len(s.counts)-1]), true
	case s.tat != nil:
		return clamp(s.tat), true
	}
	return now, false
}

// Left returns a state's time to live, which is 0 if it has expired.
func (id Identity) Left(s State, now int64) int64 {
	end, _ := id.End(s, now)
	return end - now
}

// Same reports whether two states have the same canonical form at now.
func (id Identity) Same(a, b State, now int64) bool {
	if id.isBucket() {
		return a.debt(now).Cmp(b.debt(now)) == 0
	}
	return slices.Equal(id.Meaning(a, now).counts, id.Meaning(b, now).counts)
}

// Text describes a state at now. Two states have equal texts exactly if they are the Same.
func (id Identity) Text(s State, now int64) string {
	s = id.Meaning(s, now)
	switch {
	case s.tat != nil:
		return "tat " + s.tat.String()
	case s.counts != nil:
		return fmt.Sprint(s.counts)
	}
	return "none"
}
