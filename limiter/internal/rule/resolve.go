package rule

import (
	"bytes"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

// Resolve finds the step's counters and the limits in force: an override, an adapted limit, or
// those of the document.
func (r *Rules) Resolve(s *Step) {
	s.CounterKey = r.tx.Key(record.PolicySpace, s.Key)
	s.optional = s.Mode != policy.Enforce
	s.Own = r.anchored(s, s.Limits)
	s.InForce = s.Own
	s.Counting = nil
	switch overridden := r.ReadOverride(s); {
	case overridden && !s.ZeroOverride:
		r.fitOverride(s)
	case !overridden && s.Rule.Adaptive != nil:
		s.InForce = []algo.Limit{r.resized(&s.Own[0], r.level(s.Rule).Limit)}
	}
	if r.tx.InFallback() && !s.ZeroOverride {
		s.InForce = r.sharesOfNode(s.InForce)
	}
	r.openAccount(&s.Account, s.Rule, s.InForce, s.Mode == policy.Enforce)
}

// LookUp returns the resolved step that a call with a key and a profile would have. Listings and
// administration use it, because they have no call.
func (r *Rules) LookUp(rule *policy.Rule, key []byte, p policy.Profile) *Step {
	s := &Step{Step: &policy.Step{Rule: rule, Key: key, Mode: rule.Mode, Profile: p, Limits: rule.LimitsOf(p.Tier)}}
	if !bytes.HasPrefix(key, rule.Scope) { // outside the rollout of a budget
		s.Mode = policy.Shadow
	} else if rule.Budget != "" {
		s.Mode = policy.Enforce // only enforced calls have this key
	}
	r.Resolve(s)
	return s
}

// LookBehindZero gives a step with a zero override the caller's own limits back. Such an override
// is a block, not a capacity, so the caller's usage is still under those.
func (r *Rules) LookBehindZero(s *Step) {
	if s.ZeroOverride {
		s.InForce = s.Own
		s.Credited = nil
		r.openAccount(&s.Account, s.Rule, s.Own, true)
	}
}

// sharesOfNode divides limits among the voters, for a fallback. It leaves out concurrent limits,
// whose permits cannot be released during an outage.
func (r *Rules) sharesOfNode(limits []algo.Limit) (shares []algo.Limit) {
	for _, l := range limits {
		if l.Algorithm != algo.Concurrent {
			n := l.PerPeriod()
			shares = append(shares, r.resized(&l, max(min(1, n), n/r.tx.Fallback.Voters)))
		}
	}
	return shares
}

// resized returns a limit with n units in each period.
func (r *Rules) resized(l *algo.Limit, n int64) algo.Limit {
	if n == l.PerPeriod() {
		return *l
	}
	r.tx.Scratch = append(r.tx.Scratch[:0], l.Resized(n)...)
	other, err := r.tx.Config.Parse(r.tx.Scratch)
	if err != nil {
		return *l
	}
	return other
}

// anchored returns limits whose months and years start on the day of the step's caller.
func (r *Rules) anchored(s *Step, limits []algo.Limit) []algo.Limit {
	if s.Rule.Anchor == "" {
		return limits
	}
	month, day := s.Month, s.Day
	if day == 0 { // a lookup, or a call that lacks its anchor under a rule that is not enforced
		stored := r.Profile(s.Rule, s.Key)
		month, day = max(time.January, stored.Month), max(1, stored.Day)
	}
	from := len(r.derived)
	for _, l := range limits {
		if (l.Monthly() || l.Yearly()) && !l.Cyclic() {
			r.tx.Scratch = l.AppendCycle(r.tx.Scratch[:0], month, day)
			if cycle, err := r.tx.Config.Parse(r.tx.Scratch); err == nil {
				l = cycle
			}
		}
		r.derived = append(r.derived, l)
	}
	return r.derived[from:]
}
