package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

// commit charges the claims of a hold, and notes that in the check that made it.
func (r *Round) commit(c *Call, h *holdRecord) {
	stored := r.checkOf(c, h)
	r.chargeClaims(c, h, stored)
	if stored != nil {
		r.markCommitted(c, stored)
	}
}

// chargeClaims leaves what a refund needs in r.spent. stored may be nil.
func (r *Round) chargeClaims(c *Call, h *holdRecord, stored *storedCheck) {
	meant := func(cl *record.Claim) bool {
		rule := r.ruleOf(h, cl)
		return rule != nil && rule.Mode == policy.Enforce
	}
	if err := h.setCosts(c.Body.Hold.Costs, meant); err != nil {
		c.fail(Invalid, "ERR "+err.Error()+"; the hold is unchanged")
	}
	r.restoreProfiles(c, h)
	r.noteSpending(stored != nil && stored.Refundable)
	for i := 0; i < len(h.Claims) && c.Status == OK; i++ {
		r.commitClaim(c, h, &h.Claims[i])
	}
}

// attempt runs fn. If that fails, it discards its writes, spares the call and reports false.
func (r *Round) attempt(c *Call, fn func()) bool {
	r.atomically(c, fn)
	ok := c.Status == OK
	c.Status, c.Detail = OK, ""
	return ok
}

// optionally runs fn, as an attempt if it is for a rule that is not enforced.
func (r *Round) optionally(c *Call, optional bool, fn func()) bool {
	if optional {
		return r.attempt(c, fn)
	}
	fn()
	return true
}

// accountOfClaim returns the account that a claim is committed to. Its events follow the mode in
// force, whatever that was at the hold.
func (r *Round) accountOfClaim(h *holdRecord, cl *record.Claim) account {
	a := accountOf(r.tx.Key(h.ns, cl.Key))
	if h.ns == record.PolicySpace {
		r.openAccount(&a, r.ruleOf(h, cl), enforcedLimits(cl), !cl.Optional)
	}
	a.quiet = true
	a.optional = !announces(a.rule, h, cl)
	return a
}

func (r *Round) commitClaim(c *Call, h *holdRecord, cl *record.Claim) {
	a, units := r.accountOfClaim(h, cl), int64(0)
	if cl.Charge == policy.ChargeCommit || cl.Charge == policy.ChargeFailure && c.Body.Hold.Outcome == Failure {
		units = cl.Units
	}
	if !r.optionally(c, cl.Optional, func() { r.commitCounters(c, &a, cl, units) }) {
		a.Discard()
	}
	if units == 0 || h.ns != record.PolicySpace {
		return
	}
	bill := r.billOfClaim(h, cl, a.rule)
	r.post(c, &a, &bill, units)
	if cl.Charge != policy.ChargeFailure { // a refund undoes no failure
		r.keepSpent(&a, units)
	}
	if a.rule != nil {
		r.extendProfile(c, a.rule, cl.Key, a.KeptUntil())
	}
}

func (r *Round) commitCounters(c *Call, a *account, cl *record.Claim, units int64) {
	q := &c.Body.Hold
	resets := cl.ResetOnSuccess && q.Outcome == Success
	var events *gauge
	if !a.optional && units > 0 && !resets {
		events = r.gaugeFor(a.rule, cl)
	}
	left := int64(math.MaxInt64)
	for i := 0; i < len(cl.Limits) && c.Status == OK; i++ {
		switch l := &cl.Limits[i]; {
		case l.Algorithm == algo.Concurrent:
			continue
		case resets:
			r.remove(c, a.CounterKey, l.Ident())
			continue
		case units == 0:
			continue
		case l.Counting: // these come last
			r.count(c, a, &l.Limit, units)
		default:
			left = min(left, r.chargeLimit(c, a, &l.Limit, units, true, &algo.Verdict{}))
		}
		q.Overrun = q.Overrun || units > cl.Limits[i].Units && !cl.Optional
	}
	if events != nil {
		r.announce(c, events, units)
	}
	r.blockIfExhausted(c, a, &cl.Terms, left)
	if cl.Charge == policy.ChargeFailure && q.Outcome == Failure {
		r.startGap(c, a, &cl.Terms)
	} else if resets {
		r.remove(c, a.CounterKey, record.GapSubkey)
	}
	if cl.Ratio.Window > 0 && q.Outcome != NoOutcome {
		r.recordOutcome(c, a.CounterKey, cl.Ratio, q.Outcome == Failure)
	}
}

