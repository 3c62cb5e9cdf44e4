package rule

import (
	"bytes"
	"slices"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// A key's profile is the tier and the anchor of its last call. Listings and administration have no
// call to take them from, so the profile lasts as long as the key's counters, holds, totals and
// grants. It is stored beside the counters. For a key with totals or grants it is a lasting profile
// instead, stored with the totals, which FLUSHALL keeps.
//
// A profile that cannot be written is dropped: no call fails for its sake.

// lastingKey is beside the key's totals, whatever the rule's mode, unless the rule is a trial with other tiers.
func (r *Rules) lastingKey(rule *policy.Rule, key []byte) txn.Key {
	key = rule.BudgetKey(key)
	if rule.OwnProfile {
		key = rule.OwnKey(key)
	}
	return r.tx.Key(record.TotalSpace, key)
}

func profileSubkey(k txn.Key) []byte {
	if k.NS == record.TotalSpace {
		return record.LastingProfileSubkey
	}
	return record.ProfileSubkey
}

func (r *Rules) hasProfileAt(k txn.Key) bool {
	_, _, found := r.tx.Get(k, profileSubkey(k))
	return found
}

// HasProfile reports whether a profile is stored for a key of a rule.
func (r *Rules) HasProfile(rule *policy.Rule, key []byte) bool {
	return r.hasProfileAt(r.tx.Key(record.PolicySpace, key)) || r.hasProfileAt(r.lastingKey(rule, key))
}

// firstProfile returns the first profile that one of the keys has.
func (r *Rules) firstProfile(keys ...txn.Key) policy.Profile {
	for _, k := range keys {
		if p, expiry := state.Load(r.tx, k, profileSubkey(k), record.DecodeProfile); expiry != 0 {
			p.Tier = slices.Clone(p.Tier)
			return policy.Profile(p)
		}
	}
	return policy.Profile{}
}

// Profile returns the stored profile of a key of a rule. It is zero if there is none.
func (r *Rules) Profile(rule *policy.Rule, key []byte) policy.Profile {
	if !rule.Profiled() {
		return policy.Profile{}
	}
	lasting, beside := r.lastingKey(rule, key), r.tx.Key(record.PolicySpace, key)
	p := r.firstProfile(lasting, beside)
	if rule.Budget == "" {
		return p
	}
	shared := rule.BudgetKey(key)
	if rule.Mode != policy.Enforce { // administration names the budget's key, but its counters are under its own
		p = r.firstProfile(lasting, r.tx.Key(record.PolicySpace, rule.OwnKey(shared)), beside)
	}
	if !rule.OwnProfile || rule.Anchor == "" {
		return p
	}
	// The rule adds to the budget's totals, so it follows their billing day.
	budget := r.firstProfile(r.tx.Key(record.TotalSpace, shared), r.tx.Key(record.PolicySpace, shared))
	if budget.Day != 0 {
		if budget.Day != p.Day || budget.Month != time.January { // an anchor without a month is stored as January
			p.Month = budget.Month
		}
		p.Day = budget.Day
	}
	return p
}

// NoteProfile stores the profile of a call that a rule has charged, at least until a time. What
// the call does not say is kept from the stored profile.
func (r *Rules) NoteProfile(s *policy.Step, until int64, class state.Class) {
	if !s.Rule.Profiled() {
		return
	}
	p := s.Profile
	if s.Rule.Anchor != "" && p.Day == 0 {
		stored := r.Profile(s.Rule, s.Key)
		p.Month, p.Day = stored.Month, stored.Day
	}
	if s.Rule.Budget != "" && s.Rule.TierBy == "" { // another rule of the budget may have tiers
		p.Tier = r.Profile(s.Rule, s.Key).Tier
	}
	optional := s.Mode != policy.Enforce && s.Rule.Keep == 0
	r.PutProfile(s.Rule, s.Key, p, until, classFor(class, optional))
}

// ExtendProfile keeps a key's profile, if it has one, after its other records have changed.
func (r *Rules) ExtendProfile(rule *policy.Rule, key []byte, until int64, class state.Class) {
	if rule.Profiled() {
		r.PutProfile(rule, key, r.Profile(rule, key), until, class)
	}
}

// PutProfile stores the profile of a key, until a time or for as long as the key's other records last.
func (r *Rules) PutProfile(rule *policy.Rule, key []byte, p policy.Profile, until int64, class state.Class) {
	if r.tx.InFallback() || r.tx.Turn.Version < fsm.VersionOperations {
		return
	}
	counters, totals := r.tx.Key(record.PolicySpace, key), r.lastingKey(rule, key)
	var granted int64 // until when the key has grants
	if r.tx.Pending.Grants > 0 || r.tx.MayHave(record.CreditSpace) {
		granted = r.ledger.GrantsLast(totals.Name)
	}
	// Another rule of the budget may rely on a lasting profile, so that one stays where it is.
	lasting := r.tx.HasLedger() && (rule.Keep > 0 || granted > 0 || (rule.Budget != "" && r.hasProfileAt(totals)))
	here, elsewhere := counters, totals
	if lasting {
		here, elsewhere = totals, counters
	}
	// An empty profile is stored only over another. A commit can then tell it from one that a purge has removed.
	if len(p.Tier) == 0 && p.Day == 0 && !r.hasProfileAt(here) && !r.hasProfileAt(elsewhere) {
		return
	}
	until = max(until, granted, r.tx.Now+int64(time.Minute), r.countersLast(counters))
	r.tx.Scratch = record.Profile(p).Append(r.tx.Scratch[:0])
	value := r.tx.Scratch
	stored, expiry, _ := r.tx.Get(here, profileSubkey(here))
	if bytes.Equal(stored, value) && expiry >= until && (expiry != record.Forever || until == record.Forever) {
		return
	}
	if until != record.Forever { // longer than is needed, so that few charges have to extend it
		until += min(until-r.tx.Now, int64(24*time.Hour))
	}
	if lasting { // earlier totals may be kept for longer, and a hold may end later
		until = max(until, r.totalsLast(totals))
	}
	var err error
	if granted > 0 {
		err = r.tx.StoreUnbounded(here, profileSubkey(here), value, until)
	} else {
		err = r.tx.StoreBeside(class, here, profileSubkey(here), value, until)
	}
	if err == nil && r.hasProfileAt(elsewhere) {
		_ = r.tx.Remove(elsewhere, profileSubkey(elsewhere)) // a stale copy only takes memory
	}
}

// countersLast returns the latest expiry of a key's records other than its profile.
func (r *Rules) countersLast(k txn.Key) (last int64) {
	r.tx.Range(k, func(subkey []byte, v txn.Value) {
		if subkey[0] != record.ProfileSubkey[0] {
			last = max(last, v.Expiry)
		}
	})
	return last
}

// totalsLast returns the latest expiry of those of a key's records that expire.
func (r *Rules) totalsLast(k txn.Key) (last int64) {
	r.tx.Range(k, func(_ []byte, v txn.Value) {
		if v.Expiry != record.Forever {
			last = max(last, v.Expiry)
		}
	})
	return last
}
