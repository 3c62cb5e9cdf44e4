package engine

import "limitd/internal/policy"

// Outlook is how a rule denies the cheapest call of a caller, if it applies to that call.
type Outlook struct {
	policy.Prospect
	RetryAfterMS int64
	Usage        []LimitState

	ZeroOverride, Blocked, InGap, AttemptOpen, Failing bool
}

// Denying returns, from this node's state, the rules of a policy that deny a caller. It decides as a peek
// would, but takes a tier that the attributes lack, and the billing day, from the caller's stored profile.
func (e *Engine) Denying(p *policy.Policy, attrs []policy.Attr, now int64) (all []Outlook, err error) {
	r := e.reader(now)
	charged := map[string]int64{} // rules of one budget must fit together
	for _, x := range p.Prospects(attrs) {
		if x.AnyTier {
			x.Tier = r.profile(x.Rule, x.Key).Tier
			x.Limits = x.Rule.LimitsOf(x.Tier)
		}
		s := &step{Step: &x.Step, peek: true, ahead: charged[string(x.Key)]}
		r.resolve(s)
		if x.Waived && !s.banned {
			continue
		}
		r.peekStep(s)
		if !x.Conditional && !x.Replaceable {
			charged[string(x.Key)] += min(x.Cost, maxAhead)
		}
		if s.before.Allowed {
			continue
		}
		rule, wait := x.Rule, s.before.RetryAfter
		if s.banned && s.overrideUntil != forever {
			wait = s.overrideUntil - r.tx.Now
		}
		all = append(all, Outlook{
			Prospect: x, RetryAfterMS: Millis(wait), Usage: r.usage(s),
			ZeroOverride: s.banned, Blocked: s.before.Reason == policy.Blocked, InGap: s.inGap,
			AttemptOpen: rule.Gaps != nil && rule.Charge == policy.ChargeFailure && r.attemptWait(s) > 0,
			Failing:     rule.Ratio.Window > 0 && rule.Ratio.Wait(r.outcomes(s.CounterKey), r.tx.Now) != 0,
		})
	}
	return all, r.tx.Err()
}
