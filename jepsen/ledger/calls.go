package ledger

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// idTTL is the default of limits.id_ttl.
const idTTL = time.Minute

// call is an RL.CHECK, and what the cluster should remember under its ID.
type call struct {
	policy       string
	caller       caller
	cost         int64
	id, holdName string
	ttl, holdTTL time.Duration
	expires      time.Time // of the ID
	first        reply
	hold         *hold
	entries      []*entry
	refunded     bool
}

func (c *call) String() string {
	s := fmt.Sprintf("RL.CHECK %s %s COST %d", c.policy, c.caller, c.cost)
	if c.holdName != "" {
		s += fmt.Sprintf(" HOLD %s %s", c.holdName, c.holdTTL)
	}
	if c.id != "" {
		s += " ID " + c.id
	}
	return s
}

// matches returns the rules of a policy as they apply to a caller now.
func (r *run) matches(policy string, c caller) (all []match) {
	for _, rule := range r.doc.rulesOf(policy) {
		a := r.account(rule.terms, c)
		m := newMatch(rule, c, a, r.enforces(rule, c))
		// A budget counts a call once. Its enforced rule is the first.
		m.totalled = !slices.ContainsFunc(all, func(other match) bool { return other.account == a })
		all = append(all, m)
	}
	return all
}

func (r *run) enforces(rule rule, c caller) bool {
	return rule.mode == "enforce" || rule.mode == "rollout" && (r.account(rule.terms, c).override.zero() || r.inRollout(rule, c))
}

func rolloutKey(rule rule, c caller) string {
	return fmt.Sprint(rule.policy, " ", rule.name, " ", c.name)
}

// inRollout asks the cluster once, because the manual only says that the hash is stable.
func (r *run) inRollout(rule rule, c caller) bool {
	key := rolloutKey(rule, c)
	_, known := r.rolledOut[key]
	if !known {
		r.rolledOut[key] = r.explain(rule, c).field("mode").String() == "enforce"
	}
	return r.rolledOut[key]
}

func (r *run) explain(rule rule, c caller) reply {
	for _, p := range r.read("RL.EXPLAIN %s %s", rule.policy, c).list() {
		if p.field("rule").String() == rule.name {
			return p
		}
	}
	return reply{}
}

func (r *run) pickCost() int64 {
	if r.doc.huge && r.chance(10) {
		return terabytes - pick[int64](r.rng, 0, 500)
	}
	return 1 + r.rng.Int64N(pick[int64](r.rng, 20, 200, 400, 400, 900))
}

func (r *run) check() {
	c := &call{policy: pick(r.rng, r.doc.policies()...), caller: pick(r.rng, r.callers...), cost: r.pickCost()}
	withHold := r.needsHold(c.policy) || r.chance(8)
	for _, m := range r.matches(c.policy, c.caller) {
		withHold = withHold || m.terms.charge == "commit" && !r.chance(4)
		if len(m.limits) > 0 && r.chance(8) { // at the edge
			c.cost = max(1, m.room(m.limits[0])+r.rng.Int64N(2))
		}
	}
	if withHold {
		c.holdName, c.holdTTL = r.newName("h"), pick(r.rng, 30*time.Second, 2*time.Hour, 40*oneDay, 40*oneDay)
	}
	if r.chance(2) && !(r.full && r.chance(2)) {
		c.id, c.ttl = r.newName("id"), pick(r.rng, idTTL, 3*oneDay, 90*oneDay, 90*oneDay)
	}
	r.decide(c)
}

// plainCheck returns a step that checks without an ID, and without a hold unless a rule needs one.
func plainCheck(policy string, who caller, cost int64) func(*run) {
	return func(r *run) {
		c := &call{policy: policy, caller: who, cost: cost}
		if r.needsHold(policy) {
			c.holdName, c.holdTTL = r.newName("h"), time.Hour
		}
		r.decide(c)
	}
}

func (r *run) needsHold(policy string) bool {
	return slices.ContainsFunc(r.doc.rulesOf(policy), func(rule rule) bool { return rule.terms.charge == "failure" })
}

func (r *run) sendCheck(c *call) reply {
	if c.id == "" || c.ttl == idTTL {
		return r.do("%s", c)
	}
	return r.do("%s IDTTL %s", c, c.ttl)
}

