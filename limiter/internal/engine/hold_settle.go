package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/mutant"
)

// settle commits, cancels or renews a hold.
func (r *Round) settle(c *Call) {
	q, h := &c.Body.Hold, r.findHold(c)
	c.N, c.At, q.Overrun, q.Late = 0, r.now, false, false
	if h == nil && q.Action == Commit {
		c.Status = HoldUnknown
	}
	if h == nil || h.settled {
		return
	}
	if q.Action != Cancel && !h.permits(c.Body.user()) {
		c.Status = Forbidden
		return
	}
	if q.Action == Commit && h.ns == policySpace && r.document().Err == errCompiling {
		c.fail(TryAgain, errCompiling.Error()) // its rules say what is recorded
		return
	}
	r.atomically(c, func() {
		if q.Action == Renew {
			r.renew(c, h)
			return
		}
		live := h.until > r.now
		r.eachHeld(h, func(l *heldLimit) { r.changeHeld(c, span{h.until, -l.units, -1}) })
		if q.Action == Commit {
			q.Late = !live
			r.commit(c, h)
			r.commitID(c, h)
		}
		h.settled, h.until = !mutant.On("hold-settled-twice"), r.now
		r.putHold(c, h)
		c.N = int64(oneIf(live || q.Action == Commit))
	})
}

func countSettle(c *Call, s *Counters) {
	s.Overruns.Add(uint64(oneIf(c.Body.Hold.Overrun)))
	s.LateCommits.Add(uint64(oneIf(c.Body.Hold.Late)))
}

// eachHeld calls fn, with the tree loaded, for each limit that still counts the hold. It
// reports whether all do: a hold loses its units when it expires or its key is reset.
func (r *Round) eachHeld(h *holdRecord, fn func(*heldLimit)) (intact bool) {
	if h.until <= r.now {
		return false
	}
	intact = true
	for _, cl := range h.claims {
		for i := range cl.limits {
			switch l := &cl.limits[i]; {
			case l.units == 0:
			case r.loadHeld(r.tx.Key(h.ns, cl.key), l.HeldIdent()).epoch == l.epoch:
				fn(l)
			default:
				intact = false
			}
		}
	}
	return intact
}

func (r *Round) renew(c *Call, h *holdRecord) {
	if !r.eachHeld(h, func(*heldLimit) {}) {
		return
	}
	until := r.now + c.Body.Hold.TTL
	r.eachHeld(h, func(l *heldLimit) {
		r.changeHeld(c, span{until, l.units, 1})
		r.changeHeld(c, span{h.until, -l.units, -1})
	})
	h.until, c.N = until, 1
	r.putHold(c, h)
}

func (r *Round) commit(c *Call, h *holdRecord) {
	if err := h.setCosts(c.Body.Hold.Costs); err != nil {
		c.fail(Invalid, "ERR "+err.Error()+"; the hold is unchanged")
	}
	for i := 0; i < len(h.claims) && c.Status == OK; i++ {
		cl := &h.claims[i]
		r.optionally(c, cl.optional, func() { r.commitClaim(c, h.ns, cl) })
	}
}

// optionally runs fn. If it is optional, a failure discards its writes and spares the call.
func (r *Round) optionally(c *Call, optional bool, fn func()) {
	if !optional {
		fn()
		return
	}
	changes := c.changes
	r.optional = true
	r.atomically(c, fn)
	r.optional = false
	c.Status, c.Detail, c.changes = OK, "", c.changes || changes
}

func (r *Round) commitClaim(c *Call, ns uint8, cl *claim) {
	q, k := &c.Body.Hold, r.tx.Key(ns, cl.key)
	failed := cl.Charge == policy.ChargeFailure && q.Outcome == Failure
	a, limits := account{key: k}, make([]algo.Limit, len(cl.limits))
	for i := range limits {
		limits[i] = cl.limits[i].Limit
	}
	if ns == policySpace {
		r.openAccount(&a, r.document().RuleOf(cl.key), limits, !cl.optional)
	}
	for i := 0; i < len(cl.limits) && c.Status == OK; i++ {
		switch l := &cl.limits[i]; {
		case l.Algorithm == algo.Concurrent:
		case cl.ResetOnSuccess && q.Outcome == Success:
			r.remove(c, k, l.Ident())
		case cl.cost > 0 && (failed || cl.Charge == policy.ChargeCommit):
			r.blockIfExhausted(c, k, &cl.Terms, r.chargeLimit(c, &a, &limits[i], cl.cost, true, &algo.Verdict{}))
			q.Overrun = q.Overrun || cl.cost > l.units && !cl.optional
		}
	}
	if failed {
		r.startGap(c, k, &cl.Terms)
	} else if cl.ResetOnSuccess && q.Outcome == Success {
		r.remove(c, k, gapIdent)
	}
	if cl.Ratio.Window > 0 && q.Outcome != NoOutcome {
		r.recordOutcome(c, k, cl.Ratio, q.Outcome == Failure)
	}
}

