package limiter

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/syntax"
	"limitd/internal/txn"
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

// idSpace is added to a call's namespace for what is remembered of it.
const idSpace = Namespaces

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
func (o Owner) ident() []byte {
	ident := append(make([]byte, 0, 9), fsm.CountedIdent)
	if o == 0 {
		return ident
	}
	return binary.LittleEndian.AppendUint64(ident, uint64(o))
}

// owner is the owner of the call's ID. Older members know only the default one.
func (r *round) owner(c *Call) Owner {
	if r.legacy() {
		return 0
	}
	return c.Owner
}

// charges returns what is stored under the call's ID: the caller's own charge first, then
// those of other owners, newest first.
func (r *round) charges(c *Call) (all []charge) {
	r.tx.Range(c.idKey(), func(ident []byte, v txn.Value) {
		ch, ok := readCharge(v.Head)
		if !ok {
			ch = charge{parts: []charged{{cost: 1}}} // matches no call, so the ID counts as used
		}
		if ch.expiry = v.Expiry; len(ident) == 9 {
			ch.owner = Owner(binary.LittleEndian.Uint64(ident[1:]))
		}
		all = append(all, ch)
	})
	own := r.owner(c)
	slices.SortFunc(all, func(a, b charge) int {
		return cmp.Or(cmp.Compare(oneIf(a.owner != own), oneIf(b.owner != own)), cmp.Compare(b.at, a.at), cmp.Compare(a.owner, b.owner))
	})
	return all
}

// chargeFor returns the charge to fill in for a call with an ID. If the ID settles the
// call, it sets c.Repeated and the verdicts, or c.Status, and returns nil.
func (r *round) chargeFor(c *Call, parts []Part) *charge {
	fresh := &charge{digest: digestOf(c), owner: r.owner(c), parts: make([]charged, len(parts))}
	for i := range parts {
		fresh.parts[i].place = placeOf(parts[i].Key, parts[i].Limit.Ident())
	}
	all, taken := r.charges(c), false
	for i := range all {
		ch := &all[i]
		switch same := ch.digest == fresh.digest && len(ch.parts) == len(parts); {
		case ch.cancelled():
			if ch.owner == fresh.owner {
				fresh.expiry = ch.expiry
			}
		case same && ch.intact():
			c.At, c.Repeated = ch.at, true
			c.changes = r.tx.Changed(c.idKey(), ch.owner.ident()) // then the round may yet fail
			for i := range parts {
				parts[i].Verdict = ch.parts[i].verdict
			}
			return nil
		case same:
			for i := range parts {
				c.paid |= uint32(oneIf(ch.paid(i))) << i
			}
			return ch
		default:
			elsewhere := slices.ContainsFunc(fresh.parts, func(p charged) bool { return ch.part(p.place) == nil })
			taken = taken || ch.owner == fresh.owner || !elsewhere
		}
	}
	if taken {
		c.Status = IDTaken
		return nil
	}
	return fresh
}

// newTag returns a tag that no other charge has, in any round of any leader.
func (r *round) newTag() uint64 {
	r.tags++
	return max(1, (uint64(r.now)+r.turn.Base*0x9e3779b97f4a7c15+r.tags*0xc2b2ae3d27d4eb4f)&(1<<63-1))
}

// remember stores a call's charge under its ID, in place of any cancelled run of the call.
func (r *round) remember(c *Call, ch *charge) Status {
	if mutant.On("id-not-kept") {
		return OK
	}
	if ch.expiry == 0 {
		if s := r.countID(c, ch.owner); s != OK {
			return s
		}
	}
	for _, old := range r.charges(c) {
		if old.digest == ch.digest && old.owner != ch.owner {
			if err := r.tx.Delete(c.idKey(), old.owner.ident()); err != nil {
				return statusOf(err)
			}
		}
	}
	ch.at, ch.expiry = r.now, r.idExpiry(c)+ch.valid
	size := len(appendCharge(r.next[:0], ch, r.legacy()))
	if s := r.room(c, c.idKey(), size, true); s != OK {
		return s
	}
	return r.putCharge(c, ch)
}

// countID counts a new ID against its owner's quota.
func (r *round) countID(c *Call, owner Owner) Status {
	if r.share == 0 && r.tab.Count(owner.ident())+r.ids[owner] >= r.l.cfg.MaxIDs {
		return IDsFull
	}
	r.ids[owner]++
	return OK
}

func (r *round) idExpiry(c *Call) int64 { return r.now + int64(r.l.idTTL(c)) }

func (l *Limiter) idTTL(c *Call) time.Duration {
	if c.Body != nil && c.Body.IDTTL > 0 {
		return time.Duration(c.Body.IDTTL)
	}
	return l.cfg.IDTTL
}

func (r *round) putCharge(c *Call, ch *charge) Status {
	return statusOf(r.tx.Put(c.idKey(), ch.owner.ident(), appendCharge(r.next[:0], ch, r.legacy()), ch.expiry))
}

// refundID refunds up to -Cost units of what the ID's call was charged for one limit.
// Only the first refund has an effect, so a refund is safe to repeat.
func (r *round) refundID(c *Call) {
	all, place := r.charges(c), placeOf(c.Key, c.Limit.Ident())
	i := slices.IndexFunc(all, func(ch charge) bool { return ch.part(place) != nil })
	if i < 0 {
		c.Status = IDUnknown
		return
	}
	part := all[i].part(place)
	q := algo.Request{Now: r.now, Offset: r.offset, Cost: max(c.Cost, -part.cost)}
	if c.Repeated = part.refunded; c.Repeated {
		q.Cost = 0
	}
	if q.Cost < 0 && part.receipt.Interval == 0 {
		part.receipt.Interval = part.intervalOf(&c.Limit)
	}
	var e algo.Effect
	var size int
	var returned int64
	r.view(c.key(), &c.Limit, func(s algo.State) {
		size = s.Len()
		c.Verdict, e, returned = c.Limit.Undo(s, &q, part.receipt, r.next)
	})
	c.Verdict.Remaining = max(0, c.Verdict.Remaining-r.held(c.key(), c.Limit.HeldIdent()).units)
	if q.Cost < 0 {
		if !mutant.On("refund-id-twice") {
			part.refunded, part.cost, part.returned = true, part.cost+q.Cost, returned
		}
		r.atomically(c, func() {
			if c.Status = r.store(c.key(), r.identOf(c.key(), &c.Limit), &e, size); c.Status == OK {
				c.Status = r.putCharge(c, &all[i])
			}
		})
	}
	if c.CountRefund {
		c.N = part.returned
	}
	r.agreed(c)
}
