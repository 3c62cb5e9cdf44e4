package limiter

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"limitd/algo"
)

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
