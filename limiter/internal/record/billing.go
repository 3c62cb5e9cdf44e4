package record

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// Total is what a key was charged in one period of one calendar limit.
type Total struct {
	Start, End int64 // dates
	Units      int64
	Credits    int64  // the part of Units that credits paid for
	Notified   int64  // the highest share, in percent, that has had its event
	Limit      string // of the last charge

	// Before feature level 5, a total has no room for the following fields.
	Legacy    bool
	Unlimited bool   // Limit gave the period, but did not apply
	MarksOnly bool   // it counts no units, and is stored for Notified
	Epoch     uint64 // tells it from a purged one; 0 until a charge can be refunded
	Tentative bool   // no charge to the key's counter has confirmed its period

	NotifiedOf int64 // the capacity that Notified is a share of; 0: unknown, as before feature level 6
}

// LegacyUnlimited is the size that stands for [Total.Unlimited] and [HeldLimit.Counting] before
// feature level 5.
const LegacyUnlimited = 10_000_000_000_000

// Append encodes the record.
func (t *Total) Append(dst []byte) []byte {
	dst = appendBytes(appendVarints(dst, t.Start, t.End, t.Units, t.Credits, t.Notified), t.Limit)
	if t.Legacy {
		return dst
	}
	dst = binary.AppendUvarint(appendBools(dst, t.Unlimited, t.MarksOnly, t.Tentative), t.Epoch)
	if t.NotifiedOf != 0 {
		dst = appendVarints(dst, t.NotifiedOf)
	}
	return dst
}

// DecodeTotal reads what Append wrote.
func DecodeTotal(b []byte) (Total, error) {
	t, limit, err := decodeTotal(b)
	t.Limit = string(limit)
	return t, err
}

// PeekTotal is DecodeTotal without the Limit. It does not allocate.
func PeekTotal(b []byte) (Total, error) {
	t, _, err := decodeTotal(b)
	return t, err
}

func decodeTotal(b []byte) (t Total, limit []byte, err error) {
	in := reader{b: b}
	t = Total{Start: in.varint(), End: in.varint(), Units: in.varint(), Credits: in.varint(), Notified: in.varint()}
	limit = in.bytes()
	t.Legacy = !in.more()
	if !t.Legacy {
		t.Unlimited, t.MarksOnly, t.Tentative, t.Epoch = in.bool(), in.bool(), in.bool(), in.uvarint()
	}
	if in.more() {
		t.NotifiedOf = in.varint()
	}
	return t, limit, in.done("total")
}

// Grant is a number of credits for one key.
type Grant struct {
	Units, Left int64
	At, Until   int64
	Period      int64 // the date on which the last period that spent some ends
	Spent       int64 // in that period
	User, Note  []byte

	Refundable int64 // the date until which a refund can return some; it needs feature level 5
}

// Append encodes the record.
func (g *Grant) Append(dst []byte) []byte {
	dst = appendBytes(appendBytes(appendVarints(dst, g.Units, g.Left, g.At, g.Until, g.Period, g.Spent), g.User), g.Note)
	if g.Refundable != 0 {
		dst = appendVarints(dst, g.Refundable)
	}
	return dst
}

// DecodeGrant reads what Append wrote. It does not allocate.
func DecodeGrant(b []byte) (Grant, error) {
	in := reader{b: b}
	g := Grant{
		Units: in.varint(), Left: in.varint(), At: in.varint(), Until: in.varint(), Period: in.varint(), Spent: in.varint(),
		User: in.bytes(), Note: in.bytes(),
	}
	if in.more() {
		g.Refundable = in.varint()
	}
	return g, in.done("grant")
}

// UsedID remembers the ID of a grant or an adjustment.
type UsedID struct {
	Digest  [16]byte // of what was done under it
	Revoked bool
}

// Append encodes the record.
func (u UsedID) Append(dst []byte) []byte {
	dst = append(dst, u.Digest[:]...)
	if u.Revoked {
		dst = append(dst, 1)
	}
	return dst
}

// DecodeUsedID reads what Append wrote.
func DecodeUsedID(b []byte) (UsedID, error) {
	in := reader{b: b}
	u := UsedID{Digest: in.digest(), Revoked: in.more() && in.bool()}
	return u, in.done("ID of a grant or an adjustment")
}

// Profile is the tier and the anchor of a key's last call. It converts to and from a policy.Profile.
type Profile struct {
	Tier  []byte
	Month time.Month
	Day   int
}

// Append encodes the record.
func (p Profile) Append(dst []byte) []byte {
	return append(append(dst, byte(p.Month), byte(p.Day)), p.Tier...)
}

// DecodeProfile reads what Append wrote.
func DecodeProfile(b []byte) (Profile, error) {
	in := reader{b: b}
	p := Profile{Month: time.Month(in.byte()), Day: int(in.byte()), Tier: in.rest()}
	return p, in.done("tier and anchor")
}

// Excess lists the calls that were forced past both the allowance and the credits.
// When an earlier call is refunded, its credits pay for them first.
type Excess struct {
	Epoch uint64 // tells this list from one that was reset
	Calls []Overrun
}

// Overrun is one call of an [Excess].
type Overrun struct {
	At       int64
	Period   int64     // the date on which the period of its first counter ends
	Until    int64     // the date until which it can be refunded
	Units    int64     // that nothing has paid for
	Debt     int64     // how far its first counter was over the limit before it
	Counters []Counted // that hold them: the limit that credits add to, then any that an override has removed
	Covered  []Paid    // what refunded credits have paid for since
	Totals   []Period  // that it has added to
}

// Append encodes the record.
func (x *Excess) Append(dst []byte) []byte {
	dst = appendUint64(dst, x.Epoch)
	for _, o := range x.Calls {
		dst = appendPaid(appendCounted(appendVarints(dst, o.At, o.Period, o.Until, o.Units, o.Debt), o.Counters), o.Covered)
		dst = appendCount(dst, len(o.Totals))
		for _, p := range o.Totals {
			dst = appendBytes(appendVarints(dst, p.End), p.Limit)
		}
	}
	return dst
}

// DecodeExcess reads what Append wrote.
func DecodeExcess(b []byte, parse ParseLimit) (Excess, error) {
	in := reader{b: b}
	x := Excess{Epoch: in.uint64()}
	for in.more() {
		o := Overrun{
			At: in.varint(), Period: in.varint(), Until: in.varint(), Units: in.varint(), Debt: in.varint(),
			Counters: in.counted(parse), Covered: in.paid(),
		}
		for range in.count() {
			o.Totals = append(o.Totals, Period{Kind: OfTotal, End: in.varint(), Limit: in.bytes()})
		}
		x.Calls = append(x.Calls, o)
	}
	if slices.ContainsFunc(x.Calls, func(o Overrun) bool { return len(o.Counters) == 0 }) {
		return Excess{}, fmt.Errorf("%w: excess without a counter", ErrUnreadable)
	}
	return x, in.done("excess")
}
