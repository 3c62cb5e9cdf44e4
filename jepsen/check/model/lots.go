package model

import "slices"

// A refund by ID must not return another caller's units. If a charge has been refilled, for example,
// the bucket's debt belongs to later charges. So the model keeps each charge as a lot, and a refund
// by ID returns only what is left of its own. Refill and refunds without an ID use up the oldest
// lots first, except that in a log such a refund takes the newest.

// trackingVersion is the entry version from which nodes follow that rule. A charge is tracked if it
// has an ID and was made under that version or a later one.
const trackingVersion = 3

// lot is what a record still holds of one charge.
type lot struct {
	owner  *lotOwner // nil if the charge is not tracked
	group  int64     // the at of the count that has its units, or bucketGroup
	amount int64     // a bucket's debt, or a counter's units
}

// lotOwner identifies a tracked charge by its address.
type lotOwner byte

// bucketGroup is the group of all lots in a bucket.
const bucketGroup = 0

// updatedLots returns the lots after a call has changed a state from before to after. It adds a lot
// for a charge, and then shrinks the lots by what the record no longer holds.
func (l Limit) updatedLots(before, after State, now, cost int64, owner *lotOwner) []lot {
	lots := slices.Clone(before.lots)
	switch {
	case cost > 0 && l.isBucket():
		lots = append(lots, lot{owner: owner, group: bucketGroup, amount: cost * l.Interval})
	case cost > 0:
		newest := after.counts[len(after.counts)-1]
		lots = append(lots, lot{owner: owner, group: newest.at, amount: cost})
	}

	excess := map[int64]int64{} // by group: what the lots have beyond the record
	for _, x := range lots {
		excess[x.group] += x.amount
	}
	for _, c := range after.counts {
		excess[c.at] -= c.units
	}
	excess[bucketGroup] -= after.Debt(now)
	if cost < 0 && l.isBucket() && l.Algorithm != Leaky {
		// These buckets take off only the refund now, and account for refill at the next charge.
		excess[bucketGroup] = before.Debt(now) - after.Debt(now)
	}

	inOrder := slices.All(lots)
	if l.Algorithm == Log {
		inOrder = slices.Backward(lots)
	}
	for i, x := range inOrder {
		removed := max(0, min(x.amount, excess[x.group]))
		lots[i].amount -= removed
		excess[x.group] -= removed
	}
	return slices.DeleteFunc(lots, func(x lot) bool { return x.amount == 0 })
}

// refundCharge returns the state after a refund of up to units of charge p, under an entry version.
func (l Limit) refundCharge(s State, now, units int64, p chargedPart, version uint8) State {
	switch {
	case p.expiry <= now:
		return s // nothing is left of the charge
	case p.owner != nil:
		return l.refundTracked(s, now, units, p)
	}
	return l.refundUntracked(s, now, units, p, version)
}

// refundTracked refunds at most what is left of the charge's lot.
func (l Limit) refundTracked(s State, now, units int64, p chargedPart) State {
	i := slices.IndexFunc(s.lots, func(x lot) bool { return x.owner == p.owner })
	if i < 0 {
		return s // the lot is used up
	}
	if l.Algorithm == Leaky && i < len(s.lots)-1 {
		return s // later callers have been told their turns, so only the last can leave the queue
	}
	amount := min(l.amountOf(units), s.lots[i].amount)
	after := l.subtract(s, now, amount, p.at)
	after.lots = slices.Clone(s.lots)
	after.lots[i].amount -= amount
	if after.lots[i].amount == 0 {
		after.lots = slices.Delete(after.lots, i, i+1)
	}
	return after
}

// refundUntracked refunds a charge whose lot is not known. In a bucket, the charge's expiry shows
// how much of it can be left.
func (l Limit) refundUntracked(s State, now, units int64, p chargedPart, version uint8) State {
	amount := l.amountOf(units)
	if l.isBucket() && version != legacyVersion {
		lastInQueue := now+s.Debt(now) == p.expiry
		if l.Algorithm == Leaky && !lastInQueue {
			return s
		}
		amount = min(amount, p.expiry-now)
	}
	after := l.subtract(s, now, amount, p.at)
	after.lots = l.updatedLots(s, after, now, -units, nil)
	return after
}

// amountOf converts units to the measure of lots. A counter has no interval, so its units stay.
func (l Limit) amountOf(units int64) int64 { return units * max(1, l.Interval) }

// subtract returns the state, without lots, less an amount that was charged at chargedAt.
func (l Limit) subtract(s State, now, amount, chargedAt int64) State {
	if l.isBucket() {
		return At(now + max(0, s.Debt(now)-amount))
	}
	_, after := l.Refund(s, now, amount, chargedAt)
	return after
}
