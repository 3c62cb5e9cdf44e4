package engine

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/internal/syntax"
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
func (r *Round) owner(c *Call) Owner {
	if r.legacy() {
		return 0
	}
	return c.Owner
}

// charges returns what is stored under the call's ID: the caller's own charge first, then
// those of other owners, newest first.
func (r *Round) charges(c *Call) (all []charge) {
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
func (r *Round) chargeFor(c *Call, parts []Part) *charge {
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
			c.changes = r.uncommitted(c.idKey(), ch.owner.ident()) // then the round may yet fail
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
func (r *Round) newTag() uint64 {
	r.tags++
	return max(1, (uint64(r.now)+r.turn.Base*0x9e3779b97f4a7c15+r.tags*0xc2b2ae3d27d4eb4f)&(1<<63-1))
}

// remember stores a call's charge under its ID, in place of any cancelled run of the call.
func (r *Round) remember(c *Call, ch *charge) Status {
	if mutant.On("id-not-kept") || mutant.On("async-id-dropped") && r.timing == Early {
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
func (r *Round) countID(c *Call, owner Owner) Status {
	if r.share == 0 && r.tab.Count(owner.ident())+r.ids[owner] >= r.e.cfg.MaxIDs {
		return IDsFull
	}
	r.ids[owner]++
	return OK
}

// IDs is the number of an owner's IDs in the applied state.
func (e *Engine) IDs(o Owner) int { return e.f.Table().Count(o.ident()) }

func (r *Round) idExpiry(c *Call) int64 { return r.now + int64(r.e.IDTTL(c)) }

// IDTTL is how long the ID of a call is remembered.
func (e *Engine) IDTTL(c *Call) time.Duration {
	if c.Body != nil && c.Body.IDTTL > 0 {
		return time.Duration(c.Body.IDTTL)
	}
	return e.cfg.IDTTL
}

func (r *Round) putCharge(c *Call, ch *charge) Status {
	return statusOf(r.tx.Put(c.idKey(), ch.owner.ident(), appendCharge(r.next[:0], ch, r.legacy()), ch.expiry))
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

// A check that is stored under an ID is the byte storedCheck, in place of a charge's version,
// the digest and the answer. When its hold is committed, the byte holdCommitted is appended.
const (
	storedCheck   = 3
	holdCommitted = 1
)

// repeatCheck answers a check whose ID is in use, and reports whether it has. Until its hold
// is committed, a check has paid for nothing, so the hold decides what a retry gets.
func (r *Round) repeatCheck(c *Call, digest [16]byte) bool {
	b, _, found := r.tx.Get(c.idKey(), c.Owner.ident())
	answer, same := bytes.CutPrefix(b, append([]byte{storedCheck}, digest[:]...))
	if !same {
		if found {
			c.Status = IDTaken
		}
		return found
	}
	in := frameReader{b: slices.Clone(answer)}
	checkAnswer.read(&in, c)
	if c.Reserves() && c.Verdict.Allowed && r.share == 0 && in.byte() != holdCommitted {
		return false
	}
	c.Repeated, c.changes = true, r.uncommitted(c.idKey(), c.Owner.ident())
	return true
}

// rememberCheck stores the answer under the ID. If there is no room and the ID is expendable,
// the answer stands without it, and a retry is charged again.
func (r *Round) rememberCheck(c *Call, digest [16]byte, expendable bool) {
	c.Status = r.countID(c, c.Owner)
	r.next = checkAnswer.append(append(append(r.next[:0], storedCheck), digest[:]...), c)
	r.put(c, c.idKey(), c.Owner.ident(), r.next, r.idExpiry(c))
	if expendable && (c.Status == OOM || c.Status == IDsFull) {
		c.fail(OK, "")
	}
}

// commitID lets retries of the check that made a hold get its answer for as long as its ID
// lasts, which can be much longer than the hold is remembered.
func (r *Round) commitID(c *Call, h *holdRecord) {
	if len(h.id) == 0 {
		return
	}
	k := r.tx.Key(h.idNS+idSpace, h.id)
	b, expiry, _ := r.tx.Get(k, c.Owner.ident())
	if bytes.HasPrefix(b, append([]byte{storedCheck}, h.digest[:]...)) {
		r.put(c, k, c.Owner.ident(), slices.Concat(b, []byte{holdCommitted}), expiry)
	}
}

// charge is the stored record of a call that was charged under an ID. FORMAT.md describes
// its encoding.
type charge struct {
	digest [16]byte // of the call
	at     int64    // cluster time of the decision
	parts  []charged

	leased int64 // units granted, if the call is a lease
	valid  int64 // ns from at for which they may be spent

	owner  Owner
	expiry int64 // 0: the record is not stored yet
}

// charged is what one limit was charged.
type charged struct {
	place    uint64 // of the record: a digest of key and identity
	cost     int64  // less what a refund asked for
	refunded bool
	returned int64 // units that the refund returned
	receipt  algo.Receipt
	verdict  algo.Verdict
}

// paid reports whether part i was charged and has not been fully refunded.
func (ch *charge) paid(i int) bool { return ch.parts[i].cost > 0 }

// cancelled reports whether no part is paid any more. A lease is never cancelled, so
// that a late repeat cannot charge it again.
func (ch *charge) cancelled() bool {
	return ch.leased == 0 && !slices.ContainsFunc(ch.parts, func(p charged) bool { return p.cost > 0 })
}

// intact reports whether the call is a lease, or no part has been fully refunded.
func (ch *charge) intact() bool {
	return ch.leased != 0 || !slices.ContainsFunc(ch.parts, func(p charged) bool { return p.refunded && p.cost == 0 })
}

// part returns the part that was charged to a record, or nil.
func (ch *charge) part(place uint64) *charged {
	for i := range ch.parts {
		if ch.parts[i].place == place {
			return &ch.parts[i]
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

// storedLease begins the terms of a lease, which precede its charge.
const storedLease = 4

// appendCharge encodes a charge in version 2, or in version 1 if legacy is set.
func appendCharge(dst []byte, ch *charge, legacy bool) []byte {
	if ch.leased != 0 {
		dst = appendVarints(append(dst, storedLease), ch.leased, ch.valid)
	}
	dst = append(dst, 2-oneIf(legacy))
	dst = append(dst, ch.digest[:]...)
	dst = binary.AppendVarint(dst, ch.at)
	dst = append(dst, byte(len(ch.parts)))
	for i := range ch.parts {
		p := &ch.parts[i]
		dst = binary.LittleEndian.AppendUint64(dst, p.place)
		dst = appendVarints(dst, p.cost, p.receipt.Until)
		dst = append(dst, oneIf(p.refunded))
		dst = appendVarints(dst, p.verdict.Limit, p.verdict.Remaining, p.verdict.ResetAfter, p.verdict.Delay)
		if !legacy {
			dst = binary.LittleEndian.AppendUint64(dst, p.receipt.Tag)
			dst = appendVarints(dst, p.receipt.End, p.receipt.Interval, ch.at-p.receipt.At, p.returned)
		}
	}
	return dst
}

// readCharge reads what appendCharge wrote; false: it did not.
func readCharge(b []byte) (ch charge, ok bool) {
	r := frameReader{b: b}
	version := r.byte()
	if version == storedLease {
		if ch.leased, ch.valid, version = r.varint(), r.varint(), r.byte(); ch.leased < 1 {
			return ch, false
		}
	}
	if version < 1 || version > 2 || len(r.b) < len(ch.digest) {
		return ch, false
	}
	r.b = r.b[copy(ch.digest[:], r.b):]
	ch.at = r.varint()
	ch.parts = make([]charged, r.count(MaxParts))
	for i := range ch.parts {
		p := &ch.parts[i]
		v, rc := &p.verdict, &p.receipt
		p.place, p.cost, rc.Until, p.refunded = r.uint64(), r.varint(), r.varint(), r.byte() == 1
		v.Allowed, rc.At = true, ch.at
		v.Limit, v.Remaining, v.ResetAfter, v.Delay = r.varint(), r.varint(), r.varint(), r.varint()
		if version == 2 {
			rc.Tag, rc.End, rc.Interval, rc.At, p.returned = r.uint64(), r.varint(), r.varint(), ch.at-r.varint(), r.varint()
		}
	}
	return ch, !r.bad && len(r.b) == 0
}

// intervalOf recovers the emission interval of a bucket's charge from its stored answer,
// because version 1 does not hold it. It is that of l if l would have given the same
// answer, and otherwise a lower bound.
func (p *charged) intervalOf(l *algo.Limit) int64 {
	v := &p.verdict
	used := max(1, v.Limit-v.Remaining)
	switch {
	case l.Algorithm == algo.Leaky:
		return (v.ResetAfter - v.Delay) / p.cost
	case l.Burst == v.Limit && l.Interval > 0 && (v.ResetAfter-1)/l.Interval+1 == used:
		return l.Interval
	}
	return v.ResetAfter / used
}
