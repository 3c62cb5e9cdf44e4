package take

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// A call may carry an idempotency key, its ID. What was charged under it is stored in the
// entry that charges it, for IDTTL of cluster time: the same call with the same ID gets the
// same answer and is not charged again. A call that was denied or fully refunded is decided
// afresh.
//
// The stored charge is a record whose key is the ID and whose subkey is its owner, in a
// namespace beside that of the call. One owner's ID does not affect another's calls on
// other keys. Any caller who names the charged key can retry or refund the charge; the
// front end has checked that they may use that key.

// storedCharge is a [record.Charge] with its place in the table.
//
// Retries and refunds together:
//
//   - Except in a log, an old charge can get less back after more than 32 scattered refunds on one
//     limit.
//   - After a partial refund, a retry of the call returns the first answer. After a full refund,
//     where n is at least the cost, the retry is a new charge, and a late repeat of the refund
//     applies to it. For RL.TAKEALL, only the fully refunded limits are decided afresh. A refunded
//     quota lease is not charged again.
type storedCharge struct {
	record.Charge
	owner  call.Owner
	expiry int64 // 0: the record is not stored yet
}

// paid reports whether part i was charged and has not been fully refunded.
func (ch *storedCharge) paid(i int) bool { return ch.Parts[i].Cost > 0 }

// cancelled reports whether no part is paid any more. A lease is never cancelled, so
// that a late repeat cannot charge it again.
func (ch *storedCharge) cancelled() bool {
	return ch.Leased == 0 && !slices.ContainsFunc(ch.Parts, func(p record.Charged) bool { return p.Cost > 0 })
}

// intact reports whether the call is a lease, or no part has been fully refunded.
func (ch *storedCharge) intact() bool {
	return ch.Leased != 0 || !slices.ContainsFunc(ch.Parts, func(p record.Charged) bool { return p.Refunded && p.Cost == 0 })
}

// part returns the part that was charged to a record, or nil.
func (ch *storedCharge) part(place uint64) *record.Charged {
	for i := range ch.Parts {
		if ch.Parts[i].Place == place {
			return &ch.Parts[i]
		}
	}
	return nil
}

// takePartsOnce is takeParts for a call with an ID. Parts that an earlier call with that ID has
// paid for keep their answer and are not charged again.
func (t *Taker) takePartsOnce(c *call.Call, parts []call.Part) error {
	stored, err := t.chargeFor(c, parts)
	if err != nil || c.Repeated {
		return err
	}
	if !t.peekParts(c.NS, parts, stored) && !c.Force {
		return nil
	}
	return t.tx.Atomically(func() error {
		writes := t.tx.Writes()
		for i := range parts {
			if stored.paid(i) {
				continue
			}
			p := &parts[i]
			receipt, err := t.chargePart(c, p, t.tx.NewTag())
			if err != nil {
				return err
			}
			stored.Parts[i] = record.Charged{Place: stored.Parts[i].Place, Cost: p.Cost, Receipt: receipt, Verdict: p.Verdict}
		}
		if t.tx.Writes() == writes {
			return nil
		}
		return t.remember(c, stored)
	})
}

// owner is the owner of the call's ID. Older members know only the default one.
func (t *Taker) owner(c *call.Call) call.Owner {
	if t.tx.Legacy() {
		return 0
	}
	return c.Owner
}

// charges returns what is stored under the call's ID: the caller's own charge first, then
// those of other owners, newest first.
func (t *Taker) charges(c *call.Call) (all []storedCharge) {
	t.tx.Range(call.IDKeyOf(c), func(subkey []byte, v txn.Value) {
		stored, err := record.DecodeCharge(v.Head)
		if err != nil { // such as a check; this matches no call, so the ID counts as used
			stored = record.Charge{Parts: []record.Charged{{Cost: 1}}}
		}
		all = append(all, storedCharge{Charge: stored, owner: call.Owner(record.OwnerOfID(subkey)), expiry: v.Expiry})
	})
	own := t.owner(c)
	rank := func(ch *storedCharge) int {
		if ch.owner == own {
			return 0
		}
		return 1
	}
	slices.SortFunc(all, func(a, b storedCharge) int {
		return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(b.At, a.At), cmp.Compare(a.owner, b.owner))
	})
	return all
}

// chargeFor returns the charge to fill in for a call with an ID: a new one, or one of which some
// parts were refunded. If the call is a repeat, it sets c.Repeated and the verdicts, and returns nil.
func (t *Taker) chargeFor(c *call.Call, parts []call.Part) (*storedCharge, error) {
	fresh := &storedCharge{Charge: record.Charge{Digest: call.Digest(c), Parts: make([]record.Charged, len(parts))}, owner: t.owner(c)}
	for i := range parts {
		fresh.Parts[i].Place = placeOf(parts[i].Key, parts[i].Limit.Ident())
	}
	all, taken := t.charges(c), false
	for i := range all {
		ch := &all[i]
		switch same := ch.Digest == fresh.Digest && len(ch.Parts) == len(parts); {
		case ch.cancelled():
			if ch.owner == fresh.owner {
				fresh.expiry = ch.expiry
			}
		case same && ch.intact():
			t.repeat(c, parts, ch)
			return nil, nil
		case same:
			for i := range parts {
				if ch.paid(i) {
					call.MetaOf(c).Paid |= 1 << i
				}
			}
			return ch, nil
		default: // another call; another owner's is in the way only if it has charged all of these limits
			elsewhere := slices.ContainsFunc(fresh.Parts, func(p record.Charged) bool { return ch.part(p.Place) == nil })
			taken = taken || ch.owner == fresh.owner || !elsewhere
		}
	}
	if taken {
		return nil, call.IDTaken
	}
	return fresh, nil
}

