package engine

import (
	"bytes"
	"slices"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// A key's profile is the tier and the anchor of its last call. Listings and administration have no
// call to take them from, so the profile lasts as long as the key's counters, holds, totals and
// grants. For a key with totals or grants it is stored with the totals, which FLUSHALL keeps.

// budgetKey returns the key that a rule enforces. A rule with a budget counts under another key
// while it is not enforced.
func budgetKey(rule *policy.Rule, key []byte) []byte {
	if rule.Budget == "" || !bytes.HasPrefix(key, rule.OwnScope) {
		return key
	}
	return slices.Concat(rule.Scope, key[len(rule.OwnScope):])
}

// ownKey is the inverse of budgetKey.
func ownKey(rule *policy.Rule, key []byte) []byte {
	return slices.Concat(rule.OwnScope, key[len(rule.Scope):])
}

// lookUp returns the step that a call would have with a key and its profile.
func (r *Round) lookUp(rule *policy.Rule, key []byte) *step {
	return r.lookUpAs(rule, key, r.profile(rule, key))
}

func (r *Round) lookUpAs(rule *policy.Rule, key []byte, p policy.Profile) *step {
	s := &step{Step: &policy.Step{Rule: rule, Key: key, Mode: rule.Mode, Profile: p, Limits: rule.LimitsOf(p.Tier)}}
	if !bytes.HasPrefix(key, rule.Scope) { // outside the rollout of a budget
		s.Mode = policy.Shadow
	} else if rule.Budget != "" {
		s.Mode = policy.Enforce // only enforced calls have this key
	}
	r.resolve(s)
	return s
}

// anchored returns limits whose months and years start on the day of the step's caller.
func (r *Round) anchored(s *step, limits []algo.Limit) []algo.Limit {
	if s.Rule.Anchor == "" {
		return limits
	}
	month, day := s.Month, s.Day
	if day == 0 { // a lookup, or a call that lacks its anchor under a rule that is not enforced
		stored := r.profile(s.Rule, s.Key)
		month, day = max(time.January, stored.Month), max(1, stored.Day)
	}
	from := len(r.overridden)
	for _, l := range limits {
		if (l.Monthly() || l.Yearly()) && !l.Cyclic() {
			r.tx.Scratch = l.AppendCycle(r.tx.Scratch[:0], month, day)
			if cycle, err := r.e.limits.Parse(r.tx.Scratch); err == nil {
				l = cycle
			}
		}
		r.overridden = append(r.overridden, l)
	}
	return r.overridden[from:]
}

// lastingProfileKey is beside the key's totals, whatever the rule's mode, unless the rule is a trial with other tiers.
func (r *Round) lastingProfileKey(rule *policy.Rule, key []byte) txn.Key {
	key = budgetKey(rule, key)
	if rule.OwnProfile {
		key = ownKey(rule, key)
	}
	return r.tx.Key(record.TotalSpace, key)
}

// firstProfile returns the first profile that one of the keys has.
func (r *Round) firstProfile(keys ...txn.Key) policy.Profile {
	for _, k := range keys {
		if p, expiry := state.Load(&r.tx, k, profileSubkey(k), record.DecodeProfile); expiry != 0 {
			p.Tier = slices.Clone(p.Tier)
			return policy.Profile(p)
		}
	}
	return policy.Profile{}
}

func (r *Round) profile(rule *policy.Rule, key []byte) policy.Profile {
	if !rule.Profiled() {
		return policy.Profile{}
	}
	lasting, beside := r.lastingProfileKey(rule, key), r.tx.Key(record.PolicySpace, key)
	if rule.Budget == "" {
		return r.firstProfile(lasting, beside)
	}
	shared := budgetKey(rule, key)
	p := r.firstProfile(lasting, beside)
	if rule.Mode != policy.Enforce { // administration names the budget's key, but its counters are under its own
		p = r.firstProfile(lasting, r.tx.Key(record.PolicySpace, ownKey(rule, shared)), beside)
	}
	if rule.OwnProfile && rule.Anchor != "" { // it adds to the budget's totals, so it follows their billing day
		if budget := r.firstProfile(r.tx.Key(record.TotalSpace, shared), r.tx.Key(record.PolicySpace, shared)); budget.Day != 0 {
			if budget.Day != p.Day || budget.Month != time.January { // an anchor without a month is stored as January
				p.Month = budget.Month
			}
			p.Day = budget.Day
		}
	}
	return p
}

// noteProfile stores the profile of a step that was charged, at least until a time.
func (r *Round) noteProfile(c *Call, s *step, until int64) {
	if !s.Rule.Profiled() {
		return
	}
	p := s.Profile
	if s.Rule.Anchor != "" && p.Day == 0 {
		stored := r.profile(s.Rule, s.Key)
		p.Month, p.Day = stored.Month, stored.Day
	}
	if s.Rule.Budget != "" && s.Rule.TierBy == "" { // another rule of the budget may have tiers
		p.Tier = r.profile(s.Rule, s.Key).Tier
	}
	r.putProfile(c, r.classFor(c, s.Mode != policy.Enforce && s.Rule.Keep == 0), s.Rule, s.CounterKey, p, until)
}

// extendProfile keeps a key's profile, if it has one, after its other records have changed.
func (r *Round) extendProfile(c *Call, rule *policy.Rule, key []byte, until int64) {
	if rule.Profiled() {
		r.putProfile(c, r.classOf(c), rule, r.tx.Key(record.PolicySpace, key), r.profile(rule, key), until)
	}
}

// putProfile does not fail the call.
func (r *Round) putProfile(c *Call, class state.Class, rule *policy.Rule, k txn.Key, p policy.Profile, until int64) {
	if c.Status != OK || r.share > 0 || r.tx.Turn.Version < fsm.VersionOperations {
		return
	}
	here, elsewhere := k, r.lastingProfileKey(rule, k.Name)
	var granted int64
	if r.grants > 0 || r.tx.MayHave(record.CreditSpace) {
		granted = r.ledger.GrantsLast(elsewhere.Name)
	}
	lasting := r.tx.HasLedger() && (rule.Keep > 0 || granted > 0 || rule.Budget != "" && r.hasProfile(elsewhere)) // another rule may rely on that one
	if lasting {
		here, elsewhere = elsewhere, here
	}
	// An empty profile is stored only over another. A commit can then tell it from one that a purge has removed.
	if len(p.Tier) == 0 && p.Day == 0 && !r.hasProfile(here) && !r.hasProfile(elsewhere) {
		return
	}
	until = max(until, granted, r.tx.Now+int64(time.Minute))
	r.tx.Range(k, func(subkey []byte, v txn.Value) {
		if subkey[0] != record.ProfileSubkey[0] {
			until = max(until, v.Expiry)
		}
	})
	r.tx.Scratch = record.Profile(p).Append(r.tx.Scratch[:0])
	stored, expiry, _ := r.tx.Get(here, profileSubkey(here))
	if bytes.Equal(stored, r.tx.Scratch) && expiry >= until && (expiry != forever || until == forever) {
		return
	}
	if until != forever { // longer than is needed, so that few charges have to extend it
		until += min(until-r.tx.Now, int64(24*time.Hour))
	}
	if lasting { // earlier totals may be kept for longer, and a hold may end later
		r.tx.Range(here, func(_ []byte, v txn.Value) {
			if v.Expiry != forever {
				until = max(until, v.Expiry)
			}
		})
	}
	var err error
	if granted > 0 {
		err = r.tx.StoreUnbounded(here, profileSubkey(here), r.tx.Scratch, until)
	} else {
		err = r.tx.StoreBeside(class, here, profileSubkey(here), r.tx.Scratch, until)
	}
	if err == nil && r.hasProfile(elsewhere) {
		_ = r.tx.Remove(elsewhere, profileSubkey(elsewhere)) // a stale copy only takes memory
	}
}

func profileSubkey(k txn.Key) []byte {
	if k.NS == record.TotalSpace {
		return record.LastingProfileSubkey
	}
	return record.ProfileSubkey
}

func (r *Round) hasProfile(k txn.Key) bool {
	_, _, found := r.tx.Get(k, profileSubkey(k))
	return found
}
