package engine

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/internal/syntax"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/mutant"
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

// MaxID is the longest token, in bytes.
const MaxID = syntax.MaxID

// Owner identifies the user whose ID space and quota a call uses. Zero is the default user.
type Owner uint64

// OwnerOf returns the owner for a user's name.
func OwnerOf(user string) Owner {
	if user == "default" {
		return 0
	}
	sum := sha256.Sum256([]byte(user))
	return Owner(binary.LittleEndian.Uint64(sum[:]) | 1)
}

// ident is the subkey of the owner's charges.
func (o Owner) ident() []byte { return record.IDSubkey(uint64(o)) }

// owner is the owner of the call's ID. Older members know only the default one.
func (r *Round) owner(c *Call) Owner {
	if r.tx.Legacy() {
		return 0
	}
	return c.Owner
}

// charges returns what is stored under the call's ID: the caller's own charge first, then
// those of other owners, newest first.
func (r *Round) charges(c *Call) (all []charge) {
	r.tx.Range(c.idKey(), func(ident []byte, v txn.Value) {
		stored, err := record.DecodeCharge(v.Head)
		if err != nil { // such as a check; this matches no call, so the ID counts as used
			stored = record.Charge{Parts: []record.Charged{{Cost: 1}}}
		}
		ch := charge{Charge: stored, owner: Owner(record.OwnerOfID(ident)), expiry: v.Expiry}
		all = append(all, ch)
	})
	own := r.owner(c)
	slices.SortFunc(all, func(a, b charge) int {
		return cmp.Or(cmp.Compare(oneIf(a.owner != own), oneIf(b.owner != own)), cmp.Compare(b.At, a.At), cmp.Compare(a.owner, b.owner))
	})
	return all
}

// chargeFor returns the charge to fill in for a call with an ID. If the ID settles the
// call, it sets c.Repeated and the verdicts, or c.Status, and returns nil.
func (r *Round) chargeFor(c *Call, parts []Part) *charge {
	fresh := &charge{Charge: record.Charge{Digest: digestOf(c), Parts: make([]record.Charged, len(parts))}, owner: r.owner(c)}
	for i := range parts {
		fresh.Parts[i].Place = placeOf(parts[i].Key, parts[i].Limit.Ident())
	}
	all, taken := r.charges(c), false
	for i := range all {
		ch := &all[i]
		switch same := ch.Digest == fresh.Digest && len(ch.Parts) == len(parts); {
		case ch.cancelled():
			if ch.owner == fresh.owner {
				fresh.expiry = ch.expiry
			}
		case same && ch.intact():
			c.At, c.Repeated = ch.At, true
			c.changes = r.uncommitted(c.idKey(), ch.owner.ident()) // then the round may yet fail
			for i := range parts {
				parts[i].Verdict = ch.Parts[i].Verdict
			}
			return nil
		case same:
			for i := range parts {
				c.paid |= uint32(oneIf(ch.paid(i))) << i
			}
			return ch
		default:
			elsewhere := slices.ContainsFunc(fresh.Parts, func(p record.Charged) bool { return ch.part(p.Place) == nil })
			taken = taken || ch.owner == fresh.owner || !elsewhere
		}
	}
	if taken {
		c.Status = IDTaken
		return nil
	}
	return fresh
}

// remember stores a call's charge under its ID, in place of any cancelled run of the call.
func (r *Round) remember(c *Call, ch *charge) {
	if mutant.On("id-not-kept") || mutant.On("async-id-dropped") && r.tx.Timing == Early {
		return
	}
	if ch.expiry == 0 {
		c.Status = r.countID(c, ch.owner)
		if c.Status != OK {
			return
		}
	}
	for _, old := range r.charges(c) {
		if old.Digest == ch.Digest && old.owner != ch.owner {
			r.remove(c, c.idKey(), old.owner.ident())
		}
	}
	ch.At, ch.expiry = r.tx.Now, r.idExpiry(c)+ch.Valid
	ch.Legacy = r.tx.Legacy()
	size := len(ch.Append(r.tx.Scratch[:0]))
	c.failOn(r.tx.Room(state.Ordinary, c.idKey(), size, true))
	r.putCharge(c, ch)
}

