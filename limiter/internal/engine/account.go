package engine

import (
	"bytes"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
)

// account is one key of a rule. Its charges go through chargeLimit, which adds credits, the
// totals of calendar periods and threshold events to the counters.
type account struct {
	key      txn.Key
	metered  *policy.Rule // nil, unless the rule records totals
	credited *algo.Limit  // the limit that the key's credits add to; nil: none can
}

// openAccount completes an account for the limits in force. rule may be nil.
func (r *Round) openAccount(a *account, rule *policy.Rule, limits []algo.Limit, spends bool) {
	if r.share > 0 {
		return
	}
	if rule != nil && rule.Metered() {
		a.metered = rule
	}
	if spends && r.mayHave(creditSpace) {
		for len(limits) > 0 && onlyCounts(&limits[len(limits)-1]) {
			limits = limits[:len(limits)-1]
		}
		a.credited = policy.SoleFixed(limits)
	}
}

// mayHave reports whether a namespace that only administration adds to may have records.
func (r *Round) mayHave(ns uint8) bool { return r.barrier || r.e.f.Table().Len(ns) > 0 }

// anchor makes the step's months and years start on the caller's day.
func (r *Round) anchor(s *step) {
	if s.Day == 0 { // a lookup
		stored := r.profile(s.key)
		s.Month, s.Day = max(time.January, stored.Month), max(1, stored.Day)
	}
	from := len(r.overridden)
	for _, l := range s.limits {
		if (l.Monthly() || l.Yearly()) && !l.Cyclic() {
			r.next = l.AppendCycle(r.next[:0], s.Month, s.Day)
			if cycle, err := r.e.limits.Parse(r.next); err == nil {
				l = cycle
			}
		}
		r.overridden = append(r.overridden, l)
	}
	s.limits = r.overridden[from:]
}

// period returns the present window of a fixed limit.
func (r *Round) period(k txn.Key, l *algo.Limit) (p algo.Period) {
	r.view(k, l, func(s algo.State) { p = l.PeriodAt(s, r.now, r.offset) })
	return p
}

// peekLimit is peek for a limit of an account.
func (r *Round) peekLimit(a *account, l *algo.Limit, cost int64) algo.Verdict {
	if l != a.credited {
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

// chargeCredited charges the limit that credits add to. It returns the balance, or nil if the
// credits played no part, the units that they paid for, and what is left when holds are not counted.
func (r *Round) chargeCredited(c *Call, a *account, cost int64, force bool, v *algo.Verdict) (b *balance, paid, left int64) {
	if unspent, ok := r.untouchedCredits(a); ok && (unspent == 0 || cost > 0 && !force) {
		_, left = r.charge(c, a.key, a.credited, cost, 0, force, v)
		if v.Allowed || unspent == 0 {
			v.Limit, v.Remaining = v.Limit+unspent, v.Remaining+unspent
			return nil, 0, left + unspent
		}
	}
	b = r.balance(a, a.credited)
	paid, left = r.chargeBalance(c, b, cost, force, v)
	return b, paid, left
}

// chargeLimit is charge for a limit of an account. It returns what is left when holds are not counted.
func (r *Round) chargeLimit(c *Call, a *account, l *algo.Limit, cost int64, force bool, v *algo.Verdict) (left int64) {
	metered := a.metered != nil && l.Dated() && cost != 0
	var before algo.Period
	if metered {
		before = r.period(a.key, l)
	}
	var b *balance
	credits := int64(0)
	if l == a.credited {
		b, credits, left = r.chargeCredited(c, a, cost, force, v)
	} else {
		_, left = r.charge(c, a.key, l, cost, 0, force, v)
	}
	if metered && v.Allowed && c.Status == OK {
		used := r.period(a.key, l).Used
		if cost < 0 {
			cost = used - before.Used + credits
		}
		r.meter(c, a, l, before, total{units: cost, credits: credits}, used+b.spent())
	}
	return left
}

// total is what a key was admitted under one limit in one calendar period, less refunds. A reset
// does not change it.
type total struct {
	start, end     int64 // by the date
	units, credits int64 // the second is the part of the first that credits paid for
	notified       int64 // the highest share that has had its event
	limit          string
}

func readTotal(b []byte) total {
	in := frameReader{b: b}
	return total{in.varint(), in.varint(), in.varint(), in.varint(), in.varint(), string(in.key())}
}

func totalIdent(l *algo.Limit, end int64) []byte {
	return append(appendVarints([]byte{1}, end), l.Ident()...)
}

// meter adds to the total of a period, and announces the shares that used has passed.
func (r *Round) meter(c *Call, a *account, l *algo.Limit, p algo.Period, add total, used int64) {
	k, ident := r.tx.Key(meterSpace, a.key.Name), totalIdent(l, p.End)
	t := total{start: p.Start, end: p.End}
	if b, _, ok := r.tx.Get(k, ident); ok {
		t = readTotal(b)
	}
	t.units, t.credits = max(0, t.units+min(add.units, 1<<62-t.units)), max(0, t.credits+add.credits)
	for _, share := range a.metered.Notify {
		if share > t.notified && add.units > 0 && !r.optional && reaches(used, l.Burst, share) {
			t.notified = share
			r.emitAbout(c, a.key.Name, Event{Type: EventThreshold, Value: share, Detail: fmt.Sprintf("%d%% of %s, %d used", share, l, used)})
		}
	}
	r.next = appendString(appendVarints(r.next[:0], t.start, t.end, t.units, t.credits, t.notified), l.String())
	r.put(c, k, ident, r.next, p.End-r.offset+a.metered.Keep)
}

// reaches reports whether used is at least a percentage of a limit above 0.
func reaches(used, limit, percent int64) bool {
	usedHigh, usedLow := bits.Mul64(uint64(used), 100)
	high, low := bits.Mul64(uint64(limit), uint64(percent))
	return limit > 0 && (usedHigh > high || usedHigh == high && usedLow >= low)
}

// noteProfile stores the tier and the anchor of a step beside its counters, because a listing has
// no call to take them from. A failure leaves the call alone.
func (r *Round) noteProfile(c *Call, s *step) {
	if !s.Rule.Profiled() || s.Cost <= 0 || c.Status != OK || r.share > 0 || r.turn.Version < fsm.VersionOperations {
		return
	}
	var room [128]byte
	want := append(append(room[:0], byte(s.Month), byte(s.Day)), s.Tier...)
	stored, expiry, found := r.tx.Get(s.key, profileIdent)
	if plain := len(s.Tier) == 0 && s.Day == 0; plain {
		if found {
			r.remove(c, s.key, profileIdent)
		}
		return
	}
	same, until := bytes.Equal(stored, want), r.now+int64(time.Minute)
	r.tx.Range(s.key, func(ident []byte, v txn.Value) {
		if ident[0] != profileIdent[0] {
			until = max(until, v.Expiry)
		}
	})
	if !same || expiry < until {
		// Twice as long as is needed, so that few charges have to extend it.
		r.put(c, s.key, profileIdent, want, until+min(until-r.now, int64(24*time.Hour)))
		c.fail(OK, "")
	}
}

func (r *Round) profile(k txn.Key) policy.Profile {
	b, _, _ := r.tx.Get(k, profileIdent)
	if len(b) < 2 {
		return policy.Profile{}
	}
	return policy.Profile{Month: time.Month(b[0]), Day: int(b[1]), Tier: slices.Clone(b[2:])}
}
