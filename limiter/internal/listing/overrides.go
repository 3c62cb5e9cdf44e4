package listing

import (
	"strings"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Override is an override as it is listed.
type Override struct {
	Rule        string   `json:"rule"`
	Key         string   `json:"key"`
	Limits      []string `json:"limits"`
	ExpiresInMS int64    `json:"expires_in_ms"` // -1: never
	Policy      string   `json:"policy"`
	User        string   `json:"user"`
	Note        string   `json:"note"`
}

// Overrides returns a page of the overrides of a policy, and the next cursor. If p is nil, it lists
// those of all policies, and a budget's only once.
func (ls *Lister) Overrides(p *policy.Policy, cursor uint64) ([]Override, uint64) {
	list := []Override{}
	next := ls.tx.Scan(record.OverrideSpace, cursor, state.PageKeys, func(key []byte) {
		var r *policy.Rule
		if p != nil {
			r = p.RuleOf(key)
		} else {
			r = ls.compiledDocument().RuleOf(key)
		}
		if r != nil && r.Fits(key) {
			list = ls.appendOverride(list, r, key)
		}
	})
	return list, next
}

// OverridesOn returns a caller's overrides under a policy.
func (ls *Lister) OverridesOn(p *policy.Policy, attrs []policy.Attr) (list []Override) {
	for _, r := range p.Rules {
		if key, err := p.KeyOf(r, attrs); err == nil {
			list = ls.appendOverride(list, r, key)
		}
	}
	return list
}

func (ls *Lister) appendOverride(list []Override, r *policy.Rule, key []byte) []Override {
	o, expiry := state.Load(ls.tx, ls.tx.Key(record.OverrideSpace, key), record.OverrideSubkey(r.ScopeHash), record.DecodeOverride)
	if expiry == 0 {
		return list
	}
	return append(list, Override{
		Rule: r.Name, Key: policy.FormatKey(key), Limits: strings.Split(string(o.Limits), request.LimitSeparator),
		ExpiresInMS: ls.tx.MillisUntil(expiry), Policy: r.Policy, User: string(o.User), Note: string(o.Note),
	})
}
