package record

import "limitd/algo"

// The first byte of what is stored under an ID.
const (
	chargeV1      = 1
	chargeV2      = 2
	plainCheck    = 3
	leaseTerms    = 4 // they precede a charge
	detailedCheck = 5
)

// Charge is a call on plain keys that was charged under an ID.
type Charge struct {
	Legacy bool     // it has the layout from before feature level 3, without tags and Returned
	Digest [16]byte // of the call
	At     int64    // of the decision
	Parts  []Charged

	Leased int64 // units granted, if the call is a lease
	Valid  int64 // ns from At for which they may be spent
}

// Charged is what one limit was charged.
type Charged struct {
	Place    uint64 // a digest of the limit's key and subkey
	Cost     int64  // less what a refund asked for
	Refunded bool
	Returned int64 // units that the refund returned
	Receipt  algo.Receipt
	Verdict  algo.Verdict
}

// Append encodes the record.
func (ch *Charge) Append(dst []byte) []byte {
	if ch.Leased != 0 {
		dst = appendVarints(append(dst, leaseTerms), ch.Leased, ch.Valid)
	}
	version := byte(chargeV2)
	if ch.Legacy {
		version = chargeV1
	}
	dst = append(append(dst, version), ch.Digest[:]...)
	dst = appendCount(appendVarints(dst, ch.At), len(ch.Parts))
	for i := range ch.Parts {
		p := &ch.Parts[i]
		dst = appendBools(appendVarints(appendUint64(dst, p.Place), p.Cost, p.Receipt.Until), p.Refunded)
		dst = appendVarints(dst, p.Verdict.Limit, p.Verdict.Remaining, p.Verdict.ResetAfter, p.Verdict.Delay)
		if !ch.Legacy {
			dst = appendVarints(appendUint64(dst, p.Receipt.Tag), p.Receipt.End, p.Receipt.Interval, ch.At-p.Receipt.At, p.Returned)
		}
	}
	return dst
}

// DecodeCharge reads what Append wrote.
func DecodeCharge(b []byte) (ch Charge, err error) {
	in := reader{b: b}
	version := in.byte()
	if version == leaseTerms {
		ch.Leased, ch.Valid, version = in.varint(), in.varint(), in.byte()
		if ch.Leased < 1 {
			in.fail()
		}
	}
	if version != chargeV1 && version != chargeV2 {
		in.fail()
	}
	ch.Legacy, ch.Digest, ch.At = version == chargeV1, in.digest(), in.varint()
	ch.Parts = make([]Charged, in.count())
	for i := range ch.Parts {
		p := &ch.Parts[i]
		v, rc := &p.Verdict, &p.Receipt
		p.Place, p.Cost, rc.Until, p.Refunded = in.uint64(), in.varint(), in.varint(), in.bool()
		v.Allowed, rc.At = true, ch.At
		v.Limit, v.Remaining, v.ResetAfter, v.Delay = in.varint(), in.varint(), in.varint(), in.varint()
		if !ch.Legacy {
			rc.Tag, rc.End, rc.Interval, rc.At, p.Returned = in.uint64(), in.varint(), in.varint(), ch.At-in.varint(), in.varint()
		}
	}
	return ch, in.done("charge")
}

// Check is a policy check that was charged under an ID.
type Check struct {
	Digest [16]byte // of the call

	// These need feature level 5.
	Refundable bool // its policy had refunds = true
	Refunded   bool
	Spent      []Spent
	Billed     [][]byte // if it has a hold: the keys of the totals that it has added to without a commit, at once or on expiry

	// Answer is as in a forwarded reply, which only the call can delimit. [HoldCommitted] follows it
	// once the check's hold is committed.
	Answer []byte
}

// HoldCommitted ends the Answer of a [Check].
const HoldCommitted = 1

// Spent is what a refund needs to know about the charge of one rule.
type Spent struct {
	Key      []byte
	Units    int64
	Counters []Counted

	Grants       []Paid
	CreditPeriod int64  // the date on which the period of the limit that credits add to ends; 0: the key had no credits
	CountedUntil int64  // the date on which the last period ends of the limits that an override has removed
	ExcessEpoch  uint64 // of the key's [Excess] at the time
	ExcessIndex  int64  // how many calls that listed before this one
	Overran      bool   // this one is the next

	TotalKey []byte
	Totals   []Posted
}

// Posted is a [Total] that a charge has added to.
type Posted struct {
	Period
	Epoch uint64
	Units int64
}