// setCosts replaces the costs of the claims that are charged at commit. Shadow and flag
// rules have no influence on which enforced rule gets a cost.
func (h *holdRecord) setCosts(costs []ActualCost) error {
	var enforced []*claim
	for i := range h.claims {
		if cl := &h.claims[i]; cl.Charge == policy.ChargeCommit && !cl.optional {
			enforced = append(enforced, cl)
		}
	}
	for i, actual := range costs {
		switch source := actual.For; {
		case source == CostOfNext && len(costs) == len(enforced):
			enforced[i].cost = actual.Units
		case source == CostOfNext && enforced != nil:
			return fmt.Errorf("COSTS needs %d numbers for this hold, not %d", len(enforced), len(costs))
		case source == CostOfCall:
			sole, err := soleSource(enforced)
			if err != nil {
				return err
			}
			h.setCost(source, actual.Units)
			h.setCost(sole, actual.Units)
		case slices.ContainsFunc(h.claims, func(cl claim) bool { return !cl.optional && cl.source() == source }):
			h.setCost(source, actual.Units)
		default: // its rule may not have matched, but if another cost is missing it is a slip
			if missing := unreported(enforced, costs); missing != "" {
				return fmt.Errorf("no rule of this hold has the cost %s, and %s is not given", source, missing)
			}
			h.setCost(source, actual.Units) // of shadow and flag rules
		}
	}
	return nil
}

// unreported returns how to write a variable cost that a commit leaves out, or "".
func unreported(claims []*claim, costs []ActualCost) string {
	for _, cl := range claims {
		switch source := cl.source(); {
		case source == fixedCost, slices.ContainsFunc(costs, func(c ActualCost) bool { return c.For == source }):
		case source == CostOfCall:
			return "COST n"
		default:
			return source + "=n"
		}
	}
	return ""
}

// fixedCost is the source of a cost that the rule states as a number.
const fixedCost = "="

func (cl *claim) source() string {
	if cl.Cost >= 0 {
		return fixedCost
	}
	return cl.CostAttribute
}

// soleSource says what COST replaces: the call's COST if a claim uses it, otherwise the
// only cost attribute, otherwise the fixed costs.
func soleSource(claims []*claim) (string, error) {
	if slices.ContainsFunc(claims, func(cl *claim) bool { return cl.source() == CostOfCall }) {
		return CostOfCall, nil
	}
	sole := fixedCost
	for _, cl := range claims {
		if source := cl.source(); sole == fixedCost {
			sole = source
		} else if source != fixedCost && source != sole {
			return "", errors.New("COST is ambiguous for this hold: write " + sole + "=n " + source + "=n")
		}
	}
	return sole, nil
}

func (h *holdRecord) setCost(source string, units int64) {
	for i := range h.claims {
		if cl := &h.claims[i]; cl.Charge == policy.ChargeCommit && cl.source() == source {
			cl.cost = units
		}
	}
}

var settleArgs = codec{
	func(dst []byte, c *Call) []byte {
		q := &c.Body.Hold
		dst = append(dst, byte(q.Action), byte(q.Outcome), byte(len(q.Costs)))
		for _, cost := range q.Costs {
			dst = binary.AppendVarint(appendString(dst, cost.For), cost.Units)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		q := &c.body().Hold
		c.Body.User = r.user
		q.Action, q.Outcome = Action(r.byte()), Outcome(r.byte())
		for range r.count(MaxParts) {
			q.Costs = append(q.Costs, ActualCost{string(r.key()), r.varint()})
		}
	},
}

var settleAnswer = codec{
	func(dst []byte, c *Call) []byte {
		return append(appendVarints(dst, c.N, c.At), oneIf(c.Body.Hold.Overrun), oneIf(c.Body.Hold.Late))
	},
	func(r *frameReader, c *Call) {
		c.N, c.At, c.Body.Hold.Overrun, c.Body.Hold.Late = r.varint(), r.varint(), r.byte() == 1, r.byte() == 1
	},
}
