package check

import (
	"bytes"
	"slices"

	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// Bills reports whether a step adds to totals. A rule with a budget that is not enforced is often a
// trial of another rule of that budget, and then leaves the call to that one.
//
// Rare calls that a total leaves out:
//
//   - under charge = "always", the part of a denied cost above max_cost, and denials under a zero
//     override;
//   - where the rule is not enforced, calls that would be an error, such as one without its cost. A
//     call with a missing or invalid anchor is still billed, under the last anchor or else from the
//     1st.
func (k *Checker) Bills(s *Step) bool {
	if s.Rule.Keep == 0 {
		return false
	}
	if s.Peek || s.repeated {
		return false
	}
	if k.tx.InFallback() { // it has none of the cluster's totals
		return false
	}
	if s.Mode == policy.Enforce || s.Rule.Budget == "" {
		return true
	}
	earlier := true
	for i := range k.steps {
		other := &k.steps[i]
		earlier = earlier && other != s
		if other.Rule.Budget == s.Rule.Budget && other.Rule.Keep > 0 && !other.Peek && s.yieldsTo(other, earlier) {
			return false
		}
	}
	return true
}

// yieldsTo reports whether a step that is not enforced leaves a call to another of its budget. Rules
// that are alike but for their cost, such as those for input and output tokens, both count.
func (s *Step) yieldsTo(other *Step, earlier bool) bool {
	meant, otherMeant := s.Rule.Mode == policy.Enforce, other.Rule.Mode == policy.Enforce
	if meant != otherMeant {
		return otherMeant && bytes.Equal(s.OverrideKey(), other.OverrideKey())
	}
	sameCost := s.Rule.Cost == other.Rule.Cost && s.Rule.CostAttribute == other.Rule.CostAttribute
	return other.item == s.item && sameCost && (earlier || other.Mode == policy.Enforce)
}

// noteDue notes what an admitted step adds to the totals: now, or when its hold is committed.
func (k *Checker) noteDue(s *Step, h *storedHold) {
	if h == nil || !s.Rule.Charge.Deferred() {
		s.due = s.Cost
		return
	}
	s.heldUntil = h.Until
	if s.Rule.Keep == 0 {
		if s.claimed && k.mayBillLater(s) {
			h.Claims[len(h.Claims)-1].Bill = k.LastingBill(s) // with a Keep of 0
		}
		return
	}
	if !s.claimed { // it has not passed, so it holds nothing
		terms := policy.Terms{Charge: s.Rule.Charge, Cost: s.Rule.Cost, CostAttribute: s.Rule.CostAttribute}
		h.Claims = append(h.Claims, record.Claim{Terms: terms, Key: s.Key, Units: s.Cost, Optional: true, Origin: s.Origin()})
	}
	bill := record.Bill{Keep: s.Rule.Keep}
	if k.Bills(s) {
		bill = k.LastingBill(s)
	}
	h.Claims[len(h.Claims)-1].Bill = bill
}

// LastingBill returns the totals that a step adds to, in new memory.
func (k *Checker) LastingBill(s *Step) record.Bill {
	bill := k.rules.Bill(&s.Step)
	bill.Periods = slices.Clone(bill.Periods)
	return bill
}

// mayBillLater reports whether a step without keep adds to totals if its rule gets keep before the commit.
func (k *Checker) mayBillLater(s *Step) bool {
	if s.Rule.Longest == nil { // it has no calendar period
		return false
	}
	if s.Rule.Budget == "" {
		return true
	}
	billedByAnother := slices.ContainsFunc(k.steps, func(other Step) bool {
		return other.Rule.Budget == s.Rule.Budget && other.Rule.Keep > 0
	})
	return s.Mode == policy.Enforce && !billedByAnother
}

// idNeed says how much a check depends on its ID being stored.
type idNeed uint8

const (
	idUnused   idNeed = iota // no enforced rule was charged, and the others must not use up the ID
	idWanted                 // if there is no room, the answer stands, and a retry is charged again
	idRequired               // if there is no room, the call fails
)

// book adds the units that are due to the totals, and stores the call's ID with them: without it, a
// retry would be billed again, or spend credits again. Only an admission under an enforced rule can
// fail for lack of room.
func (k *Checker) book(c *call.Call, digest [16]byte, need idNeed) error {
	due, need := k.dueUnits(c, need)
	switch need {
	case idRequired:
		if err := k.postAll(c, digest); err != nil {
			return err
		}
	case idWanted:
		if !k.tx.Try(func() error { return k.postAll(c, digest) }) {
			k.tx.Pending.Unrecorded += due
		}
	}
	for i := range k.steps {
		k.noteProfile(&k.steps[i])
	}
	return nil
}

// dueUnits sums the units that the steps add to totals now, and raises need to what they require.
func (k *Checker) dueUnits(c *call.Call, need idNeed) (due int64, _ idNeed) {
	for i := range k.steps {
		s := &k.steps[i]
		if s.SpentCredits() && c.Verdict.Allowed {
			need = idRequired
		}
		if (s.due == 0 && s.heldUntil == 0) || !k.Bills(s) {
			continue
		}
		due += min(max(0, s.due), ledger.MaxTotal-due)
		need = max(need, idWanted)
		if s.Mode == policy.Enforce && c.Verdict.Allowed {
			need = idRequired
		}
	}
	if k.options.Refundable && c.Verdict.Allowed {
		need = max(need, idWanted)
	}
	return due, need
}

// noteProfile stores the caller's profile if the step has left a hold, a counter or a total.
func (k *Checker) noteProfile(s *Step) {
	if s.heldUntil != 0 {
		k.rules.NoteProfile(s.Step.Step, k.forgottenAt(s.heldUntil), k.options.Class)
	} else if s.due > 0 && (s.KeptUntil() != 0 || s.Before.Allowed || s.Rule.Charge.Spent()) {
		k.rules.NoteProfile(s.Step.Step, s.KeptUntil(), k.options.Class)
	}
}

func (k *Checker) postAll(c *call.Call, digest [16]byte) error {
	for i := range k.steps {
		s := &k.steps[i]
		if s.due != 0 && k.Bills(s) {
			if err := k.postStep(c, s); err != nil {
				return err
			}
		}
		k.keepSpent(&s.Account, s.due)
	}
	if len(c.ID) > 0 || k.options.Refundable {
		return k.rememberCheck(c, digest)
	}
	return nil
}

// postStep adds a step's units to its totals, which may use the memory of an enforced rule whatever
// the step's mode. If the call cannot fail, each total is posted by itself.
func (k *Checker) postStep(c *call.Call, s *Step) error {
	account, bill := &s.Account.Account, k.rules.Bill(&s.Step)
	if s.Mode == policy.Enforce && c.Verdict.Allowed {
		return k.ledger.Post(account, &bill, s.due, k.options)
	}
	lost := false
	for i := range bill.Periods {
		one := record.Bill{Key: bill.Key, Keep: bill.Keep, Periods: bill.Periods[i : i+1]}
		if !k.tx.Try(func() error { return k.ledger.Post(account, &one, s.due, k.options) }) {
			lost = true
		}
	}
	if lost {
		unrecorded := &k.tx.Pending.Unrecorded
		*unrecorded += min(max(0, s.due), ledger.MaxTotal-*unrecorded)
	}
	return nil
}
