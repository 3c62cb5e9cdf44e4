package engine

import (
	"bytes"
	"maps"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// This file decides what a check posts to the ledger. A call is posted where it is admitted or committed,
// whatever limits it has met: a rule's mode, the caller's tier and an override decide only which periods it has.

// quotaPeriods returns the limits whose periods an override adopts. Limits without a calendar may be among them.
func (r *Round) quotaPeriods(s *step) []algo.Limit {
	if slices.ContainsFunc(s.own, func(l algo.Limit) bool { return l.Dated() }) {
		return s.own
	}
	return r.anchored(s, s.Rule.Longest)
}

// periodsOf returns the limits whose calendar periods a step's totals have. Others may be among them.
func (r *Round) periodsOf(s *step) []algo.Limit {
	if s.Rule.Bill != nil && !mutant.On("bill-ignored") {
		return r.anchored(s, s.Rule.Bill)
	}
	return r.quotaPeriods(s)
}

// notePeriod follows a charge to a billing cycle that is not the rule's bill, and so has no total to continue from.
// overridden says that an override has removed the limit.
func (r *Round) notePeriod(c *Call, a *account, l *algo.Limit, overridden bool) {
	if a.rule == nil || a.rule.Bill == nil || !l.Cyclic() {
		return
	}
	if sameUnit(*l, a.rule.Bill[0]) {
		return
	}
	if c.Status == OK && !mutant.On("unbilled-period-forgotten") {
		c.failOn(r.ledger.NotePeriod(a.CounterKey.Name, &record.BilledLimit{Limit: *l, Unlimited: overridden}))
	}
}

// billOf returns the totals that a step adds to. They are valid until the next call.
func (r *Round) billOf(s *step) record.Bill {
	r.billed = r.billed[:0]
	periods := r.periodsOf(s)
	if mutant.On("total-under-override") {
		periods = slices.Concat(periods, slices.DeleteFunc(slices.Clone(s.limits), func(l algo.Limit) bool { return sharesCounter(periods, l) }))
	}
	inForce := s.limits
	if s.banned {
		inForce = s.own
	}
	for _, l := range periods {
		if !l.Dated() {
			continue
		}
		billed := record.BilledLimit{Limit: l, Unlimited: true}
		if i := slices.IndexFunc(inForce, func(other algo.Limit) bool { return counter.Same(l, other) }); i >= 0 {
			billed = record.BilledLimit{Limit: inForce[i]}
		}
		r.billed = append(r.billed, billed)
	}
	bill := record.Bill{Key: s.Key, Keep: s.Rule.Keep, Periods: r.billed}
	if r.tx.HasLedger() { // before, no total can be tentative, so a budget's trial has its own
		bill.Key = budgetKey(s.Rule, s.Key)
	}
	return bill
}

// bills reports whether a step adds to totals. A rule with a budget that is not enforced is often a
// trial of another rule of that budget, and then leaves the call to that one.
func (r *Round) bills(s *step) bool {
	if s.Rule.Keep == 0 {
		return false
	}
	if s.peek || s.repeated {
		return false
	}
	if r.share > 0 { // on_error answers without the cluster's records
		return false
	}
	if mutant.On("total-skips-flag") && s.Mode == policy.Flag {
		return false
	}
	earlier := true
	for i := 0; i < len(r.steps) && s.Mode != policy.Enforce && s.Rule.Budget != ""; i++ {
		other := &r.steps[i]
		earlier = earlier && other != s
		if other.Rule.Budget == s.Rule.Budget && other.Rule.Keep > 0 && !other.peek && s.yieldsTo(other, earlier) {
			return false
		}
	}
	return true
}

// yieldsTo reports whether a step that is not enforced leaves a call to another of its budget. Rules
// that are alike but for their cost, such as those for input and output tokens, both count.
func (s *step) yieldsTo(other *step, earlier bool) bool {
	meant, otherMeant := s.Rule.Mode == policy.Enforce, other.Rule.Mode == policy.Enforce
	if meant != otherMeant {
		return otherMeant && bytes.Equal(s.OverrideKey(), other.OverrideKey())
	}
	sameCost := s.Rule.Cost == other.Rule.Cost && s.Rule.CostAttribute == other.Rule.CostAttribute
	return other.item == s.item && sameCost && (earlier || other.Mode == policy.Enforce)
}

// chargeLedger notes what an admitted step adds to the totals: now, or when its hold is committed.
func (r *Round) chargeLedger(s *step, h *holdRecord) {
	if h == nil || !s.Rule.Charge.Deferred() {
		s.due = s.Cost
		return
	}
	s.heldUntil = h.Until
	if s.Rule.Keep == 0 {
		if s.claimed && r.mayBillLater(s) {
			bill := r.billOf(s)
			h.Claims[len(h.Claims)-1].Bill = record.Bill{Key: bill.Key, Periods: slices.Clone(bill.Periods)}
		}
		return
	}
	last := len(h.Claims) - 1
	if !s.claimed { // it has not passed, so it holds nothing
		terms := policy.Terms{Charge: s.Rule.Charge, Cost: s.Rule.Cost, CostAttribute: s.Rule.CostAttribute}
		h.Claims, last = append(h.Claims, record.Claim{Terms: terms, Key: s.Key, Units: s.Cost, Optional: true, Origin: s.origin()}), last+1
	}
	bill := record.Bill{Keep: s.Rule.Keep}
	if r.bills(s) {
		bill = r.billOf(s)
		bill.Periods = slices.Clone(bill.Periods)
	}
	h.Claims[last].Bill = bill
}

// mayBillLater reports whether a step without keep adds to totals if its rule gets keep before the commit.
// On a budget, no other rule may have counted the call.
func (r *Round) mayBillLater(s *step) bool {
	return s.Rule.Longest != nil && (s.Rule.Budget == "" || s.Mode == policy.Enforce && !slices.ContainsFunc(r.steps, func(other step) bool {
		return other.Rule.Budget == s.Rule.Budget && other.Rule.Keep > 0
	}))
}

// idNeed says how much a check depends on its ID being stored.
type idNeed uint8

const (
	idUnused   idNeed = iota // no enforced rule was charged, and the others must not use up the ID
	idWanted                 // if there is no room, the answer stands, and a retry is charged again
	idRequired               // if there is no room, the call fails
)

// book adds the units that are due to the totals, and stores the call's ID with them: without it, a
// retry would be billed again, or spend credits again. Only an admission under an enforced rule can fail for lack of room.
func (r *Round) book(c *Call, digest [16]byte, need idNeed) {
	if c.Status != OK {
		return
	}
	var due int64
	for i := range r.steps {
		s := &r.steps[i]
		if s.SpentCredits() && c.Verdict.Allowed {
			need = idRequired
		}
		if (s.due == 0 && s.heldUntil == 0) || !r.bills(s) {
			continue
		}
		due, need = due+min(max(0, s.due), ledger.MaxTotal-due), max(need, idWanted)
		if s.Mode == policy.Enforce && c.Verdict.Allowed {
			need = idRequired
		}
	}
	if r.refundable && (c.Verdict.Allowed || need > idUnused) {
		need = max(need, idWanted)
	}
	if need == idRequired {
		r.postAll(c, digest)
	} else if need == idWanted && !r.attempt(c, func() { r.postAll(c, digest) }) {
		r.unrecorded += due
	}
	for i := range r.steps {
		if s := &r.steps[i]; s.heldUntil != 0 {
			r.noteProfile(c, s, s.heldUntil+int64(r.e.cfg.IDTTL))
		} else if s.due > 0 && (s.KeptUntil() != 0 || s.before.Allowed || s.Rule.Charge.Spent()) {
			r.noteProfile(c, s, s.KeptUntil())
		}
	}
}

func (r *Round) postAll(c *Call, digest [16]byte) {
	for i := 0; i < len(r.steps) && c.Status == OK; i++ {
		s := &r.steps[i]
		if s.due != 0 && r.bills(s) {
			r.postStep(c, s)
		}
		r.keepSpent(&s.account, s.due)
	}
	if (len(c.ID) > 0 || r.refundable) && c.Status == OK {
		r.rememberCheck(c, digest)
	}
}

// postStep adds a step's units to its totals. If the call cannot fail, each total is on its own.
func (r *Round) postStep(c *Call, s *step) {
	bill := r.billOf(s)
	if s.Mode == policy.Enforce && c.Verdict.Allowed {
		r.post(c, &s.account, &bill, s.due)
		return
	}
	lost := false
	for i := range bill.Periods {
		one := record.Bill{Key: bill.Key, Keep: bill.Keep, Periods: bill.Periods[i : i+1]}
		lost = !r.attempt(c, func() { r.post(c, &s.account, &one, s.due) }) || lost
	}
	if lost {
		r.unrecorded += min(max(0, s.due), ledger.MaxTotal-r.unrecorded)
	}
}

// postOptions are those for totals, which have the reserve of an enforced rule whatever their rule's mode.
func (r *Round) postOptions(c *Call) ledger.Options {
	return ledger.Options{Class: r.classOf(c), Refundable: r.refundable}
}

func (r *Round) post(c *Call, a *account, bill *record.Bill, units int64) {
	if c.Status == OK {
		c.failOn(r.ledger.Post(&a.Account, bill, units, r.postOptions(c)))
	}
}

// extendTotals makes the entry that replaces the document extend the stored totals of each rule whose
// keep rises, their profiles and the IDs of their adjustments.
func (r *Round) extendTotals(before, after *policy.Document) {
	if !r.tx.HasLedger() || mutant.On("keep-not-extended") {
		return
	}
	had, has := before.Retention(), after.Retention()
	for _, scope := range slices.Sorted(maps.Keys(has)) {
		if has[scope] <= had[scope] {
			continue
		}
		totals, ids := r.ledger.Extend([]byte(scope), has[scope])
		r.final = append(r.final, totals)
		if rule := after.ProfiledRule(scope); rule != nil {
			start, end, _ := rule.Billed(nil)[0].CalendarWindow(r.tx.Date())
			open := 2 * (end - start) // a period is at most that long, after a change of the billing day
			profiles := totals
			profiles.Ident = record.LastingProfileSubkey[:1]
			profiles.Expiry = r.tx.Now + open + has[scope]
			r.final = append(r.final, profiles)
		}
		r.final = append(r.final, ids)
	}
}
