package rule

import (
	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Account is one key of a rule during one charge. Its limits are charged through chargeLimit,
// which adds events to what the ledger does. Totals do not depend on the limits; see bill.go.
type Account struct {
	ledger.Account
	rule     *policy.Rule // nil for a plain key, in a fallback, and if a hold has outlived its rule
	optional bool         // the rule is not enforced for the key, so it raises no events
	quiet    bool         // its charges raise neither threshold nor low; see gauge
}

// openAccount completes an account for the limits in force. rule may be nil. spends says that
// the charge may spend credits.
func (r *Rules) openAccount(a *Account, rule *policy.Rule, limits []algo.Limit, spends bool) {
	if r.tx.InFallback() {
		return
	}
	a.rule = rule
	watched := rule != nil && rule.NotifyLeft != nil
	if spends && (watched || r.tx.MayHave(record.CreditSpace)) {
		if sole := policy.SoleFixed(limits); sole != nil {
			a.Credited = sole.Ident()
		}
	}
}

// SpentWhileEnforced returns the credits that the present period of a limit has spent, for an
// optional step, which spends none now.
func (r *Rules) SpentWhileEnforced(s *Step, l *algo.Limit) int64 {
	a := Account{Account: ledger.Account{CounterKey: s.CounterKey}}
	r.openAccount(&a, s.Rule, s.InForce, true)
	_, spent := r.ledger.Credits(&a.Account, l)
	return spent
}

// classFor returns the memory class of a rule's writes in a call of some class. An optional rule
// may not use the reserve of the enforced ones.
func classFor(class state.Class, optional bool) state.Class {
	if optional && class == state.Enforced {
		return state.Ordinary
	}
	return class
}

// chargeLimit charges a limit of an account, sets v and raises the events that are due. It returns
// what is left when holds are not counted.
func (r *Rules) chargeLimit(a *Account, l *algo.Limit, cost int64, force bool, o ledger.Options, v *algo.Verdict) (left int64, _ error) {
	raises := a.rule != nil && !a.quiet && !a.optional && cost > 0
	watched := raises && a.watchesLow(l)
	var before int64
	if watched {
		before = r.unspent(a, l)
	}
	o.Class = classFor(o.Class, a.optional)
	after, err := r.ledger.Charge(&a.Account, l, cost, force, o, v)
	if err != nil || !v.Allowed || cost <= 0 {
		return after.Left, err
	}
	err = r.notePeriod(a, l, false)
	if err == nil && raises && a.watchesShares(l) {
		err = r.announceShares(a, l, l, r.counters.Period(a.CounterKey, l).Used+after.CreditsSpent, cost)
	}
	if err == nil && watched {
		err = r.announceLow(a, l, before, after.Left)
	}
	return after.Left, err
}

// count records a cost on a limit that an override has removed.
func (r *Rules) count(a *Account, l *algo.Limit, cost int64, o ledger.Options) error {
	o.Class = classFor(o.Class, a.optional)
	err := r.ledger.Count(&a.Account, l, cost, o)
	if err != nil || cost <= 0 {
		return err
	}
	return r.notePeriod(a, l, true)
}

// hold sets units aside for h, on a limit of a step that has room for them.
func (r *Rules) hold(s *Step, l *algo.Limit, units int64, h *record.Hold, o ledger.Options) (record.HeldLimit, error) {
	return r.counters.Hold(classFor(o.Class, s.optional), s.CounterKey, l, units, h.HeldUntil(&s.Rule.Terms, l))
}
