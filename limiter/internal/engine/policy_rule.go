package engine

import (
	"math"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// step is a matching rule during a check.
type step struct {
	*policy.Step
	item int
	peek bool
	account
	limits        []algo.Limit // in force for this key
	own           []algo.Limit // of the caller's tier, on their billing day
	counting      []algo.Limit // those of own that an override has removed, and that count on
	due           int64        // the units that the call has charged now
	heldUntil     int64        // if they are charged at a commit, the expiry of the hold
	claimed       bool         // the hold's last claim is for them
	overrideUntil int64        // 0: no override
	repeated      bool         // its totals have had this ID
	inGap         bool         // the key has to wait out a gap
	banned        bool         // the override has a zero limit
	unlimited     bool         // the override lifts the limits
	ahead         int64        // for explain: what earlier steps of the call charge to the same counters
	before, after Result       // of the two passes
}

// signalRetry is the wait of a call that only a new signal can admit.
const signalRetry = int64(time.Second)

// resolve finds the step's key and the limits in force: an override, an adapted limit, or
// those of the document.
func (r *Round) resolve(s *step) {
	s.CounterKey, s.own, s.counting = r.tx.Key(record.PolicySpace, s.Key), r.anchored(s, s.Limits), nil
	s.limits, s.optional = s.own, s.Mode != policy.Enforce
	switch overridden := r.override(s); {
	case overridden && !s.banned:
		s.limits = r.adoptPeriods(r.anchored(s, s.limits), r.quotaPeriods(s))
		if bill := r.anchored(s, s.Rule.Bill); len(bill) > 0 && sharesCounter(s.limits, bill[0]) {
			s.limits = r.adoptPeriods(s.limits, bill) // its day must not move the period of the totals
		}
		if r.share == 0 && (s.unlimited || s.Rule.Metered()) {
			s.counting = r.keepCounting(s)
		}
	case !overridden && s.Rule.Adaptive != nil:
		s.limits = []algo.Limit{r.resized(&s.own[0], r.level(s.Rule).Limit)}
	}
	if r.share > 0 && !s.banned {
		var shares []algo.Limit
		for _, l := range s.limits {
			if n := l.PerPeriod(); l.Algorithm != algo.Concurrent {
				shares = append(shares, r.resized(&l, max(min(1, n), n/r.share)))
			}
		}
		s.limits = shares
	}
	r.openAccount(&s.account, s.Rule, s.limits, s.Mode == policy.Enforce)
}

func (r *Round) resized(l *algo.Limit, n int64) algo.Limit {
	if n != l.PerPeriod() {
		if other, err := r.e.limits.Parse([]byte(l.Resized(n))); err == nil {
			return other
		}
	}
	return *l
}

// note merges the verdict of one limit into a result of the step.
func (r *Round) note(into *Result, s *step, l *algo.Limit, v *algo.Verdict) {
	x := Result{Verdict: *v, Rule: s.Rule.Name, Reason: policy.OK, Quota: l.PerPeriod(), Window: l.PeriodLength(), Interval: l.Interval}
	if start, end, ok := l.CalendarWindow(r.tx.Date()); ok {
		x.Window = end - start
	}
	if !v.Allowed {
		x.Reason, x.Key = s.Rule.Reason, s.Key
	}
	into.merge(&x)
}

// refuse denies the step for a cause other than a limit, unless wait is 0.
func (s *step) refuse(wait int64, reason policy.Reason) {
	if x := &s.before; wait != 0 {
		wait = int64(max(uint64(wait), uint64(x.RetryAfter)))
		x.Verdict = algo.Verdict{Limit: max(0, x.Limit), RetryAfter: wait, ResetAfter: max(x.ResetAfter, wait)}
		x.Rule, x.Reason, x.Key = s.Rule.Name, reason, s.Key
	}
}

// peekStep decides a rule without charging it.
func (r *Round) peekStep(s *step) {
	rule := s.Rule
	s.before = unlimited
	if s.banned {
		r.note(&s.before, s, &s.limits[0], &algo.Verdict{RetryAfter: algo.Never})
		return
	}
	if s.Cost < 0 || rule.Charge == policy.ChargeForce && s.Cost > 0 && !s.peek {
		return // refunds and costs that were already spent are always recorded
	}
	for i := range s.limits {
		l := &s.limits[i]
		cost := min(s.CostFor(l), math.MaxInt64-s.ahead) + s.ahead
		if rule.Charge == policy.ChargeForce || rule.Charge == policy.ChargeAlways && cost == 0 {
			cost = 1 // asks whether anything is left
		}
		v := r.ledger.Peek(&s.Account, l, cost)
		if v.RetryAfter == algo.Never && rule.Adaptive != nil && s.overrideUntil == 0 && cost <= rule.Adaptive.Max {
			v.RetryAfter = signalRetry // the limit may rise again
		}
		r.note(&s.before, s, l, &v)
	}
	if rule.MaxCost >= 0 && s.Cost > rule.MaxCost {
		s.refuse(algo.Never, rule.Reason)
	}
	if rule.Shed != nil {
		if level, at := r.load(rule.Shed.Signal); rule.Shed.Denies(s.Priority, level, r.tx.Now-at) {
			s.refuse(signalRetry, rule.Reason)
		}
	}
	if rule.Ratio.Window > 0 {
		s.refuse(rule.Ratio.Wait(r.outcomes(s.CounterKey), r.tx.Now), rule.Reason)
	}
	if rule.Gaps != nil {
		wait := max(0, r.penalty(s.CounterKey, record.GapSubkey).Until-r.tx.Now)
		s.refuse(wait, rule.Reason)
		s.inGap = wait > 0
	}
	if rule.Gaps != nil && rule.Charge == policy.ChargeFailure {
		s.refuse(r.attemptWait(s), rule.Reason)
	}
	if rule.Block != nil {
		s.refuse(max(0, r.penalty(s.CounterKey, record.BlockSubkey).Until-r.tx.Now), policy.Blocked)
	}
}

// peekWaived decides a rule that does not limit the call, and reports whether its key is banned.
func (r *Round) peekWaived(s *step) bool {
	if !r.override(s) || !s.banned {
		return false
	}
	r.resolve(s)
	r.peekStep(s)
	return true
}

// chargeStep charges or reserves for a rule of an admitted call. A shadow or flag rule that
// would have denied is not charged, but still learns the outcome.
func (r *Round) chargeStep(c *Call, s *step, h *holdRecord) {
	t, passed := &s.Rule.Terms, s.before.Allowed
	later := h != nil && passed && t.Charge.Deferred()
	var limits []record.HeldLimit
	if passed {
		s.after = unlimited
	} else if t.Charge == policy.ChargeAlways && s.Cost > 0 && !s.banned {
		r.recordStep(c, s)
	}
	for i := 0; i < len(s.limits) && c.Status == OK; i++ {
		l, v := &s.limits[i], algo.Verdict{}
		cost := s.CostFor(l)
		if later || h != nil && passed && l.Algorithm == algo.Concurrent {
			v = r.ledger.Peek(&s.Account, l, cost)
			if v.Allowed {
				limits, v.Remaining = append(limits, r.hold(c, &s.account, l, cost, h.Until)), v.Remaining-cost
			}
		} else {
			if h != nil && t.ResetOnSuccess {
				limits = append(limits, record.HeldLimit{Limit: *l})
			}
			if !passed {
				continue
			}
			if left := r.chargeLimit(c, &s.account, l, cost, t.Charge == policy.ChargeForce && cost > 0, &v); cost > 0 {
				r.blockIfExhausted(c, &s.account, t, left)
			}
		}
		if r.note(&s.after, s, l, &v); !v.Allowed && c.Status == OK {
			c.Status = overdrawn
		}
	}
	for i := 0; i < len(s.counting) && later && c.Status == OK; i++ {
		held := r.hold(c, &s.account, &s.counting[i], s.Cost, h.Until)
		held.Counting = true
		limits = append(limits, held)
	}
	if passed && !later {
		r.countStep(c, s, s.Cost)
	}
	if passed && s.Cost > 0 && !(later && t.Charge == policy.ChargeFailure) {
		r.startGap(c, &s.account, t)
	}
	if later && t.Charge == policy.ChargeFailure && t.Gaps != nil && c.Status == OK {
		limits = r.holdAttempt(c, s, limits, h.Until)
	}
	if h != nil && c.Status == OK && (later || limits != nil || t.ResetOnSuccess || t.Ratio.Window > 0) {
		cl := record.Claim{Terms: *t, Key: s.Key, Units: s.Cost, Optional: s.Mode != policy.Enforce, Limits: limits, Origin: s.origin()}
		if !later {
			cl.Charge = policy.ChargeNow
		}
		h.Claims, s.claimed = append(h.Claims, cl), later
	}
}

func (s *step) origin() record.Origin {
	return record.Origin{Rule: s.Rule.Name, TierBy: s.Rule.TierBy, Profile: record.Profile(s.Profile)}
}

// countStep records a cost on the limits that only count.
func (r *Round) countStep(c *Call, s *step, cost int64) {
	if sole := policy.SoleFixed(s.counting); cost < 0 && sole != nil && s.Credited == nil && s.Mode == policy.Enforce {
		s.Credited = sole.Ident() // the credits that it has spent come back, although none can be spent now
		r.chargeLimit(c, &s.account, sole, cost, false, &algo.Verdict{})
		s.Credited = nil
		return
	}
	for i := 0; i < len(s.counting) && c.Status == OK; i++ {
		r.count(c, &s.account, &s.counting[i], cost)
	}
}

// Gaps after failures allow one open attempt at a time, because it may fail. An attempt
// that holds nothing on the rule's limits holds a permit of this one.
var oneAttempt, _ = algo.Parse("concurrent:1")

func (r *Round) holdAttempt(c *Call, s *step, held []record.HeldLimit, until int64) []record.HeldLimit {
	if slices.ContainsFunc(held, func(l record.HeldLimit) bool { return l.Units > 0 }) {
		return held
	}
	return append(held[:min(len(held), policy.MaxLimits-1)], r.hold(c, &s.account, &oneAttempt, 1, until))
}

// attemptWait returns the time until the key's open attempt expires, or 0 if it has none.
func (r *Round) attemptWait(s *step) int64 {
	until := r.counters.Held(s.CounterKey, oneAttempt.HeldIdent()).Until
	for i := range s.limits {
		until = max(until, r.counters.Held(s.CounterKey, s.limits[i].HeldIdent()).Until)
	}
	return max(0, until-r.tx.Now)
}

func (r *Round) penalty(k txn.Key, ident []byte) policy.Penalty {
	p, _ := state.Load(&r.tx, k, ident, record.DecodePenalty)
	return policy.Penalty(p)
}

// blockIfExhausted blocks a key whose limit has too little left for another call. A charge
// that arrives during a block does not extend it.
func (r *Round) blockIfExhausted(c *Call, a *account, t *policy.Terms, left int64) {
	if t.Block == nil || left >= max(1, t.Cost) {
		return
	}
	if p := r.penalty(a.CounterKey, record.BlockSubkey); p.Until <= r.tx.Now {
		p = p.Next(t.Block, r.tx.Now)
		r.putPenalty(c, a, record.BlockSubkey, p, p.Until+t.Forget)
		r.emitAbout(c, a, Event{Type: EventBlock, Value: p.Count, Detail: "for " + algo.FormatDuration(p.Until-r.tx.Now)})
	}
}

func (r *Round) startGap(c *Call, a *account, t *policy.Terms) {
	if t.Gaps != nil {
		p := r.penalty(a.CounterKey, record.GapSubkey).Next(t.Gaps, r.tx.Now)
		r.putPenalty(c, a, record.GapSubkey, p, max(p.Until, r.tx.Now+t.Forget))
	}
}

func (r *Round) putPenalty(c *Call, a *account, subkey []byte, p policy.Penalty, expiry int64) {
	if c.Status == OK {
		c.failOn(r.tx.StoreBeside(r.classFor(c, a.optional), a.CounterKey, subkey, record.Penalty(p).Append(r.tx.Scratch[:0]), expiry))
	}
}

func (r *Round) outcomes(k txn.Key) []policy.Outcomes {
	history, _ := state.Load(&r.tx, k, record.RatioSubkey, record.DecodeOutcomes)
	return history
}

func (r *Round) recordOutcome(c *Call, k txn.Key, ratio policy.Ratio, failed bool) {
	history := ratio.Record(r.outcomes(k), failed, r.tx.Now)
	r.put(c, k, record.RatioSubkey, record.Outcomes(history).Append(r.tx.Scratch[:0]), history[len(history)-1].Expiry)
}
