package model

import "math/big"

// PlanBucket is a token bucket whose missing tokens carry over when its rate changes. The
// zero value is full.
type PlanBucket struct {
	missing  *big.Rat // after the last charge; nil: none
	interval *big.Int // of the last charge
	last     *big.Int // its time
}

// Take is like [Bucket.Take], but refill since the last charge runs at the caller's rate,
// in whole nanoseconds. The bucket is forgotten once it is full at the rate of that charge.
func (p *PlanBucket) Take(now, interval, capacity, cost *big.Int) Answer {
	refund := cost.Sign() < 0
	if refund {
		if p.missing != nil {
			p.missing.Add(p.missing, new(big.Rat).SetInt(cost))
		}
		cost = new(big.Int)
	}
	refillTime := func(interval *big.Int) *big.Int {
		return ceil(new(big.Rat).Mul(p.missing, new(big.Rat).SetInt(interval)))
	}
	var b Bucket
	kept := new(big.Int)
	if p.missing != nil && kept.Add(p.last, refillTime(p.interval)).Sub(kept, now).Sign() > 0 {
		b = Bucket{new(big.Rat).SetFrac(refillTime(interval), interval), new(big.Rat).SetInt(interval), p.last}
	}
	a := b.Take(now, interval, capacity, cost)
	if a.Allowed && cost.Sign() > 0 {
		*p = PlanBucket{b.missing, interval, now}
		return a
	}
	if refund {
		a.Allowed, a.Wait = true, new(big.Int)
	}
	for _, d := range []*big.Int{a.Wait, a.Reset} {
		if d != nil && kept.Sign() > 0 && d.Cmp(kept) > 0 {
			d.Set(kept)
		}
	}
	return a
}
