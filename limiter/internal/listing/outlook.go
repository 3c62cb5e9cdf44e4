package listing

import (
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

// Outlook is how a rule denies the cheapest call of a caller, if it applies to that call.
type Outlook struct {
	policy.Prospect
	RetryAfterMS int64
	Usage        []LimitState

	ZeroOverride, Blocked, InGap, AttemptOpen, Failing bool
}

// Denying returns the rules of a policy that deny a caller. It decides as a peek would, but takes a
// tier that the attributes lack, and the billing day, from the caller's stored profile.
func (ls *Lister) Denying(p *policy.Policy, attrs []policy.Attr) (all []Outlook, err error) {
	charged := map[string]int64{} // rules of one budget must fit together
	for _, x := range p.Prospects(attrs) {
		if x.AnyTier {
			x.Tier = ls.rules.Profile(x.Rule, x.Key).Tier
			x.Limits = x.Rule.LimitsOf(x.Tier)
		}
		s := &rule.Step{Step: &x.Step, Peek: true, Ahead: charged[string(x.Key)]}
		ls.rules.Resolve(s)
		if x.Waived && !s.ZeroOverride {
			continue
		}
		ls.rules.Peek(s)
		if !x.Conditional && !x.Replaceable {
			charged[string(x.Key)] += min(x.Cost, maxAhead)
		}
		if !s.Before.Allowed {
			all = append(all, ls.outlook(x, s))
		}
	}
	return all, ls.tx.Err()
}

func (ls *Lister) outlook(x policy.Prospect, s *rule.Step) Outlook {
	wait := s.Before.RetryAfter
	if s.ZeroOverride && s.OverrideUntil != record.Forever {
		wait = s.OverrideUntil - ls.tx.Now
	}
	stored, ratio := ls.rules.Conditions(s), x.Rule.Ratio
	return Outlook{
		Prospect: x, RetryAfterMS: state.Millis(wait), Usage: ls.limitStates(s),
		ZeroOverride: s.ZeroOverride, Blocked: s.Before.Reason == policy.Blocked, InGap: s.InGap, AttemptOpen: stored.AttemptOpen,
		Failing: ratio.Window > 0 && ratio.Wait(stored.Outcomes, ls.tx.Now) != 0,
	}
}
