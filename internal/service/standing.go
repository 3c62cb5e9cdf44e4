package service

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

// maxExplained bounds the policies that one Standing explains.
const maxExplained = 50

// Standing is a [Lookup] with what follows from it.
type Standing struct {
	Lookup
	Denials []Denial // the longest wait first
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
	AtMost bool       `json:"at_most"` // the wait may be shorter
	Only   string     `json:"only"`    // the calls to which it applies, if not all
}

// The causes of a denial.
const (
	causeBan      = "ban"
	causeOverride = "override" // with a zero limit
	causeBlock    = "block"
	causeUsage    = "usage"    // has filled a limit
	causeEstimate = "estimate" // of the usage has filled a limit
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
	explained, err := s.explainPolicies(u, doc, found.Rules, attrs)
	if err != nil {
		return Standing{}, err
	}
	now, denials := s.full.Date(), banDenials(doc, found.Bans, explained)
	for _, r := range found.Rules {
		c, ok := newRuleCase(doc, r, attrs)
		if !ok {
			continue
		}
		c.now, c.parse = now, s.Parse
		c.gather(&found, explained[r.Policy])
		if d := c.denial(); d.Cause != "" {
			d.Policy, d.Rule, d.Key = r.Policy, r.Rule, r.Key
			denials = append(denials, d)
		}
	}
	for i, d := range denials {
		if d.WaitMS > 0 {
			denials[i].Until = new(now.Add(time.Duration(d.WaitMS) * time.Millisecond).Round(time.Second).UTC())
		}
	}
	slices.SortStableFunc(denials, func(a, b Denial) int { return cmp.Compare(uint64(b.WaitMS), uint64(a.WaitMS)) })
	return Standing{Lookup: found, Denials: denials}, nil
}

// explainPolicies explains the policies of the rules in one round. It leaves out those that refuse the attributes.
func (s *Service) explainPolicies(u *auth.User, doc *policy.Document, rules []CallerRule, attrs []policy.Attr) (map[string][]limiter.RuleState, error) {
	var names []string
	var chunk limiter.Chunk
	for _, r := range rules {
		if p := doc.Policies[r.Policy]; p != nil && len(names) < maxExplained && !slices.Contains(names, p.Name) {
			names = append(names, p.Name)
			chunk.Calls = append(chunk.Calls, command(limiter.CommandExplain, policy.WithBanValues(withAnchors(p, attrs)), p.Name, "1"))
		}
	}
	if names == nil {
		return nil, nil
	}
	if err := s.Do(u, &chunk); err != nil {
		return nil, err
	}
	explained := map[string][]limiter.RuleState{}
	for i := range chunk.Calls {
		c := &chunk.Calls[i]
		if c.Status == limiter.Invalid {
			continue
		}
		if c.Status != limiter.OK {
			return nil, &CallError{c.Status, c.ErrorText()}
		}
		var states []limiter.RuleState
		if err := json.Unmarshal([]byte(c.Body.Reply.Text), &states); err != nil {
			return nil, err
		}
		explained[names[i]] = states
	}
	return explained, nil
}

// withAnchors adds a billing day where a rule needs one. Any day will do, because an open period keeps its end.
func withAnchors(p *policy.Policy, attrs []policy.Attr) []policy.Attr {
	attrs = slices.Clip(attrs)
	for _, r := range p.Rules {
		if r.Anchor != "" && !hasAttr(attrs, r.Anchor) {
			attrs = append(attrs, policy.Attr{Name: []byte(r.Anchor), Value: []byte("2000-01-01")})
		}
	}
	return attrs
}

func hasAttr(attrs []policy.Attr, name string) bool {
	return slices.ContainsFunc(attrs, func(a policy.Attr) bool { return string(a.Name) == name })
}

// banDenials leaves out the bans of removed policies. It adds those under all policies that a
// restricted user cannot list, but meets in their own.
func banDenials(doc *policy.Document, bans []limiter.Ban, explained map[string][]limiter.RuleState) (all []Denial) {
	for _, b := range bans {
		if b.Policy == policy.AllPolicies || doc.Policies[b.Policy] != nil {
			all = append(all, Denial{Policy: b.Policy, Key: b.Key, Cause: causeBan, WaitMS: b.ExpiresInMS})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(explained)) {
		states := explained[name]
		if len(states) == 0 || states[0].Rule != "" {
			continue
		}
		ban := states[0]
		known := func(d Denial) bool { return d.Key == ban.Key }
		if !slices.ContainsFunc(all, known) {
			all = append(all, Denial{Policy: name, Key: ban.Key, Cause: causeBan, WaitMS: ban.RetryAfterMS})
		}
	}
	return all
}