// Counted is what one limit was charged.
type Counted struct {
	algo.Limit
	Credited bool // what credits pay for is not counted in it
	Units    int64
	Receipt  algo.Receipt
}

// Paid is what one grant has paid.
type Paid struct {
	ID    string
	Units int64
}

// Append encodes the record.
func (k *Check) Append(dst []byte) []byte {
	if !k.Refundable && len(k.Billed) == 0 {
		return append(append(append(dst, plainCheck), k.Digest[:]...), k.Answer...)
	}
	dst = appendBools(append(append(dst, detailedCheck), k.Digest[:]...), k.Refundable, k.Refunded)
	dst = appendCount(dst, len(k.Billed))
	for _, key := range k.Billed {
		dst = appendBytes(dst, key)
	}
	dst = appendCount(dst, len(k.Spent))
	for i := range k.Spent {
		dst = k.Spent[i].append(dst)
	}
	return append(dst, k.Answer...)
}

func (s *Spent) append(dst []byte) []byte {
	dst = appendPaid(appendCounted(appendVarints(appendBytes(dst, s.Key), s.Units), s.Counters), s.Grants)
	dst = appendVarints(dst, s.CreditPeriod)
	if s.CreditPeriod != 0 {
		dst = appendBools(appendVarints(appendUint64(dst, s.ExcessEpoch), s.ExcessIndex, s.CountedUntil), s.Overran)
	}
	dst = appendCount(appendBytes(dst, s.TotalKey), len(s.Totals))
	for _, p := range s.Totals {
		dst = appendUint64(appendBytes(appendVarints(dst, p.Units, p.End), p.Limit), p.Epoch)
	}
	return dst
}

// DecodeCheck reads what Append wrote.
func DecodeCheck(b []byte, parse ParseLimit) (k Check, err error) {
	in := reader{b: b}
	kind := in.byte()
	if kind != plainCheck && kind != detailedCheck {
		in.fail()
	}
	k.Digest = in.digest()
	if kind == detailedCheck {
		k.Refundable, k.Refunded = in.bool(), in.bool()
		for range in.count() {
			k.Billed = append(k.Billed, in.bytes())
		}
		k.Spent = make([]Spent, in.count())
	}
	if kind == detailedCheck && !k.Refundable && len(k.Billed) == 0 {
		in.fail()
	}
	for i := range k.Spent {
		k.Spent[i].read(&in, parse)
	}
	k.Answer = in.rest()
	return k, in.done("check")
}

func (s *Spent) read(in *reader, parse ParseLimit) {
	s.Key, s.Units, s.Counters, s.Grants = in.bytes(), in.varint(), in.counted(parse), in.paid()
	s.CreditPeriod = in.varint()
	if s.CreditPeriod != 0 {
		s.ExcessEpoch, s.ExcessIndex, s.CountedUntil, s.Overran = in.uint64(), in.varint(), in.varint(), in.bool()
	}
	s.TotalKey = in.bytes()
	for range in.count() {
		s.Totals = append(s.Totals, Posted{Units: in.varint(), Period: Period{Kind: OfTotal, End: in.varint(), Limit: in.bytes()}, Epoch: in.uint64()})
	}
}

func appendCounted(dst []byte, all []Counted) []byte {
	dst = appendCount(dst, len(all))
	for _, x := range all {
		dst = appendUint64(appendBools(appendBytes(dst, x.String()), x.Credited), x.Receipt.Tag)
		dst = appendVarints(dst, x.Units, x.Receipt.End, x.Receipt.At, x.Receipt.Until-x.Receipt.At, x.Receipt.Interval)
	}
	return dst
}

func (r *reader) counted(parse ParseLimit) (all []Counted) {
	for range r.count() {
		x := Counted{Limit: r.limit(parse), Credited: r.bool()}
		rc := &x.Receipt
		rc.Tag, x.Units, rc.End, rc.At = r.uint64(), r.varint(), r.varint(), r.varint()
		rc.Until, rc.Interval = rc.At+r.varint(), r.varint()
		all = append(all, x)
	}
	return all
}

func appendPaid(dst []byte, all []Paid) []byte {
	dst = appendCount(dst, len(all))
	for _, p := range all {
		dst = appendVarints(appendBytes(dst, p.ID), p.Units)
	}
	return dst
}

func (r *reader) paid() (all []Paid) {
	for range r.count() {
		all = append(all, Paid{ID: r.string(), Units: r.varint()})
	}
	return all
}
