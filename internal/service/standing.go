package service

import (
	"cmp"
	"slices"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

// Standing is a [Lookup] with what follows from it.
type Standing struct {
	Lookup
	Denials []Denial // the longest wait first
	Barred  []Denial // rules that have no room for any call, but whose `when` needs further attributes
	Partial bool     // more rules may have a key for the caller than were looked at
}

// Denial is one reason why a caller's next call of the least cost is denied.
type Denial struct {
	Policy string     `json:"policy"`
	Rule   string     `json:"rule"` // empty for a ban
	Key    string     `json:"key"`
	Cause  string     `json:"cause"`
	Limit  string     `json:"limit"`   // that has no room, if that is the cause
	WaitMS int64      `json:"wait_ms"` // -1: waiting does not help; 0: not known
	Until  *time.Time `json:"until"`
	Only   string     `json:"only"` // the calls to which it applies, if not all
}

// The causes of a denial.
const (
	causeBan      = "ban"
	causeOverride = "override" // with a zero limit
	causeBlock    = "block"
	causeUsage    = "usage"    // has filled a limit
	causeCredits  = "credits"  // are spent, and the limit alone is below the cost
	causeHolds    = "holds"    // fill a limit by themselves
	causeCapacity = "capacity" // is below the cost
	causeGap      = "gap"
	causeFailures = "failures"
	causeOther    = "other" // load, or max_cost
)

// StandingOf is LookUp, and also says what denies the caller.
func (s *Service) StandingOf(u *auth.User, attrs []policy.Attr) (Standing, error) {
	found, err := s.LookUp(u, attrs)
	if err != nil {
		return Standing{}, err
	}
	doc, _ := s.Policies()
	now, denials := s.full.Date(), banDenials(doc, u, s.full.BansOn(attrs))
	var barred []Denial
	for _, r := range slices.CompactFunc(slices.Clone(found.Rules), func(a, b CallerRule) bool { return a.Policy == b.Policy }) {
		denying, err := s.full.Denying(cmp.Or(doc.Policies[r.Policy], &policy.Policy{}), attrs)
		if err != nil {
			return Standing{}, err
		}
		for i := range denying {
			d := ruleDenial(&denying[i])
			allowsNone := slices.ContainsFunc(denying[i].Usage, func(l limiter.LimitState) bool { return l.Capacity == 0 })
			if d.Cause == causeCapacity && allowsNone && denying[i].OpenWhen {
				barred = append(barred, d)
			} else {
				denials = append(denials, d)
			}
		}
	}
	for i, d := range denials {
		if d.WaitMS > 0 {
			denials[i].Until = new(now.Add(time.Duration(d.WaitMS) * time.Millisecond).Round(time.Second).UTC())
		}
	}
	slices.SortStableFunc(denials, compareDenials)
	return Standing{Lookup: found, Denials: denials, Barred: barred, Partial: len(found.Rules) >= maxLookupRows}, nil
}

// compareDenials puts the longest wait first. Of equal waits, a limit in which the caller has never had
// room comes last, because they may not use that policy at all.
func compareDenials(a, b Denial) int {
	unused := func(d Denial) int {
		if d.Cause == causeCapacity {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(uint64(b.WaitMS), uint64(a.WaitMS)), unused(a)-unused(b))
}

// banDenials leaves out the bans of removed policies. It includes those under all policies, which a
// restricted user cannot list, but meets in their own.
func banDenials(doc *policy.Document, u *auth.User, bans []limiter.Ban) (all []Denial) {
	for _, b := range bans {
		if b.Policy == policy.AllPolicies || doc.Policies[b.Policy] != nil && u.MayUsePolicy(b.Policy) {
			all = append(all, Denial{Policy: b.Policy, Key: b.Key, Cause: causeBan, WaitMS: b.ExpiresInMS})
		}
	}
	return all
}