// countID counts a new ID against its owner's quota.
func (r *Round) countID(c *Call, owner Owner) Status {
	if r.share == 0 && r.tx.Table.Count(owner.ident())+r.ids[owner] >= r.e.cfg.MaxIDs {
		return IDsFull
	}
	r.ids[owner]++
	return OK
}

// IDs is the number of an owner's IDs in the applied state.
func (e *Engine) IDs(o Owner) int { return e.f.Table().Count(o.ident()) }

func (r *Round) idExpiry(c *Call) int64 { return r.tx.Now + int64(r.e.IDTTL(c)) }

// IDTTL is how long the ID of a call is remembered.
func (e *Engine) IDTTL(c *Call) time.Duration {
	if c.Body != nil && c.Body.IDTTL > 0 {
		return time.Duration(c.Body.IDTTL)
	}
	return e.cfg.IDTTL
}

func (r *Round) putCharge(c *Call, ch *charge) {
	ch.Legacy = r.tx.Legacy()
	r.putUnbounded(c, c.idKey(), ch.owner.ident(), ch.Append(r.tx.Scratch[:0]), ch.expiry)
}

// refundID refunds up to -Cost units of what the ID's call was charged for one limit.
// Only the first refund has an effect, so a refund is safe to repeat.
func (r *Round) refundID(c *Call) {
	all, place := r.charges(c), placeOf(c.Key, c.Limit.Ident())
	i := slices.IndexFunc(all, func(ch charge) bool { return ch.part(place) != nil })
	if i < 0 {
		c.Status = IDUnknown
		return
	}
	part := all[i].part(place)
	units := -max(c.Cost, -part.Cost)
	c.Repeated = part.Refunded
	if c.Repeated {
		units = 0
	}
	if units > 0 && part.Receipt.Interval == 0 {
		part.Receipt.Interval = intervalOf(part, &c.Limit)
	}
	r.atomically(c, func() {
		returned, err := r.counters.Undo(c.key(), &c.Limit, units, part.Receipt, &c.Verdict)
		c.failOn(err)
		if units == 0 {
			return
		}
		if !mutant.On("refund-id-twice") {
			part.Refunded, part.Cost, part.Returned = true, part.Cost-units, returned
		}
		r.putCharge(c, &all[i])
	})
	c.Verdict.Remaining = max(0, c.Verdict.Remaining-r.counters.Held(c.key(), c.Limit.HeldIdent()).Units)
	if c.CountRefund {
		c.N = part.Returned
	}
	r.agreed(c)
}

// charge is a [record.Charge] with its place in the table.
type charge struct {
	record.Charge
	owner  Owner
	expiry int64 // 0: the record is not stored yet
}

// paid reports whether part i was charged and has not been fully refunded.
func (ch *charge) paid(i int) bool { return ch.Parts[i].Cost > 0 }

// cancelled reports whether no part is paid any more. A lease is never cancelled, so
// that a late repeat cannot charge it again.
func (ch *charge) cancelled() bool {
	return ch.Leased == 0 && !slices.ContainsFunc(ch.Parts, func(p record.Charged) bool { return p.Cost > 0 })
}

// intact reports whether the call is a lease, or no part has been fully refunded.
func (ch *charge) intact() bool {
	return ch.Leased != 0 || !slices.ContainsFunc(ch.Parts, func(p record.Charged) bool { return p.Refunded && p.Cost == 0 })
}

// part returns the part that was charged to a record, or nil.
func (ch *charge) part(place uint64) *record.Charged {
	for i := range ch.Parts {
		if ch.Parts[i].Place == place {
			return &ch.Parts[i]
		}
	}
	return nil
}

// digestOf tells calls apart: the command, its keys, limits and costs.
func digestOf(c *Call) (d [16]byte) {
	b := append(make([]byte, 0, 256), byte(c.Op)|oneIf(c.Force)<<7)
	b = operations[c.Op].digest(b, c)
	sum := sha256.Sum256(b)
	copy(d[:], sum[:])
	return d
}

func appendLimited(dst, key []byte, l *algo.Limit, cost int64) []byte {
	return binary.AppendVarint(appendString(appendBytes(dst, key), l.String()), cost)
}

// placeOf names a record in 64 bits.
func placeOf(key, ident []byte) uint64 {
	sum := sha256.Sum256(appendBytes(appendBytes(make([]byte, 0, 128), key), ident))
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
