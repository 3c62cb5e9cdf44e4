package engine

import (
	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// account is one key of a rule during one charge. Its limits are charged through chargeLimit, which
// adds events to what the ledger does. Totals do not depend on the limits; see billing.go.
type account struct {
	ledger.Account
	rule     *policy.Rule // nil for a plain key, under on_error, and if a hold has outlived its rule
	optional bool         // the rule is not enforced for the key, so it raises no events
	quiet    bool         // its charges raise neither threshold nor low; see gaugeFor
}

func accountOf(k txn.Key) account { return account{Account: ledger.Account{CounterKey: k}} }

// openAccount completes an account for the limits in force. rule may be nil.
func (r *Round) openAccount(a *account, rule *policy.Rule, limits []algo.Limit, spends bool) {
	if r.share > 0 {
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

// chargeOptions are those for the counters and credits of an account.
func (r *Round) chargeOptions(c *Call, a *account) ledger.Options {
	return ledger.Options{Class: r.classFor(c, a.optional), Refundable: r.refundable}
}

// chargeLimit charges a limit of an account and sets v. It returns what is left when holds are not counted.
func (r *Round) chargeLimit(c *Call, a *account, l *algo.Limit, cost int64, force bool, v *algo.Verdict) (left int64) {
	raises := a.rule != nil && !a.quiet && !a.optional && cost > 0
	watched := raises && a.marks(l)
	var before int64
	if watched {
		before = r.unspent(a, l)
	}
	after, err := r.ledger.Charge(&a.Account, l, cost, force, r.chargeOptions(c, a), v)
	c.failOn(err)
	if err != nil || !v.Allowed {
		return after.Left
	}
	if cost > 0 {
		r.notePeriod(c, a, l, false)
	}
	if raises && a.rule.Notify != nil && l.Dated() {
		r.announceShares(c, a, l, r.counters.Period(a.CounterKey, l).Used+after.CreditsSpent, cost)
	}
	if watched {
		r.announceLow(c, a, l, before, after.Left)
	}
	return after.Left
}

// count records a cost on a limit that an override has removed.
func (r *Round) count(c *Call, a *account, l *algo.Limit, cost int64) {
	c.failOn(r.ledger.Count(&a.Account, l, cost, r.chargeOptions(c, a)))
	if cost > 0 {
		r.notePeriod(c, a, l, true)
	}
}
