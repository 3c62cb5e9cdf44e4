package model

import (
	"math"
	"math/big"
	"time"
)

const nsPerSecond = int64(time.Second)

// Ceil returns n/unit, rounded up. n must not be negative.
func Ceil(n, unit int64) int64 {
	q := n / unit
	if n%unit != 0 {
		q++
	}
	return q
}

// product returns a*b without overflow.
func product(a, b int64) *big.Int { return new(big.Int).Mul(big.NewInt(a), big.NewInt(b)) }

// clamp returns the int64 that is nearest to n.
func clamp(n *big.Int) int64 {
	switch {
	case n.IsInt64():
		return n.Int64()
	case n.Sign() < 0:
		return math.MinInt64
	}
	return math.MaxInt64
}

// earliest returns the first time in [from, to] at which a condition holds, by binary search. The
// condition must hold at to, and must stay true once it is true.
func earliest(from, to int64, holds func(int64) bool) int64 {
	for from < to {
		mid := from + (to-from)/2
		if holds(mid) {
			to = mid
		} else {
			from = mid + 1
		}
	}
	return from
}