// decide sends a check that the cluster does not remember, and enters it in the books.
func (r *run) decide(c *call) {
	if r.doc.onExpiry == "charge" {
		c.holdTTL = r.spaced(c.holdTTL)
	}
	matches := r.matches(c.policy, c.caller)
	admit := !slices.ContainsFunc(matches, func(m match) bool { return m.enforced && !m.allows(c.cost) })
	for _, m := range matches {
		if m.account.asked != c.caller {
			m.account.asked, m.account.certain = caller{}, false
		}
	}
	lost := r.watchMemory()
	p := r.sendCheck(c)
	if p.failed("OOM") || p.at(8).String() == "degraded" {
		r.refused(c, matches, admit, p)
		return
	}
	if p.err != nil || (p.at(0).int() == 1) != admit {
		r.fail(WhoPaid, "the reply is %s, want admitted = %t", p, admit)
		return
	}
	r.coverIf(!admit, "denied")
	c.first = p
	if admit && c.holdName != "" {
		c.hold = &hold{call: c, cost: c.cost, made: r.now, expires: r.now.Add(c.holdTTL), version: len(r.versions)}
		c.hold.chargedOnExpiry = r.doc.onExpiry == "charge"
		r.holds = append(r.holds, c.hold)
	}
	remaining := int64(-1)
	for _, m := range matches {
		if m.enforced && admit {
			remaining = leastRoom(m, c.cost, remaining)
		}
		if admit {
			m.account.asked = c.caller
		}
		r.enter(c, m, admit, lost)
	}
	if admit && p.at(2).int() != remaining {
		r.fail(WhoPaid, "the reply is %s, want %d remaining", p, remaining)
	}
	if c.id != "" && (admit || len(c.entries) > 0) {
		c.expires = r.now.Add(c.ttl)
		r.calls = append(r.calls, c)
	}
	lost.finish(c)
}

// leastRoom lowers least, which is -1 before the first limit, to what a rule has left after a charge.
func leastRoom(m match, cost, least int64) int64 {
	for _, l := range m.limits {
		left := max(0, m.room(l)-cost)
		if least < 0 || left < least {
			least = left
		}
	}
	return least
}

// enter charges or holds the cost of a check under one rule.
func (r *run) enter(c *call, m match, admitted bool, lost *losses) {
	charge, counted := m.terms.charge, c.cost
	if m.terms.maxCost > 0 {
		counted = min(counted, m.terms.maxCost)
	}
	// A rule that is not enforced keeps its counters as if it were.
	m.counted = m.counted && (m.allows(c.cost) || charge == "always" && !m.stopped)
	switch {
	case admitted && c.hold != nil && (charge == "commit" || charge == "failure"):
		c.hold.matches = append(c.hold.matches, m)
		if !slices.Contains(m.account.held, c.hold) {
			m.account.held = append(m.account.held, c.hold)
		}
	case admitted:
		r.charge(c, m, c.cost, counted, lost.rows(c, m, c.cost, !m.enforced))
	case charge == "always" && !m.stopped:
		r.cover("denied and charged")
		rows := lost.rows(c, m, counted, true)
		m.counted, m.credited = m.enforced, lost.spends(m)
		r.charge(c, m, counted, counted, rows)
	}
}

