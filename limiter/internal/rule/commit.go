package rule

import (
	"bytes"
	"math"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// AccountOfClaim returns the account that a claim is committed to. k is the claim's key, and rule
// the present version of its rule, or nil. Its events follow the mode in force, whatever that was
// at the hold.
func (r *Rules) AccountOfClaim(k txn.Key, rule *policy.Rule, h *record.Hold, cl *record.Claim) Account {
	a := Account{Account: ledger.Account{CounterKey: k}}
	if k.NS == record.PolicySpace {
		r.openAccount(&a, rule, cl.EnforcedLimits(), !cl.Optional)
	}
	a.quiet = true
	a.optional = !announces(a.rule, h, cl)
	return a
}

// announces reports whether a rule raises events for a claim: it has made the claim, and is
// enforced for its key now. rule may be nil.
func announces(rule *policy.Rule, h *record.Hold, cl *record.Claim) bool {
	if rule == nil {
		return false
	}
	if cl.Origin.Rule != "" && (cl.Origin.Rule != rule.Name || string(h.Policy) != rule.Policy) {
		return false
	}
	return bytes.HasPrefix(cl.Key, rule.Scope) && rule.Enforces(cl.Key)
}

// Commit charges units to the counters of a claim, whatever their limits, and applies the outcome
// of its hold. It reports whether an enforced rule was charged more than it had set aside.
func (r *Rules) Commit(a *Account, cl *record.Claim, units int64, outcome call.Outcome, o ledger.Options) (overrun bool, err error) {
	resets := cl.ResetOnSuccess && outcome == call.Success
	left := int64(math.MaxInt64)
	if resets {
		err = r.resetClaim(a, cl)
	} else if units != 0 {
		left, overrun, err = r.chargeClaim(a, cl, units, o)
	}
	if err == nil {
		err = r.blockIfExhausted(a, &cl.Terms, left, o)
	}
	if err != nil {
		return false, err
	}
	if cl.Charge == policy.ChargeFailure && outcome == call.Failure {
		err = r.startGap(a, &cl.Terms, o)
	} else if resets {
		err = r.tx.Remove(a.CounterKey, record.GapSubkey)
	}
	if err == nil && cl.Ratio.Window > 0 && outcome != call.NoOutcome {
		err = r.recordOutcome(a.CounterKey, cl.Ratio, outcome == call.Failure, o.Class)
	}
	return overrun, err
}

// resetClaim removes the counters of a claim. Permits are not counters.
func (r *Rules) resetClaim(a *Account, cl *record.Claim) error {
	for i := range cl.Limits {
		l := &cl.Limits[i]
		if l.Algorithm == algo.Concurrent {
			continue
		}
		if err := r.tx.Remove(a.CounterKey, l.Ident()); err != nil {
			return err
		}
	}
	return nil
}

// chargeClaim forces units onto the counters of a claim, and returns the least that one has left.
func (r *Rules) chargeClaim(a *Account, cl *record.Claim, units int64, o ledger.Options) (left int64, overrun bool, err error) {
	var events *gauge
	if !a.optional && units > 0 {
		events = r.gaugeFor(a.rule, cl)
	}
	left = math.MaxInt64
	for i := range cl.Limits {
		l := &cl.Limits[i]
		switch {
		case l.Algorithm == algo.Concurrent:
			continue
		case l.Counting: // these come last
			err = r.count(a, &l.Limit, units, o)
		default:
			var ofLimit int64
			ofLimit, err = r.chargeLimit(a, &l.Limit, units, true, o, &algo.Verdict{})
			left = min(left, ofLimit)
		}
		if err != nil {
			return 0, false, err
		}
		if units > l.Units && !cl.Optional {
			overrun = true
		}
	}
	if events != nil {
		err = r.announceGauge(events, units)
	}
	return left, overrun, err
}

// stepOfClaim returns the step that a claim's call would have now. If its tier is unknown, the limits that
// admitted it stand in.
func (r *Rules) stepOfClaim(rule *policy.Rule, cl *record.Claim) *Step {
	s := &Step{Step: &policy.Step{Rule: rule, Key: cl.Key, Mode: policy.Enforce, Profile: policy.Profile(cl.Origin.Profile)}}
	s.Limits = rule.LimitsOf(s.Tier)
	if !knowsTier(rule, cl) {
		s.Limits = cl.EnforcedLimits()
	}
	r.Resolve(s)
	return s
}

// knowsTier reports whether a claim tells which of a rule's limits its call would have now.
func knowsTier(rule *policy.Rule, cl *record.Claim) bool {
	if cl.Origin.Rule == "" {
		return !rule.Profiled() && rule.Budget == ""
	}
	return cl.Origin.Rule == rule.Name && (rule.TierBy == "" || rule.TierBy == cl.Origin.TierBy)
}
