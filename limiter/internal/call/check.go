package call

import (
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

	planning Planning
}

// Planning is what a node remembers about a check between its local pass and its round.
type Planning struct {
	Policy     *policy.Policy // against which the items were matched; nil before [Plan]
	UnbannedAt int64          // under Policy, no ban from before this time matches; 0: unknown

	err error
}

// PlanningOf returns the planning of a Check.
func PlanningOf(c *Call) *Planning { return &c.Body.Check.planning }

// Plan matches the items of a Check against the rules of a policy, unless that has been done or
// p is nil. Callers plan before they queue, so a round normalises attributes only if the document
// has changed since.
func Plan(c *Call, p *policy.Policy) error {
	planning := PlanningOf(c)
	if p != nil && p != planning.Policy {
		*planning = Planning{Policy: p, err: matchItems(c, p)}
	}
	return planning.err
}

func matchItems(c *Call, p *policy.Policy) error {
	items := c.Body.Check.Items
	for i := range items {
		it := &items[i]
		noHold := !c.Peek && !it.Peek && it.Cost >= 0 && !c.Reserves()
		q := policy.Request{Attrs: it.Attrs, Cost: it.Cost, NoHold: noHold, OwnLimit: it.OwnLimit}
		if err := it.match.Plan.Match(p, q); err != nil {
			return err
		}
	}
	for i := range items {
		for j := range items {
			items[i].match.Plan.Yield(&items[j].match.Plan)
		}
		if err := items[i].match.Plan.Finish(); err != nil {
			return err
		}
	}
	return nil
}

// Item is one set of attributes and its answer.
type Item struct {
	Attrs    []policy.Attr
	Cost     int64  // negative: a refund
	Peek     bool   // it can deny the call, but is not charged
	OwnLimit string // an Envoy descriptor's limit, which applies instead of the rules
	Result

	match Match
}

// Match is what applies to an item.
type Match struct {
	Plan policy.Plan // its rules; see [Plan]
	Ban  Result      // of the ban that denies it, if the Reason is policy.Banned
}

// MatchOf returns what applies to an item.
func MatchOf(it *Item) *Match { return &it.match }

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

// NoLimit is the result of such a call. It must not be modified.
var NoLimit = Result{Verdict: algo.Verdict{Allowed: true, Limit: Unlimited, Remaining: Unlimited}, Reason: policy.OK}

// Merge replaces r with x if x restricts the caller more: a ban comes first, then the denial with
// the longest wait, then the admission with the least remaining. An admission keeps the longest delay.
func Merge(r, x *Result) {
	if banned := x.Reason == policy.Banned; banned != (r.Reason == policy.Banned) {
		if banned {
			*r = *x
		}
		return
	}
	delay := max(r.Delay, x.Delay)
	if restrictsMore(&x.Verdict, &r.Verdict) {
		*r = *x
	}
	if r.Allowed {
		r.Delay = delay
	}
}

func restrictsMore(a, b *algo.Verdict) bool {
	if a.Allowed != b.Allowed {
		return b.Allowed
	}
	if !a.Allowed {
		return waitsLonger(a, b)
	}
	return uint64(a.Remaining) < uint64(b.Remaining) // as an unsigned number, Unlimited is the most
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
	it.Attrs = it.Attrs[:0]
	it.Cost = cost
	it.Peek = false
	it.OwnLimit = ""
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

// ConcludeCheck makes the answer of a Check from those of its items.
func ConcludeCheck(c *Call) {
	k := c.Body.Check
	for i := range k.Items {
		if i == 0 {
			k.Result = k.Items[0].Result
		} else {
			Merge(&k.Result, &k.Items[i].Result)
		}
	}
	c.Verdict = k.Verdict
}
