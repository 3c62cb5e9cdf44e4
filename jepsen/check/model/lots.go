package model

import (
	"math/big"
	"slices"
)

// tracksSince is the entry version from which a refund by ID returns only what the record
// still holds of that charge. The model keeps every charge as a lot. Refill and plain
// refunds use up the oldest lots first, except in a log, where a refund takes the newest.
const tracksSince = 3

// lot is what a record still holds of one charge.
type lot struct {
	owner  *byte // the identity of a tracked charge, or nil
	group  int64 // a counter's window or a log's time
	amount int64 // ns of a bucket, units of a counter
}

// withLots returns after, the state that a call of cost units made of s, with its lots.
func (l Limit) withLots(s, after State, now, cost int64, owner *byte) State {
	lots, excess := slices.Clone(s.lots), map[int64]int64{}
	switch {
	case cost > 0 && l.bucket():
		lots = append(lots, lot{owner, 0, cost * l.Interval})
	case cost > 0:
		lots = append(lots, lot{owner, after.kept[len(after.kept)-1].at, cost})
	}
	for _, x := range lots {
		excess[x.group] += x.amount
	}
	for _, k := range after.kept {
		excess[k.at] -= k.units
	}
	if excess[0] -= after.Debt(now); cost < 0 && l.bucket() && l.Algorithm != Leaky {
		excess[0] = s.Debt(now) - after.Debt(now) // refill is accounted for by the next charge
	}
	for i := range lots {
		if l.Algorithm == Log {
			i = len(lots) - 1 - i
		}
		n := max(0, min(lots[i].amount, excess[lots[i].group]))
		lots[i].amount -= n
		excess[lots[i].group] -= n
	}
	after.lots = slices.DeleteFunc(lots, func(x lot) bool { return x.amount == 0 })
	return after
}

// undo refunds up to units of a charge under the rules of an entry version. Version 0 is
// a node that does not trace it and trusts the caller.
func (l Limit) undo(s State, now, units int64, p *charged, version uint8) State {
	amount, lots := units*max(1, l.Interval), slices.Clone(s.lots)
	switch i := slices.IndexFunc(lots, func(x lot) bool { return x.owner == p.owner }); {
	case p.until <= now:
		return s
	case p.owner != nil:
		if i < 0 || l.Algorithm == Leaky && i < len(lots)-1 {
			return s
		}
		amount = min(amount, lots[i].amount)
		if lots[i].amount -= amount; lots[i].amount == 0 {
			lots = slices.Delete(lots, i, i+1)
		}
	case version > 0 && l.Algorithm == Leaky && now+s.Debt(now) != p.until:
		return s
	case version > 0 && l.bucket():
		amount = min(amount, p.until-now)
	}
	after := State{tat: big.NewInt(now + max(0, s.Debt(now)-amount))}
	if !l.bucket() {
		_, after = l.Refund(s, now, amount, p.at)
	}
	if p.owner == nil {
		return l.withLots(s, after, now, -units, nil)
	}
	after.lots = lots
	return after
}
