package check

import (
	"fmt"

	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

// commit ends a hold, charges its claims, and notes that in the check that made it.
//
// How a commit is billed:
//
//   - A hold is charged to the period in which it is committed, under the limits and the bill that
//     admitted it. It spends credits if its rule was enforced at admission, and is billed even if
//     keep has been removed since.
//   - Holds outlive a revoked or expired grant, and their commits are charged in full, even past
//     the limit, unless you cancel them.
//   - Both apply to each calendar limit in force, and notify_left also to the limit that credits
//     add to. A limit that a nonzero override has replaced raises no events. A hold raises events
//     when it is committed, by its rule's settings at that time, and none if the rule has been
//     renamed or removed.
func (hs *Holds) commit(h *storedHold, q *call.Hold) error {
	q.Late = h.Until <= hs.tx.Now
	stored := hs.checkOf(h)
	if err := hs.chargeClaims(h, q, stored); err != nil {
		return err
	}
	if stored != nil {
		// Retries now get the check's answer for as long as its ID lasts, which can be much longer
		// than the hold is kept.
		stored.Answer = append(stored.Answer, record.HoldCommitted)
		if err := hs.addSpent(stored, hs.spent); err != nil {
			return err
		}
	}
	return hs.markSettled(h)
}

// chargeClaims replaces the held units with a charge, and leaves what a refund needs in hs.spent. stored is
// the check that made the hold, or nil.
// The work is done, so neither the limits nor the bounds on memory and disk can refuse it.
func (hs *Holds) chargeClaims(h *storedHold, q *call.Hold, stored *storedCheck) error {
	outsideRollout := func(cl *record.Claim) bool {
		r := hs.ruleOf(h, cl)
		return r != nil && r.Mode == policy.Enforce
	}
	if err := h.setCosts(q.Costs, outsideRollout); err != nil {
		return fmt.Errorf("%w; the hold is unchanged", err)
	}
	err := hs.release(h)
	if err != nil {
		return err
	}
	hs.restoreProfiles(h)
	hs.beginSpending(hs.tx, state.Unbounded, stored != nil && stored.Refundable)
	for i := range h.Claims {
		if err := hs.commitClaim(h, &h.Claims[i], q); err != nil {
			return err
		}
	}
	return nil
}

func (hs *Holds) commitClaim(h *storedHold, cl *record.Claim, q *call.Hold) error {
	r := hs.ruleOf(h, cl)
	a := hs.rules.AccountOfClaim(hs.tx.Key(h.ns, cl.Key), r, &h.Hold, cl)
	var units int64
	if cl.Charge == policy.ChargeCommit || (cl.Charge == policy.ChargeFailure && q.Outcome == call.Failure) {
		units = cl.Units
	}
	overrun, err := hs.commitCounters(&a, cl, units, q.Outcome)
	if err != nil {
		return err
	}
	q.Overrun = q.Overrun || overrun
	if units == 0 || h.ns != record.PolicySpace {
		return nil
	}
	bill := hs.billOfClaim(h, cl, r)
	if err := hs.ledger.Post(&a.Account, &bill, units, hs.options); err != nil {
		return err
	}
	if cl.Charge != policy.ChargeFailure { // a refund undoes no failure
		hs.keepSpent(&a, units)
	}
	if r != nil {
		hs.rules.ExtendProfile(r, cl.Key, a.KeptUntil(), state.Unbounded)
	}
	return nil
}

// commitCounters is [rule.Rules.Commit]. If that fails for a rule that was not enforced, the commit goes on without it.
func (hs *Holds) commitCounters(a *rule.Account, cl *record.Claim, units int64, outcome call.Outcome) (overrun bool, _ error) {
	if !cl.Optional {
		return hs.rules.Commit(a, cl, units, outcome, hs.options)
	}
	kept := hs.tx.Try(func() error {
		_, err := hs.rules.Commit(a, cl, units, outcome, hs.options)
		return err
	})
	if !kept {
		a.Discard()
	}
	return false, nil
}