// charge enters a charge in the books, with the events that it should raise.
func (r *run) charge(c *call, m match, units, counted int64, rows []period) {
	a := m.account
	inForce := r.inForce(c, m)
	var balances, used []int64
	for _, l := range inForce.fixed() {
		balances, used = append(balances, inForce.balance(l)), append(used, a.used(l.period))
	}
	present := r.termsNamed(m.terms.name) // a hold may be older
	cyclic := m.terms.anchored || m.terms.dated
	noted := present.bill && cyclic && m.counted && counted > 0 && slices.Contains(m.counters(), yearly)
	if noted && r.full { // a charge that cannot refuse its call may have found no room for the counter
		r.must(r.cluster.Settle())
		noted = slices.ContainsFunc(r.usage(m.rule, m.caller.key()), func(w row) bool { return w.period == yearly && w.used > 0 })
	}
	periods := slices.Clone(rows)
	for _, p := range m.counters() {
		opens := m.counted && counted > 0 && a.counters[p] == nil
		if (opens && !r.keptItsPeriod(m, p)) || (noted && p == yearly) {
			periods = append(periods, p)
		}
	}
	slices.Sort(periods)
	why := byQuota
	if m.trial() {
		why = byTrial
	}
	r.learnPeriods(m.rule, m.caller, slices.Compact(periods), r.now, why)
	defer clear(a.chosen)
	if noted {
		r.cover("yearly cycle billed by month")
		a.notePeriod(yearly, m.terms.cycleOf(m.caller), m.capacity(yearly), r.now)
	}
	e := m.charge(r.now, units, counted, rows)
	c.entries = append(c.entries, e)
	if len(e.counters) > 0 {
		a.counted = e
	}
	a.last, a.certain = m.caller, a.asked == m.caller && (m.counted && m.totalled || a.certain)
	for _, t := range e.totals {
		t.extend(max(present.keep, m.terms.keep))
		r.coverIf(!t.equal(t.cycle.around(t.period, r.now)), "period of a changed billing day")
	}
	for i, l := range inForce.fixed() {
		if t := a.totalAt(l.period, r.now); t != nil { // a higher capacity lets a share be raised again
			maps.DeleteFunc(t.raised, func(_, capacity int64) bool { return l.units > capacity })
		}
		if inForce.enforced && m.counted && present.notify {
			r.expectEvents(inForce, l, balances[i], used[i])
		}
	}
	for _, l := range m.fixed() {
		r.coverIf(m.enforced && l.units == terabytes, "limit of 10^13")
		r.coverIf(m.enforced && l.units == terabytes && len(e.paid) > 0, "credits beyond a limit of 10^13")
		r.coverIf(m.enforced && l.units == 0 && e.allowance > 0, "zero limit exceeded")
	}
	r.cover("charge " + m.terms.charge)
	r.cover(fmt.Sprintf("mode %s, enforced %t", m.mode, m.enforced))
	r.cover(fmt.Sprint("rows ", rows))
	r.coverIf(m.terms.bill && len(m.fixed()) > 1, "two limits, one bill")
	r.coverIf(m.terms.bill && m.capacity(monthly) < 0, "bill without a limit of its period")
	r.coverIf(!m.enforced && !m.counted && !m.terms.budget, "counted beyond an unenforced limit")
	r.coverIf(len(m.terms.tier(m.caller)) == 0, "tier without limits")
	r.coverIf(m.terms.budget && m.policy == "web", "shared budget")
	r.coverIf(m.capacity(bucket) > 0, "beside a bucket")
	r.coverIf(m.replaced && len(m.limits) == 0, "unlimited override")
	r.coverIf(m.replaced && m.terms.dated && m.capacity(monthly) > 0, "override of a month with day=")
	r.coverIf(len(e.paid) > 0, "paid by credits")
	r.coverIf(len(e.paid) > 0 && m.replaced && m.capacity(m.terms.longest()) < 0, "paid by credits under a daily override")
}

// inForce returns the match that decides the events of a charge. For a commit, that is the present
// rule, with the attributes of the hold's call.
func (r *run) inForce(c *call, m match) match {
	if c.hold == nil || !c.hold.committed {
		return m
	}
	a := m.account
	i := slices.IndexFunc(r.doc.rules, func(now rule) bool { return now.policy == m.policy && now.name == m.name })
	if i < 0 {
		r.anyEvents = true
		return m
	}
	now := newMatch(r.doc.rules[i], m.caller, a, r.enforces(r.doc.rules[i], m.caller))
	if now.stopped && now.mode == "rollout" { // the block is enforced for every key, unlike the limits behind it
		enforced, known := r.rolledOut[rolloutKey(now.rule, m.caller)]
		now.enforced = enforced
		r.anyEvents = r.anyEvents || !known // RL.EXPLAIN cannot tell during the block
	}
	if now.stopped {
		now.limits = now.terms.tier(m.caller)
		now.credited = now.enforced && len(now.fixed()) == 1
	}
	r.coverIf(now.enforced && now.terms.notify && !slices.Equal(now.limits, m.limits), "commit under other limits")
	return now
}

// pickCall returns a remembered call, more often a recent one.
func (r *run) pickCall() *call {
	if len(r.calls) == 0 {
		return nil
	}
	return r.calls[len(r.calls)-1-r.rng.IntN(min(len(r.calls), pick(r.rng, 2, 6, 30)))]
}

