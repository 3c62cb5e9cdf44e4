package engine

import (
	"encoding/binary"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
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

// holdRecord is a stored hold. It is kept for IDTTL after it expires or is settled.
type holdRecord struct {
	ns      uint8 // of its claims
	settled bool
	digest  [16]byte // of the call that reserved
	until   int64
	answer  []byte // to that call
	claims  []claim

	// These describe the check that reserved. Older releases did not store them.
	policy []byte
	id     []byte
	idNS   uint8
}

// permits reports whether a user may still use the policy or the keys of the hold.
func (h *holdRecord) permits(u *auth.User) bool {
	if h.ns == policySpace {
		return len(h.policy) == 0 || u.MayUsePolicy(string(h.policy))
	}
	return !slices.ContainsFunc(h.claims, func(cl claim) bool { return !u.MayUse(cl.key) })
}

// claim is what a hold has to settle for one rule, or for one limit of a plain reserve.
type claim struct {
	policy.Terms
	key      []byte
	cost     int64
	optional bool // of a shadow or flag rule: it cannot fail the call
	limits   []heldLimit
}

type heldLimit struct {
	algo.Limit
	units int64
	epoch uint64 // of the root that counts them
}

// findHold returns the caller's hold of that name, plain or of a policy, or nil.
func (r *Round) findHold(c *Call) *holdRecord {
	for _, ns := range []uint8{c.NS, policySpace} {
		if b, _, ok := r.tx.Get(r.holdKey(c, ns), holdIdent(c.Owner)); ok {
			h := readHold(slices.Clone(b), &r.e.limits)
			h.ns = ns
			return h
		}
	}
	return nil
}

func (r *Round) holdKey(c *Call, ns uint8) txn.Key { return r.tx.Key(ns+holdSpace, c.Body.Hold.Name) }

// repeatReserve answers a call whose hold exists, and reports whether it does.
func (r *Round) repeatReserve(c *Call, digest [16]byte) bool {
	h := r.findHold(c)
	switch {
	case h == nil:
	case h.settled || h.until <= r.now || h.digest != digest:
		c.Status = HoldTaken
	default:
		operations[c.Op].answer.read(&frameReader{b: h.answer}, c)
		c.Repeated, c.changes = true, r.tx.Changed(r.holdKey(c, h.ns), holdIdent(c.Owner))
	}
	return h != nil
}

// reserveParts holds the cost on all limits of a TakeAll, or on none.
func (r *Round) reserveParts(c *Call) {
	h := &holdRecord{ns: c.NS, digest: digestOf(c), until: r.now + c.Body.Hold.TTL}
	if r.repeatReserve(c, h.digest) || !r.peekParts(c.NS, c.Parts, nil) {
		return
	}
	r.atomically(c, func() {
		for i := 0; i < len(c.Parts) && c.Status == OK; i++ {
			p := &c.Parts[i]
			p.Verdict.Remaining -= p.Cost
			h.claims = append(h.claims, claim{
				Terms: policy.Terms{Charge: policy.ChargeCommit, Cost: -1}, key: p.Key, cost: p.Cost,
				limits: []heldLimit{r.hold(c, p.key(c.NS), &p.Limit, p.Cost, h.until)},
			})
		}
		r.createHold(c, h)
	})
}

// hold sets units aside on a limit that has room for them.
func (r *Round) hold(c *Call, k txn.Key, l *algo.Limit, units, until int64) heldLimit {
	if units == 0 {
		return heldLimit{Limit: *l}
	}
	r.holds[c.Owner] += 0 // from here on, mayHold is true
	if r.held(k, l.HeldIdent()).holds >= MaxHolds {
		c.Status = HoldsFull
	}
	r.changeHeld(c, span{until, units, 1})
	return heldLimit{*l, units, r.tree.epoch}
}

// createHold stores a new hold with the answer that c has.
func (r *Round) createHold(c *Call, h *holdRecord) {
	if c.Status == OK && r.tab.Count(holdIdent(c.Owner))+r.holds[c.Owner] >= r.e.cfg.MaxIDs {
		c.fail(HoldsFull, "OOM this user has limits.max_ids holds, counting those that ended within limits.id_ttl; nothing was reserved")
	}
	h.answer = operations[c.Op].answer.append(nil, c)
	if c.Op == Check {
		h.policy, h.id, h.idNS = c.Body.Check.Policy, c.ID, c.NS
	}
	if r.putHold(c, h); c.Status == OK {
		r.holds[c.Owner]++
	}
}

func (r *Round) putHold(c *Call, h *holdRecord) {
	r.next = h.append(r.next[:0])
	r.put(c, r.holdKey(c, h.ns), holdIdent(c.Owner), r.next, h.until+int64(r.e.cfg.IDTTL))
}

const (
	holdSettled = 0
	holdV1      = 1
)

func (h *holdRecord) append(dst []byte) []byte {
	if h.settled {
		return append(dst, holdSettled)
	}
	dst = binary.AppendVarint(appendBytes(append(dst, holdV1), h.digest[:]), h.until)
	dst = binary.AppendUvarint(appendBytes(dst, h.answer), uint64(len(h.claims)))
	for i := range h.claims {
		cl := &h.claims[i]
		dst = append(appendBytes(dst, cl.key), byte(cl.Charge), oneIf(cl.optional), oneIf(cl.ResetOnSuccess))
		dst = appendVarints(appendString(dst, cl.CostAttribute), cl.cost, cl.Cost, cl.Forget, cl.Ratio.Window)
		dst = appendVarints(append(dst, byte(len(cl.Block))), cl.Block...)
		dst = appendVarints(append(dst, byte(len(cl.Gaps))), cl.Gaps...)
		dst = append(dst, byte(len(cl.limits)))
		for _, l := range cl.limits {
			dst = binary.LittleEndian.AppendUint64(binary.AppendVarint(appendString(dst, l.String()), l.units), l.epoch)
		}
	}
	if len(h.policy) > 0 {
		dst = append(appendBytes(appendBytes(dst, h.policy), h.id), h.idNS)
	}
	return dst
}

// readHold reads what append wrote. Anything else reads as a settled hold.
func readHold(b []byte, limits *Limits) *holdRecord {
	r, h := frameReader{b: b, limits: limits}, &holdRecord{}
	durations := func() (all []int64) {
		for range r.count(policy.MaxSteps) {
			all = append(all, r.varint())
		}
		return all
	}
	if r.byte() != holdV1 {
		r.fail()
	}
	copy(h.digest[:], r.key())
	h.until, h.answer = r.varint(), r.bytes(fsm.MaxState)
	h.claims = make([]claim, r.count(2*policy.MaxMatched))
	for i := range h.claims {
		cl := &h.claims[i]
		cl.key, cl.Charge, cl.optional, cl.ResetOnSuccess = r.key(), policy.Charge(r.byte()), r.byte() == 1, r.byte() == 1
		cl.CostAttribute, cl.cost, cl.Cost, cl.Forget, cl.Ratio.Window = string(r.key()), r.varint(), r.varint(), r.varint(), r.varint()
		cl.Block, cl.Gaps = durations(), durations()
		for range r.count(2 * policy.MaxLimits) { // see keepCounting
			cl.limits = append(cl.limits, heldLimit{r.limit(), r.varint(), r.uint64()})
		}
	}
	if len(r.b) > 0 {
		h.policy, h.id, h.idNS = r.key(), r.key(), r.byte()
	}
	h.settled = r.bad || r.unknown
	return h
}
