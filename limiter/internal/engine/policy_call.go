package engine

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
)

// PolicyCheck holds the arguments and the answer of a Check.
type PolicyCheck struct {
	Policy []byte
	Items  []Item // all are charged, or none; only Envoy's API sends more than one

	Result        // of the item with the longest wait, or else the least remaining
	Version int64 // of the document that decided
	Headers policy.Headers
	Hits    []Hit // the shadow and flag rules that would have denied an admitted call

	Recorded bool // the call is denied, but has recorded a spent cost or a refund

	planned    *policy.Policy // what the items' plans were made for
	unbannedAt int64          // under planned, no ban from before this time matches; 0: unknown
	planErr    error
}

// Item is one set of attributes and its answer.
type Item struct {
	Attrs    []policy.Attr
	Cost     int64  // negative: a refund
	Peek     bool   // it can deny the call, but is not charged
	OwnLimit string // an Envoy descriptor's limit, which applies instead of the rules
	Result

	printed bool // its attributes may come from a printed key; never so in a check
	plan    policy.Plan
	ban     Result // of the ban that denies it, if its Reason is policy.Banned
}

// Result is the verdict of one limit of one rule. Limit and Remaining are [Unlimited] if no
// limit applies.
type Result struct {
	algo.Verdict
	Rule          string
	Reason        policy.Reason
	Quota, Window int64  // the limit's units per period, and the period in ns (0: none)
	Interval      int64  // ns in which a bucket refills one unit; 0 for other limits
	Key           []byte // of a denial; see policy.FormatKey
}

// Unlimited is the Limit and Remaining of a call that no limit applies to.
const Unlimited = -1

var unlimited = Result{Verdict: algo.Verdict{Allowed: true, Limit: Unlimited, Remaining: Unlimited}, Reason: policy.OK}

// merge keeps a ban, the denial with the longest wait, or else the least remaining and the longest delay.
func (r *Result) merge(x *Result) {
	if banned := x.Reason == policy.Banned; banned != (r.Reason == policy.Banned) {
		if banned {
			*r = *x
		}
		return
	}
	delay := max(r.Delay, x.Delay)
	// As unsigned numbers, Never and Unlimited are the largest.
	if !x.Allowed && (r.Allowed || uint64(x.RetryAfter) > uint64(r.RetryAfter)) ||
		x.Allowed && r.Allowed && uint64(x.Remaining) < uint64(r.Remaining) {
		*r = *x
	}
	if r.Allowed {
		r.Delay = delay
	}
}

// Hit is a would-be denial by a rule that is not enforced.
type Hit struct {
	Rule string
	Mode policy.Mode
	Key  []byte
}

// Flags returns the names of the flag rules that would have denied the call.
func (k *PolicyCheck) Flags() (names []string) {
	for _, h := range k.Hits {
		if h.Mode == policy.Flag && !slices.Contains(names, h.Rule) {
			names = append(names, h.Rule)
		}
	}
	return names
}

// AddItem appends an item without attributes. The pointer is valid until the next call.
func (k *PolicyCheck) AddItem(cost int64) *Item {
	k.Items = slices.Grow(k.Items, 1)[:len(k.Items)+1]
	it := &k.Items[len(k.Items)-1]
	it.Attrs, it.Cost, it.Peek, it.OwnLimit = it.Attrs[:0], cost, false, ""
	return it
}

func (k *PolicyCheck) refunds() bool {
	for i := range k.Items {
		if k.Items[i].Cost < 0 {
			return true
		}
	}
	return false
}

// maxCheckBytes bounds the attributes of all items.
const maxCheckBytes = 64 << 10

func (k *PolicyCheck) size() (n int64) {
	for i := range k.Items {
		for _, a := range k.Items[i].Attrs {
			n += int64(len(a.Name) + len(a.Value))
		}
	}
	return n
}