// repeat sends a check again under its ID.
func (r *run) repeat() {
	c := r.pickCall()
	if c == nil {
		return
	}
	switch h, expired := c.hold, r.now.After(c.expires); {
	case r.needsHold(c.policy) && c.holdName == "": // an error under the present rules
	case c.refunded && !expired || expired && c.holdName == "":
		r.coverIf(!expired, "repeat after a refund")
		r.coverIf(expired, "repeat after the ID has expired")
		r.calls = slices.DeleteFunc(r.calls, func(other *call) bool { return other == c })
		r.holds = slices.DeleteFunc(r.holds, func(other *hold) bool { return other == h })
		r.decide(&call{policy: c.policy, caller: c.caller, cost: c.cost, id: c.id, ttl: c.ttl, holdName: c.holdName, holdTTL: c.holdTTL})
	case !expired && h != nil && h.lapsed:
		if len(c.entries) > 0 || r.now.After(h.due().Add(idTTL)) {
			r.repeatLapsed(c)
		}
	case !expired && h != nil && !h.settled && r.now.After(h.expires.Add(2*idTTL)):
		r.repeatLapsed(c)
	case !expired && (h == nil || h.committed || !h.settled && r.now.Before(h.expires)):
		r.cover("repeat")
		r.coverIf(slices.ContainsFunc(c.entries, func(e *entry) bool { return !e.enforced }), "repeat under an unenforced rule")
		p := r.sendCheck(c)
		if p.at(0) != c.first.at(0) || p.at(2) != c.first.at(2) {
			r.fail(Conservation, "the reply is %s, want the first one, %s", p, c.first)
		}
	}
}

// repeatLapsed repeats a check whose hold has expired. It is refused if an enforced rule has billed it,
// and decided afresh if none has.
func (r *run) repeatLapsed(c *call) {
	if r.full || c.hold.version != len(r.versions) {
		return
	}
	if slices.ContainsFunc(c.entries, func(e *entry) bool { return e.enforced }) {
		r.cover("repeat after the hold has expired")
		r.coverIf(c.hold.lapsed && len(c.hold.matches) > 0, "repeat after the charge on expiry")
		if p := r.sendCheck(c); p.err == nil && p.at(0).int() != 0 {
			r.fail(Conservation, "the reply is %s, although the ID has been billed", p)
		}
	}
	if len(c.entries) > 0 {
		return
	}
	r.calls = slices.DeleteFunc(r.calls, func(other *call) bool { return other == c })
	r.holds = slices.DeleteFunc(r.holds, func(other *hold) bool { return other == c.hold })
	r.decide(c)
}

func (r *run) refund() {
	c := r.pickCall()
	if c == nil {
		return
	}
	r.refunding = true
	p := r.do("%s REFUND", c)
	if r.now.After(c.expires) {
		r.cover("refund of an unknown ID")
		r.expectError(Refund, p, "the ID has expired")
		return
	}
	if c.refunded {
		r.cover("second refund")
		r.expectInt(Refund, p.field("refunded"), 0)
		return
	}
	r.expectInt(Refund, p.field("refunded"), 1)
	c.refunded = true
	if c.hold != nil {
		r.coverIf(c.hold.committed, "refund of a commit")
		r.coverIf(!c.hold.settled, "refund of a hold")
		c.hold.release()
	}
	for _, e := range c.entries {
		if e.terms.charge == "failure" { // a refund undoes no failure
			continue
		}
		e.refund()
		open := slices.ContainsFunc(e.totals, func(t *total) bool { return t.has(r.now) })
		r.coverIf(!open && len(e.paid) > 0, "refund of credits after the period's end")
		r.coverIf(!open, "refund after the period's end")
		r.coverIf(open && len(e.paid) > 0, "refund of credits")
		r.coverIf(open && slices.ContainsFunc(e.totals, func(t *total) bool { return !t.has(r.now) }), "refund to one period of two")
		r.coverIf(open && len(e.counters) > 0 && e.account.counters[monthly] != e.counters[monthly], "refund after a reset")
	}
}

func (r *run) pickPlan() string {
	return pick(r.rng, "default", "default", "pro", "pro", "prepaid", "free", "trial")
}

// changeCaller gives a caller another plan or billing day, at times together with a reset or a flush.
func (r *run) changeCaller() {
	c := &r.callers[r.rng.IntN(len(r.callers))]
	if r.chance(2) {
		c.plan = r.pickPlan()
		return
	}
	c.since = pickDate(r.rng)
	switch r.rng.IntN(8) {
	case 0:
		r.flush()
	case 1, 2:
		r.resetKey(pick(r.rng, r.doc.rules...), *c)
	default:
		return
	}
	r.coverIf(r.doc.rules[0].terms.anchored, "new anchor with a reset")
}
