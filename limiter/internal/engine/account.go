package engine

import (
	"bytes"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// account is one key of a rule during one charge. Its limits are charged through chargeLimit, which
// adds credits and events to the counters. Totals do not depend on the limits; see ledger.go.
type account struct {
	key      txn.Key
	rule     *policy.Rule // nil for a plain key, under on_error, and if a hold has outlived its rule
	credited []byte       // the subkey of the limit that the key's credits add to; nil: none can
	quiet    bool         // its charges raise neither threshold nor low; see gaugeFor

	outcome
}

// outcome is what a charge has done to an account.
type outcome struct {
	paid      int64         // by credits; negative if they got units back
	keptUntil int64         // the latest expiry of the totals that it added to
	overran   bool          // it is an entry of the key's excess
	overrun   int           // which one
	spent     *record.Spent // nil unless the call can be refunded
}

// discard forgets a charge whose writes were rolled back.
func (a *account) discard() { a.outcome = outcome{} }

func (a *account) takesCredits(l *algo.Limit) bool {
	return a.credited != nil && bytes.Equal(l.Ident(), a.credited)
}

// openAccount completes an account for the limits in force. rule may be nil.
func (r *Round) openAccount(a *account, rule *policy.Rule, limits []algo.Limit, spends bool) {
	if r.share > 0 {
		return
	}
	a.rule = rule
	if spends && (r.mayHave(record.CreditSpace) || rule != nil && rule.NotifyLeft != nil) {
		if sole := policy.SoleFixed(limits); sole != nil {
			a.credited = sole.Ident()
		}
	}
}

// mayHave reports whether a namespace that only administration adds to may have records.
func (r *Round) mayHave(ns uint8) bool { return r.barrier || r.e.f.Table().Len(ns) > 0 }

// period returns the present window of a fixed limit.
func (r *Round) period(k txn.Key, l *algo.Limit) (p algo.Period) {
	r.view(k, l, func(s algo.State) { p = l.PeriodAt(s, r.now, r.offset) })
	return p
}

// peekLimit is peek for a limit of an account.
func (r *Round) peekLimit(a *account, l *algo.Limit, cost int64) algo.Verdict {
	if !a.takesCredits(l) {
		return r.peek(a.key, l, cost)
	}
	if unspent, ok := r.untouchedCredits(a); ok {
		v := r.peek(a.key, l, cost)
		if allowanceCovers := v.Allowed && cost > 0; allowanceCovers || unspent == 0 {
			v.Limit, v.Remaining = v.Limit+unspent, v.Remaining+unspent
			return v
		}
	}
	return r.peekBalance(r.balance(a, l), cost)
}

// chargeLimit is charge for a limit of an account. It returns what is left when holds are not counted.
func (r *Round) chargeLimit(c *Call, a *account, l *algo.Limit, cost int64, force bool, v *algo.Verdict) (left int64) {
	raises := a.rule != nil && !a.quiet && !r.optional && cost > 0
	watched := raises && a.marks(l)
	var before int64
	if watched {
		before = r.unspent(a, l)
	}
	var b *balance
	if a.takesCredits(l) {
		b, left = r.chargeCredited(c, a, l, cost, force, v)
	} else {
		left = r.chargeCounter(c, a, l, cost, force, v)
	}
	if raises && v.Allowed && a.rule.Notify != nil && l.Dated() {
		r.announceShares(c, a, l, r.period(a.key, l).Used+b.spent())
	}
	if watched && v.Allowed {
		r.announceLow(c, a, l, before, left)
	}
	return left
}

// chargeCredited charges the limit that credits add to. It returns the balance, or nil if the
// credits played no part, and what is left when holds are not counted.
func (r *Round) chargeCredited(c *Call, a *account, l *algo.Limit, cost int64, force bool, v *algo.Verdict) (b *balance, left int64) {
	if unspent, ok := r.untouchedCredits(a); ok && (unspent == 0 || cost > 0 && !force) {
		left = r.chargeCounter(c, a, l, cost, force, v)
		if v.Allowed || unspent == 0 {
			v.Limit, v.Remaining = v.Limit+unspent, v.Remaining+unspent
			return nil, left + unspent
		}
	}
	b = r.balance(a, l)
	return b, r.chargeBalance(c, a, b, cost, force, v)
}

// chargeCounter charges a limit without its credits.
func (r *Round) chargeCounter(c *Call, a *account, l *algo.Limit, cost int64, force bool, v *algo.Verdict) (left int64) {
	if !force && cost >= 0 || a.key.NS != record.PolicySpace {
		receipt, left := r.charge(c, a.key, l, cost, r.tagFor(cost), force, v)
		r.noteCounted(a, record.Counted{Limit: *l, Credited: a.takesCredits(l), Units: cost, Receipt: receipt}, v)
		return left
	}
	counter := recording(l)
	receipt, left := r.charge(c, a.key, &counter, cost, r.tagFor(cost), force, v)
	r.noteCounted(a, record.Counted{Limit: *l, Credited: a.takesCredits(l), Units: cost, Receipt: receipt}, v)
	if l.Burst == 0 {
		v.Limit, v.Remaining, left = 0, 0, 0
	}
	return left
}

// recording returns a limit that records what is forced past l. A fixed limit of 0 alone would not.
func recording(l *algo.Limit) algo.Limit {
	counter := *l
	if l.Algorithm == algo.Fixed {
		counter.Burst = max(1, l.Burst)
	}
	return counter
}

// count records a cost on a limit that an override has removed. Call it after the limits in force,
// because what credits have paid for uses up no allowance.
func (r *Round) count(c *Call, a *account, l *algo.Limit, cost int64) {
	if !mutant.On("paid-twice") {
		cost -= a.paid
	}
	if a.spent != nil && a.spent.CreditPeriod != 0 {
		a.spent.CountedUntil = max(a.spent.CountedUntil, r.period(a.key, l).End)
	}
	if cost == 0 {
		return
	}
	counter, tag, v := recording(l), r.tagFor(cost), algo.Verdict{}
	if a.overran && tag == 0 {
		tag = r.newTag()
	}
	receipt, _ := r.charge(c, a.key, &counter, cost, tag, cost > 0, &v)
	r.noteCounted(a, record.Counted{Limit: *l, Credited: true, Units: cost, Receipt: receipt}, &v)
	if a.overran {
		end := r.period(a.key, l).End
		r.changeOverrun(c, a, func(o *record.Overrun) {
			o.Counters, o.Until = append(o.Counters, record.Counted{Limit: *l, Receipt: receipt}), max(o.Until, end)
		})
	}
}
