// Package rule decides and charges one rule of a policy on one key. Package check does that for all
// rules that match a call. Nothing here sees a call.
//
// # Terms
//
//   - A step is one rule applied to one key. To resolve it is to find the limits in force, to peek
//     is to decide it without a write, and to charge is to record its cost.
//   - A budget is a counter that several rules share. A rule's rollout is the part of its keys for which
//     it is enforced. Package ledger defines the terms of billing, such as total and trial.
//   - A rule is optional for a key if it is not enforced there: a shadow or flag rule, or a key
//     outside its rollout. It never denies, raises no events, and may not use reserved memory.
//   - An override replaces a rule's limits for one key. The calendar limits that it removes go on
//     counting, so that their usage is right when the override ends.
//   - An account is the key of a rule while it is charged. It leads to the key's credits, and raises
//     the events threshold and low.
//   - A claim is what a hold stores about one step, so that its commit can charge it later.
//   - A profile is the tier and the billing day of a key's last call; see profile.go.
//   - A penalty is a block or a gap: a time during which the key is denied.
//   - A signal is a report on a backend's health. It drives load shedding and adaptive limits.
package rule

import (
	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Rules decides steps in a transaction.
type Rules struct {
	tx       *state.Tx
	counters *counter.Counters
	ledger   *ledger.Ledger
	events   event.Feed

	derived []algo.Limit         // memory for the limits of overrides and billing days
	billed  []record.BilledLimit // memory for the periods of a bill
}

// New returns the rules of tx, whose counters and ledger are given.
func New(tx *state.Tx, counters *counter.Counters, ledger *ledger.Ledger) Rules {
	return Rules{tx: tx, counters: counters, ledger: ledger, events: event.New(tx)}
}

// Reset reuses the memory of the steps resolved so far, which become invalid.
func (r *Rules) Reset() { r.derived = r.derived[:0] }

// Step is a rule applied to a key.
type Step struct {
	*policy.Step
	Peek  bool  // it can deny the call, but is not charged
	Ahead int64 // for explanations: what earlier steps of the call charge to the same counters

	// Resolve sets these.
	Account
	InForce       []algo.Limit
	Own           []algo.Limit // of the caller's tier, on their billing day
	Counting      []algo.Limit // those of Own that an override has removed, and that count on
	OverrideUntil int64        // 0: no override
	ZeroOverride  bool         // the override has a limit of zero, and so denies every call
	Lifted        bool         // the override is "unlimited"

	Before call.Result // set by Peek
	InGap  bool        // set by Peek: the key has to wait out a gap
	After  call.Result // set by Charge
}

// DeniedCost is what the step records of a cost that does not fit.
func (s *Step) DeniedCost() int64 {
	if s.Rule.MaxCost >= 0 { // one absurd report must not lock the key for years
		return min(s.Cost, s.Rule.MaxCost)
	}
	return s.Cost
}

// Origin says which rule and profile a claim of the step comes from.
func (s *Step) Origin() record.Origin {
	return record.Origin{Rule: s.Rule.Name, TierBy: s.Rule.TierBy, Profile: record.Profile(s.Profile)}
}

// Merge merges the verdict of one of the step's limits into a result. date is the calendar's time.
func (s *Step) Merge(into *call.Result, l *algo.Limit, v *algo.Verdict, date int64) {
	x := call.Result{Verdict: *v, Rule: s.Rule.Name, Reason: policy.OK, Quota: l.PerPeriod(), Window: l.PeriodLength(), Interval: l.Interval}
	if start, end, ok := l.CalendarWindow(date); ok {
		x.Window = end - start
	}
	if !v.Allowed {
		x.Reason = s.Rule.Reason
		x.Key = s.Key
	}
	call.Merge(into, &x)
}
