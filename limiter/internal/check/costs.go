package check

import (
	"errors"
	"fmt"
	"slices"

	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// setCosts replaces the costs of the claims that are charged at commit. Rules that are not enforced
// have no influence on which enforced rule gets a cost, but get what they would if they were enforced.
// outsideRollout reports whether an optional claim is so only because its key is outside a rollout.
func (h *storedHold) setCosts(costs []call.ActualCost, outsideRollout func(*record.Claim) bool) error {
	var all, enforced, rolledOut []*record.Claim
	for i := range h.Claims {
		if cl := &h.Claims[i]; cl.Charge == policy.ChargeCommit {
			all = append(all, cl)
			if !cl.Optional {
				enforced = append(enforced, cl)
			}
			if !cl.Optional || outsideRollout(cl) {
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
		case source == call.CostOfNext && len(costs) == len(listed):
			listed[i].Units = actual.Units
			for _, cl := range all {
				if !slices.Contains(listed, cl) && sourceOf(cl) == sourceOf(listed[i]) && sourceOf(cl) != fixedCost {
					cl.Units = actual.Units
				}
			}
		case source == call.CostOfNext && enforced != nil:
			return fmt.Errorf("COSTS needs %d numbers for this hold, not %d", len(enforced), len(costs))
		case source == call.CostOfCall:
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
func unreported(claims []*record.Claim, costs []call.ActualCost) string {
	for _, cl := range claims {
		switch source := sourceOf(cl); {
		case source == fixedCost, slices.ContainsFunc(costs, func(c call.ActualCost) bool { return c.For == source }):
		case source == call.CostOfCall:
			return "COST n"
		default:
			return source + "=n"
		}
	}
	return ""
}

// fixedCost is the source of a cost that the rule states as a number.
const fixedCost = "="

// sourceOf says where the cost of a claim comes from: the call, an attribute, or the rule.
func sourceOf(cl *record.Claim) string {
	if cl.Cost >= 0 {
		return fixedCost
	}
	return cl.CostAttribute
}

// soleSource says what COST replaces: the call's COST if a claim uses it, otherwise the
// only cost attribute, otherwise the fixed costs.
func soleSource(claims []*record.Claim) (string, error) {
	if slices.ContainsFunc(claims, func(cl *record.Claim) bool { return sourceOf(cl) == call.CostOfCall }) {
		return call.CostOfCall, nil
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

func (h *storedHold) setCost(source string, units int64) {
	for i := range h.Claims {
		if cl := &h.Claims[i]; cl.Charge == policy.ChargeCommit && sourceOf(cl) == source {
			cl.Units = units
		}
	}
}
