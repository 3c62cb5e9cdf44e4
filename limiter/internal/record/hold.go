package record

import (
	"bytes"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
)

// Hold is a reservation. Once it is settled, only its Digest and ID are stored, and only if the
// Digest is not zero, which needs feature level 5.
type Hold struct {
	Settled bool
	Legacy  bool     // it has the layout from before feature level 5, without Bill and Counting
	Charges bool     // on_expiry = "charge": it is stored until it is settled; never with Legacy
	Lasting bool     // its units do not expire, see HeldUntil; only with Charges, and from feature level 7
	Digest  [16]byte // of the call that reserved
	Until   int64
	Answer  []byte // to that call, as in a forwarded reply
	Claims  []Claim

	// These describe the check that reserved. 0.2.0 did not store them.
	Policy []byte
	ID     []byte
	IDNS   uint8
}

// Claim is what a hold has to settle for one rule, or for one limit of a plain reserve.
type Claim struct {
	policy.Terms
	Key      []byte
	Units    int64 // the cost
	Optional bool  // of a rule that is not enforced: it cannot fail the call
	Limits   []HeldLimit
	Bill     Bill
	Origin   Origin
}

// Origin is the rule that made a claim, and what its call said about the caller. The rules of a budget
// share their keys, so the key does not tell. It is empty in a legacy hold.
type Origin struct {
	Rule    string
	TierBy  string // the attribute that gave Profile.Tier; empty without tiers
	Profile Profile
}

// HeldLimit is a limit of a claim.
type HeldLimit struct {
	algo.Limit
	Units    int64
	Epoch    uint64 // of the [Held] that counts them
	Counting bool   // an override has replaced it, so it denies nothing
}

// Bill says which totals a charge adds to. With a Keep of 0, that happens only if the rule has got keep since.
type Bill struct {
	Key     []byte
	Keep    int64
	Periods []BilledLimit
}

// BilledLimit is a calendar limit whose total a charge adds to.
type BilledLimit struct {
	algo.Limit
	Unlimited bool // it gives the period, but does not apply
}

// The first byte of a hold.
const (
	holdSettled = 0
	holdV1      = 1
	holdV2      = 2
	holdCharges = 3 // with the layout of holdV2
	holdLasting = 4 // likewise
)

// Append encodes the record.
func (h *Hold) Append(dst []byte) []byte {
	switch {
	case h.Settled && h.Digest != [16]byte{}:
		return appendBytes(append(append(dst, holdSettled), h.Digest[:]...), h.ID)
	case h.Settled:
		return append(dst, holdSettled)
	case h.Legacy:
		dst = append(dst, holdV1)
	case h.Lasting:
		dst = append(dst, holdLasting)
	case h.Charges:
		dst = append(dst, holdCharges)
	default:
		dst = append(dst, holdV2)
	}
	dst = appendBytes(appendVarints(appendBytes(dst, h.Digest[:]), h.Until), h.Answer)
	dst = appendCount(dst, len(h.Claims))
	for i := range h.Claims {
		dst = h.Claims[i].append(dst, h.Legacy)
	}
	if len(h.Policy) > 0 {
		dst = append(appendBytes(appendBytes(dst, h.Policy), h.ID), h.IDNS)
	}
	return dst
}

func (cl *Claim) append(dst []byte, legacy bool) []byte {
	dst = appendBools(append(appendBytes(dst, cl.Key), byte(cl.Charge)), cl.Optional, cl.ResetOnSuccess)
	dst = appendVarints(appendBytes(dst, cl.CostAttribute), cl.Units, cl.Cost, cl.Forget, cl.Ratio.Window)
	dst = appendVarints(appendCount(dst, len(cl.Block)), cl.Block...)
	dst = appendVarints(appendCount(dst, len(cl.Gaps)), cl.Gaps...)
	dst = appendCount(dst, len(cl.Limits))
	for _, l := range cl.Limits {
		text := l.String()
		if legacy && l.Counting {
			text = l.Resized(LegacyUnlimited)
		}
		dst = appendUint64(appendVarints(appendBytes(dst, text), l.Units), l.Epoch)
		if !legacy {
			dst = appendBools(dst, l.Counting)
		}
	}
	if legacy {
		return dst
	}
	dst = appendCount(appendVarints(appendBytes(dst, cl.Bill.Key), cl.Bill.Keep), len(cl.Bill.Periods))
	for _, l := range cl.Bill.Periods {
		dst = appendBools(appendBytes(dst, l.String()), l.Unlimited)
	}
	o := &cl.Origin
	return appendBytes(append(appendBytes(appendBytes(dst, o.Rule), o.TierBy), byte(o.Profile.Month), byte(o.Profile.Day)), o.Profile.Tier)
}