// setCosts replaces the costs of the claims that are charged at commit. Rules that are not enforced
// have no influence on which enforced rule gets a cost, but get what they would if they were enforced.
// meant reports whether an optional claim is so only because its key is outside a rollout.
func (h *holdRecord) setCosts(costs []ActualCost, meant func(*record.Claim) bool) error {
	var all, enforced, rolledOut []*record.Claim
	for i := range h.Claims {
		if cl := &h.Claims[i]; cl.Charge == policy.ChargeCommit {
			all = append(all, cl)
			if !cl.Optional {
				enforced = append(enforced, cl)
			}
			if !cl.Optional || meant(cl) {
				rolledOut = append(rolledOut, cl)
			}
		}
	}
	listed := enforced // the claims that COSTS may give a number each
	if len(costs) == len(rolledOut) {
		listed = rolledOut
	} else if enforced == nil {
		listed = all
	}
	for i, actual := range costs {
		switch source := actual.For; {
		case source == CostOfNext && len(costs) == len(listed):
			listed[i].Units = actual.Units
			for _, cl := range all {
				if !slices.Contains(listed, cl) && sourceOf(cl) == sourceOf(listed[i]) && sourceOf(cl) != fixedCost {
					cl.Units = actual.Units
				}
			}
		case source == CostOfNext && enforced != nil:
			return fmt.Errorf("COSTS needs %d numbers for this hold, not %d", len(enforced), len(costs))
		case source == CostOfCall:
			sole, err := soleSource(enforced)
			if err != nil {
				return err
			}
			h.setCost(source, actual.Units)
			if enforced != nil {
				h.setCost(sole, actual.Units)
			}
			if ofAll, err := soleSource(all); err == nil {
				setOptionalCost(all, ofAll, actual.Units)
			}
		case slices.ContainsFunc(h.Claims, func(cl record.Claim) bool { return !cl.Optional && sourceOf(&cl) == source }):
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

func setOptionalCost(claims []*record.Claim, source string, units int64) {
	for _, cl := range claims {
		if cl.Optional && sourceOf(cl) == source {
			cl.Units = units
		}
	}
}

// unreported returns how to write a variable cost that a commit leaves out, or "".
func unreported(claims []*record.Claim, costs []ActualCost) string {
	for _, cl := range claims {
		switch source := sourceOf(cl); {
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

func sourceOf(cl *record.Claim) string {
	if cl.Cost >= 0 {
		return fixedCost
	}
	return cl.CostAttribute
}

// soleSource says what COST replaces: the call's COST if a claim uses it, otherwise the
// only cost attribute, otherwise the fixed costs.
func soleSource(claims []*record.Claim) (string, error) {
	if slices.ContainsFunc(claims, func(cl *record.Claim) bool { return sourceOf(cl) == CostOfCall }) {
		return CostOfCall, nil
	}
	sole := fixedCost
	for _, cl := range claims {
		if source := sourceOf(cl); sole == fixedCost {
			sole = source
		} else if source != fixedCost && source != sole {
			return "", errors.New("COST is ambiguous for this hold: write " + sole + "=n " + source + "=n")
		}
	}
	return sole, nil
}

func (h *holdRecord) setCost(source string, units int64) {
	for i := range h.Claims {
		if cl := &h.Claims[i]; cl.Charge == policy.ChargeCommit && sourceOf(cl) == source {
			cl.Units = units
		}
	}
}
