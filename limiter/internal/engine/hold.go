package engine

import (
	"bytes"
	"slices"

	"limitd/algo"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
)

// Hold names a hold. With TakeAll or Check it asks to reserve; with Settle it says how.
type Hold struct {
	Name []byte // at most MaxID bytes; each owner has its own names
	TTL  int64  // ns; when reserving or renewing

	Action  Action
	Outcome Outcome
	Costs   []ActualCost // of a commit; none: what was held

	Overrun, Late bool // answer: the commit charged more than was held, or after expiry
}

// Action is what a Settle call does.
type Action uint8

const (
	Commit Action = iota
	Cancel
	Renew
	Abandon // Cancel, which also uses up an unknown name
)

// Outcome is how the work of a committed hold ended.
type Outcome uint8

const (
	NoOutcome Outcome = iota
	Success
	Failure
)

// ActualCost is a cost that a commit reports.
type ActualCost struct {
	For   string // CostOfCall, CostOfNext, or the name of a rule's cost attribute
	Units int64
}

const (
	CostOfCall = ""  // COST n
	CostOfNext = "#" // one number of COSTS
)

// Reserves reports whether the call creates a hold if it is admitted.
func (c *Call) Reserves() bool { return c.Op != Settle && c.namesHold() }

func (c *Call) namesHold() bool { return c.Body != nil && len(c.Body.Hold.Name) > 0 }

// holdRecord is a stored hold. It is kept for IDTTL after it expires or is settled; see also hold_expiry.go.
type holdRecord struct {
	record.Hold
	ns uint8 // of its claims
}

// permits reports whether a user may still use the policy or the keys of the hold.
func (h *holdRecord) permits(u *auth.User) bool {
	if h.ns == record.PolicySpace {
		return len(h.Policy) == 0 || u.MayUsePolicy(string(h.Policy))
	}
	return !slices.ContainsFunc(h.Claims, func(cl record.Claim) bool { return !u.MayUse(cl.Key) })
}

// findHold returns the caller's hold of that name, plain or of a policy, or nil.
func (r *Round) findHold(c *Call) *holdRecord {
	for _, ns := range []uint8{c.NS, record.PolicySpace} {
		if b, _, ok := r.tx.Get(r.holdKey(c, ns), record.HoldSubkey(uint64(c.Owner))); ok {
			return r.e.readHold(slices.Clone(b), ns)
		}
	}
	return nil
}

func (r *Round) holdKey(c *Call, ns uint8) txn.Key {
	return r.tx.Key(ns+record.HoldSpace, c.Body.Hold.Name)
}

// repeatReserve answers a call whose hold exists, and reports whether it does.
func (r *Round) repeatReserve(c *Call, digest [16]byte) bool {
	h := r.findHold(c)
	switch {
	case h == nil:
	case h.Settled || h.Until <= r.tx.Now || h.Digest != digest:
		c.Status = HoldTaken
	case len(c.ID) > 0 && !bytes.Equal(c.ID, h.ID) && r.billsByID(h):
		c.fail(HoldTaken, "ERR this hold was reserved under another ID, or without one; nothing was reserved. Repeat a check with its first ID")
	default:
		operations[c.Op].answer.read(&frameReader{b: h.Answer}, c)
		c.Repeated, c.changes = true, r.tx.Changed(r.holdKey(c, h.ns), record.HoldSubkey(uint64(c.Owner)))
	}
	return h != nil
}

// billsByID reports whether the policy of a hold has totals or refunds. An ID that got an answer without
// being stored could then be billed again later, and could not be refunded.
func (r *Round) billsByID(h *holdRecord) bool {
	p := r.document().Policies[string(h.Policy)]
	return p != nil && (p.Refunds || slices.ContainsFunc(p.Rules, func(rule *policy.Rule) bool { return rule.Keep > 0 }))
}

// reserveParts holds the cost on all limits of a TakeAll, or on none.
func (r *Round) reserveParts(c *Call) {
	h := r.newHold(c, c.NS, digestOf(c))
	if r.repeatReserve(c, h.Digest) || !r.peekParts(c.NS, c.Parts, nil) {
		return
	}
	r.atomically(c, func() {
		for i := 0; i < len(c.Parts) && c.Status == OK; i++ {
			p := &c.Parts[i]
			a := accountOf(p.key(c.NS))
			p.Verdict.Remaining -= p.Cost
			h.Claims = append(h.Claims, record.Claim{
				Terms: policy.Terms{Charge: policy.ChargeCommit, Cost: -1}, Key: p.Key, Units: p.Cost,
				Limits: []record.HeldLimit{r.hold(c, &a, &p.Limit, p.Cost, h.Until)},
			})
		}
		r.createHold(c, h)
	})
}

// MaxHolds is the most live holds on one limit.
const MaxHolds = counter.MaxHolds

// hold sets units aside on a limit of an account that has room for them.
func (r *Round) hold(c *Call, a *account, l *algo.Limit, units, until int64) record.HeldLimit {
	held, err := r.counters.Hold(r.classFor(c, a.optional), a.CounterKey, l, units, until)
	c.failOn(err)
	return held
}

// createHold stores a new hold with the answer that c has.
func (r *Round) createHold(c *Call, h *holdRecord) {
	h.Answer = operations[c.Op].answer.append(nil, c)
	if c.Op == Check {
		h.Policy, h.ID, h.IDNS = c.Body.Check.Policy, c.ID, c.NS
	}
	r.addHold(c, h)
}

// addHold stores a hold under a new name, within the user's limit.
func (r *Round) addHold(c *Call, h *holdRecord) {
	if c.Status == OK && r.tx.Table.Count(record.HoldSubkey(uint64(c.Owner)))+r.holds[c.Owner] >= r.e.cfg.MaxIDs {
		c.fail(HoldsFull, "OOM this user has limits.max_ids holds, counting those that ended within limits.id_ttl; nothing was reserved")
	}
	r.putHold(c, h)
	if c.Status == OK {
		r.holds[c.Owner]++
	}
}

func (r *Round) putHold(c *Call, h *holdRecord) {
	if c.Op == Settle {
		r.keepCheckOfHold(c, h, h.Until+int64(r.e.cfg.IDTTL))
	}
	if h.Settled { // only a refund needs to know whose it was
		if stored := r.checkOf(c, h); h.Legacy || stored == nil || !stored.Refundable {
			h.Digest = [16]byte{}
		}
	}
	expiry := h.Until + int64(r.e.cfg.IDTTL)
	if h.Charges && !h.Settled {
		expiry = forever
	}
	r.tx.Scratch = h.Append(r.tx.Scratch[:0])
	r.put(c, r.holdKey(c, h.ns), record.HoldSubkey(uint64(c.Owner)), r.tx.Scratch, expiry)
}

// readHold takes a hold that it cannot decode for a settled one, so that its name stays in use.
func (e *Engine) readHold(b []byte, ns uint8) *holdRecord {
	h, err := record.DecodeHold(b, e.limits.Parse)
	if err != nil {
		h = record.Hold{Settled: true}
	}
	return &holdRecord{Hold: h, ns: ns}
}

// newHold begins the hold that a call asks for.
func (r *Round) newHold(c *Call, ns uint8, digest [16]byte) *holdRecord {
	return &holdRecord{Hold: record.Hold{Legacy: ns != record.PolicySpace || !r.tx.HasLedger(), Digest: digest, Until: r.tx.Now + c.Body.Hold.TTL}, ns: ns}
}