// DecodeHold reads what Append wrote.
func DecodeHold(b []byte, parse ParseLimit) (h Hold, err error) {
	in := reader{b: b}
	version := in.byte()
	if version > holdLasting {
		in.fail()
	}
	if version == holdSettled {
		h.Settled = true
		if in.more() {
			h.Digest, h.ID = in.digest(), in.bytes()
		}
		if h.Digest == [16]byte{} && h.ID != nil {
			in.fail()
		}
		return h, in.done("hold")
	}
	h.Legacy = version == holdV1
	h.Charges = version >= holdCharges
	h.Lasting = version == holdLasting
	copy(h.Digest[:], in.bytes())
	h.Until, h.Answer = in.varint(), in.bytes()
	h.Claims = make([]Claim, in.count())
	for i := range h.Claims {
		h.Claims[i].read(&in, parse, h.Legacy)
	}
	if in.more() {
		h.Policy, h.ID, h.IDNS = in.bytes(), in.bytes(), in.byte()
		if len(h.Policy) == 0 { // no release writes these fields without a policy
			in.fail()
		}
	}
	return h, in.done("hold")
}

func (cl *Claim) read(in *reader, parse ParseLimit, legacy bool) {
	cl.Key, cl.Charge, cl.Optional, cl.ResetOnSuccess = in.bytes(), policy.Charge(in.byte()), in.bool(), in.bool()
	cl.CostAttribute, cl.Units, cl.Cost, cl.Forget, cl.Ratio.Window = in.string(), in.varint(), in.varint(), in.varint(), in.varint()
	cl.Block, cl.Gaps = in.varints(), in.varints()
	for range in.count() {
		l := HeldLimit{Limit: in.limit(parse), Units: in.varint(), Epoch: in.uint64()}
		if legacy {
			l.Counting = l.Dated() && l.Burst == LegacyUnlimited
		} else {
			l.Counting = in.bool()
		}
		cl.Limits = append(cl.Limits, l)
	}
	if legacy {
		return
	}
	cl.Bill = Bill{Key: in.bytes(), Keep: in.varint()}
	for range in.count() {
		cl.Bill.Periods = append(cl.Bill.Periods, BilledLimit{Limit: in.limit(parse), Unlimited: in.bool()})
	}
	cl.Origin = Origin{Rule: in.string(), TierBy: in.string()}
	cl.Origin.Profile = Profile{Month: time.Month(in.byte()), Day: int(in.byte()), Tier: in.bytes()}
}

// HeldUntil returns when a limit stops counting the hold's units, unless the hold is settled first.
// t are the terms of the limit's rule.
//
// The units of a lasting hold will be charged, and the charge can be late by any time, so they never expire.
// Its permits do, except one that stands for an open attempt.
func (h *Hold) HeldUntil(t *policy.Terms, l *algo.Limit) int64 {
	isPermit := l.Algorithm == algo.Concurrent && !t.OneAttempt()
	if !h.Lasting || isPermit {
		return h.Until
	}
	return Forever
}

// UnitsOn returns the most that the hold has of one limit of a key, and whether it still applies to that key.
func (h *Hold) UnitsOn(key []byte, now int64) (units int64, found bool) {
	for _, cl := range h.Claims {
		if !bytes.Equal(cl.Key, key) {
			continue
		}
		for _, l := range cl.Limits {
			if h.HeldUntil(&cl.Terms, &l.Limit) > now {
				units = max(units, l.Units)
				found = true
			}
		}
	}
	return units, found
}

// EnforcedLimits returns the limits of the claim that no override had replaced.
func (cl *Claim) EnforcedLimits() (limits []algo.Limit) {
	for _, l := range cl.Limits {
		if !l.Counting {
			limits = append(limits, l.Limit)
		}
	}
	return limits
}