// repeat gives a call the answer of its stored charge.
func (t *Taker) repeat(c *call.Call, parts []call.Part, ch *storedCharge) {
	c.At = ch.At
	c.Repeated = true
	call.MetaOf(c).Changes = t.tx.Uncommitted(call.IDKeyOf(c), call.IDSubkey(ch.owner))
	for i := range parts {
		parts[i].Verdict = ch.Parts[i].Verdict
	}
}

// remember stores a call's charge under its ID, in place of any cancelled run of the call.
func (t *Taker) remember(c *call.Call, ch *storedCharge) error {
	if ch.expiry == 0 {
		if err := t.CountID(ch.owner); err != nil {
			return err
		}
	}
	k := call.IDKeyOf(c)
	for _, old := range t.charges(c) {
		if old.Digest != ch.Digest || old.owner == ch.owner {
			continue
		}
		if err := t.tx.Remove(k, call.IDSubkey(old.owner)); err != nil {
			return err
		}
	}
	ch.At = t.tx.Now
	ch.expiry = t.IDExpiry(c) + ch.Valid
	value := t.encode(ch)
	if err := t.tx.Room(state.Ordinary, k, len(value), true); err != nil {
		return err
	}
	return t.tx.StoreUnbounded(k, call.IDSubkey(ch.owner), value, ch.expiry)
}

// encode returns a stored charge in the transaction's scratch space.
func (t *Taker) encode(ch *storedCharge) []byte {
	ch.Legacy = t.tx.Legacy()
	return ch.Append(t.tx.Scratch[:0])
}

// CountID counts a new ID against its owner's quota. A fallback has no quota.
func (t *Taker) CountID(owner call.Owner) error {
	if !t.tx.InFallback() && t.IDs(owner) >= t.tx.Config.MaxIDs {
		return call.IDsFull
	}
	t.tx.NewIDs[uint64(owner)]++
	return nil
}

// IDs returns the number of an owner's IDs.
func (t *Taker) IDs(owner call.Owner) int {
	return t.tx.Table.Count(call.IDSubkey(owner)) + t.tx.NewIDs[uint64(owner)]
}

// IDExpiry returns the cluster time until which the ID of a call is remembered if it is stored now.
func (t *Taker) IDExpiry(c *call.Call) int64 {
	return t.tx.Now + int64(call.IDTTL(c, t.tx.Config.IDTTL))
}

// refundID refunds up to -Cost units of what the ID's call was charged for one limit.
// Only the first refund has an effect, so a refund is safe to repeat.
func (t *Taker) refundID(c *call.Call) error {
	all, place := t.charges(c), placeOf(c.Key, c.Limit.Ident())
	i := slices.IndexFunc(all, func(ch storedCharge) bool { return ch.part(place) != nil })
	if i < 0 {
		return call.IDUnknown
	}
	ch := &all[i]
	part := ch.part(place)
	units := -max(c.Cost, -part.Cost)
	c.Repeated = part.Refunded
	if c.Repeated {
		units = 0
	}
	if units > 0 && part.Receipt.Interval == 0 {
		part.Receipt.Interval = intervalOf(part, &c.Limit)
	}
	k := call.KeyOf(c)
	err := t.tx.Atomically(func() error {
		returned, err := t.counters.Undo(k, &c.Limit, units, part.Receipt, &c.Verdict)
		if err != nil || units == 0 {
			return err
		}
		part.Refunded = true
		part.Cost -= units
		part.Returned = returned
		return t.tx.StoreUnbounded(call.IDKeyOf(c), call.IDSubkey(ch.owner), t.encode(ch), ch.expiry)
	})
	if err != nil {
		return err
	}
	c.Verdict.Remaining = max(0, c.Verdict.Remaining-t.counters.Held(k, c.Limit.HeldIdent()).Units)
	if c.CountRefund {
		c.N = part.Returned
	}
	call.AwaitEntry(c, t.tx)
	return nil
}

// placeOf names a record in 64 bits.
func placeOf(key, subkey []byte) uint64 {
	sum := sha256.Sum256(record.AppendBytes(record.AppendBytes(make([]byte, 0, 128), key), subkey))
	return binary.LittleEndian.Uint64(sum[:])
}

// intervalOf recovers the emission interval of a bucket's charge from its stored answer,
// because version 1 does not hold it. It is that of l if l would have given the same
// answer, and otherwise a lower bound.
func intervalOf(p *record.Charged, l *algo.Limit) int64 {
	v := &p.Verdict
	used := max(1, v.Limit-v.Remaining)
	switch {
	case l.Algorithm == algo.Leaky:
		return (v.ResetAfter - v.Delay) / p.Cost
	case l.Burst == v.Limit && l.Interval > 0 && (v.ResetAfter-1)/l.Interval+1 == used:
		return l.Interval
	}
	return v.ResetAfter / used
}