// NewCheck returns the body of a Check, without items, from a pool.
func NewCheck(name []byte) *Body {
	b := checkBodies.Get().(*Body)
	k := b.Check
	*k = PolicyCheck{Policy: name, Items: k.Items[:0], Hits: k.Hits[:0]}
	*b = Body{Check: k, pooled: true}
	return b
}

// checkDigest tells checks apart. The order of attributes does not matter.
func checkDigest(c *Call) [16]byte {
	k := c.Body.Check
	b := appendBytes(appendBytes(append(make([]byte, 0, 256), byte(Check)), k.Policy), c.Body.Hold.Name)
	for i := range k.Items {
		it := k.Items[i]
		it.Attrs = slices.SortedFunc(slices.Values(it.Attrs), func(a, b policy.Attr) int { return bytes.Compare(a.Name, b.Name) })
		it.Attrs = slices.DeleteFunc(it.Attrs, policy.Attr.ForBans)
		b = it.append(b)
	}
	sum := sha256.Sum256(b)
	return [16]byte(sum[:])
}

func (it *Item) append(dst []byte) []byte {
	dst = append(binary.AppendVarint(dst, it.Cost), oneIf(it.Peek), byte(len(it.Attrs)))
	for _, a := range it.Attrs {
		dst = appendBytes(appendBytes(dst, a.Name), a.Value)
	}
	return appendString(dst, it.OwnLimit)
}

var checkArgs = codec{
	func(dst []byte, c *Call) []byte {
		k := c.Body.Check
		dst = append(appendBytes(dst, k.Policy), oneIf(c.Peek), byte(len(k.Items)))
		for i := range k.Items {
			dst = k.Items[i].append(dst)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		c.Body, c.Peek = NewCheck(r.key()), r.byte() == 1
		for range r.count(MaxParts) {
			it := c.Body.Check.AddItem(r.varint())
			it.Peek = r.byte() == 1
			for range r.count(policy.MaxAttributes) {
				it.Attrs = append(it.Attrs, policy.Attr{Name: r.key(), Value: r.key()})
			}
			it.OwnLimit = string(r.key())
		}
	},
}

// recordedFlag shares a byte with Headers. It is set only from fsm.VersionAlways on.
const recordedFlag = 0x80

var checkAnswer = codec{
	func(dst []byte, c *Call) []byte {
		k := c.Body.Check
		dst = append(appendVarints(dst, c.At, k.Version), byte(k.Headers)|oneIf(k.Recorded)*recordedFlag)
		for i := range k.Items {
			x := &k.Items[i].Result
			dst = appendVarints(appendVerdict(dst, &x.Verdict), x.Delay, x.Quota, x.Window, x.Interval)
			dst = appendBytes(appendString(append(dst, byte(x.Reason)), x.Rule), x.Key)
		}
		dst = binary.AppendUvarint(dst, uint64(len(k.Hits)))
		for _, h := range k.Hits {
			dst = appendBytes(append(appendString(dst, h.Rule), byte(h.Mode)), h.Key)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		k := c.Body.Check
		c.At, k.Version, k.Hits = r.varint(), r.varint(), k.Hits[:0]
		headers := r.byte()
		k.Headers, k.Recorded = policy.Headers(headers&^recordedFlag), headers&recordedFlag != 0
		for i := range k.Items {
			x := &k.Items[i].Result
			r.verdict(&x.Verdict)
			x.Delay, x.Quota, x.Window, x.Interval = r.varint(), r.varint(), r.varint(), r.varint()
			x.Reason, x.Rule, x.Key = policy.Reason(r.byte()), string(r.key()), r.key()
		}
		for range r.count(len(r.b)) {
			k.Hits = append(k.Hits, Hit{string(r.key()), policy.Mode(r.byte()), r.key()})
		}
		c.concludeCheck()
	},
}

// concludeCheck makes the answer of a Check from those of its items.
func (c *Call) concludeCheck() {
	k := c.Body.Check
	for i := range k.Items {
		if i == 0 {
			k.Result = k.Items[0].Result
		} else {
			k.Result.merge(&k.Items[i].Result)
		}
	}
	c.Verdict = k.Verdict
}
