package ledger

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

func (r *run) termsNamed(name string) terms {
	return r.doc.rules[slices.IndexFunc(r.doc.rules, func(rule rule) bool { return rule.terms.name == name })].terms
}

// target picks a rule and a caller for an operator's command.
func (r *run) target() (rule, caller, *account) {
	rule, c := pick(r.rng, r.doc.rules...), pick(r.rng, r.callers...)
	if rule.terms.budget {
		rule = r.doc.rules[0] // it is enforced; the budget's other rules may count on their own
	}
	return rule, c, r.account(rule.terms, c)
}

// noRoom reports whether an operator's command was refused, as it may be while memory is full.
func (r *run) noRoom(p reply) bool { return r.full && p.failed("OOM") }

func (r *run) pickTTL(of ...time.Duration) (text string, expires time.Time) {
	if r.chance(3) {
		return "forever", never
	}
	ttl := pick(r.rng, of...)
	return ttl.String(), r.now.Add(ttl)
}

func (r *run) grant() { r.grantTo(r.target()) }

func (r *run) grantTo(rule rule, c caller, a *account) {
	if !rule.terms.tiered && len(rule.terms.periods) > 1 {
		return // credits need a single fixed limit
	}
	ttl, expires := r.pickTTL(time.Hour, 10*oneDay, 90*oneDay)
	g := &grant{id: r.newName("g"), units: pick[int64](r.rng, 50, 300, 1000), expires: expires}
	p := r.do("RL.CREDIT ADD %s %s %s UNITS %d TTL %s ID %s", rule.policy, rule.name, c.key(), g.units, ttl, g.id)
	if !r.noRoom(p) {
		r.expectInt(WhoPaid, p.field("granted"), 1)
		a.grants = append(a.grants, g)
	}
}

// regrant repeats a grant whose ID must still be remembered.
func (r *run) regrant() {
	rule, c, a := r.target()
	known := slices.DeleteFunc(slices.Clone(a.grants), func(g *grant) bool {
		return g.left() == 0 && r.now.After(g.ended.Add(30*oneDay-time.Minute))
	})
	if len(known) > 0 {
		r.repeatGrant(rule, c, pick(r.rng, known...))
	}
}

func (r *run) repeatGrant(rule rule, c caller, g *grant) {
	r.cover("grant repeated")
	p := r.do("RL.CREDIT ADD %s %s %s UNITS %d ID %s", rule.policy, rule.name, c.key(), g.units, g.id)
	r.expectInt(WhoPaid, p.field("granted"), 0)
}

func (r *run) revoke() {
	rule, c, a := r.target()
	i := slices.IndexFunc(a.grants, func(g *grant) bool { return g.left() > 0 })
	if i < 0 {
		return
	}
	g := a.grants[i]
	g.revoked = g.end(r.now)
	r.expectInt(WhoPaid, r.do("RL.CREDIT REVOKE %s %s %s ID %s", rule.policy, rule.name, c.key(), g.id), g.revoked)
	r.cover("grant revoked")
	r.repeatGrant(rule, c, g)
}

func (r *run) override() {
	rule, c, a := r.target()
	t := rule.terms
	command := fmt.Sprintf("RL.POLICY OVERRIDE %s %s %s", rule.policy, rule.name, c.key())
	if a.override != nil && !r.chance(3) {
		r.deleteOverride(command, a)
		return
	}
	ttl, expires := r.pickTTL(time.Minute, 2*oneDay, 20*oneDay)
	o, text := &override{expires: expires}, "unlimited"
	l := pick(r.rng, limit{2000, t.longest()}, limit{700, monthly}, limit{100, daily}, limit{300, daily}, limit{0, monthly}, limit{bucketSize, bucket})
	if l.period == monthly && l.units > 0 && (t.anchored || t.dated) {
		l.period = t.longest() // every tier has a total for it, which fixes its periods
	}
	inherited := l.period != daily && (t.anchored || t.dated || len(t.periods) == 1) // every tier has the period
	if !r.chance(6) && !(r.doc.huge && l.period == bucket) {
		o.limits, text = []limit{l}, t.text(l, !inherited)
	}
	p := r.do("%s LIMITS %s TTL %s", command, text, ttl)
	if !r.noRoom(p) {
		r.must(p.err)
		r.coverIf(o.zero(), "zero override")
		a.override = o
	}
	if l.period == daily && !r.chance(3) { // spend credits, and see what is left of the rule's own limit afterwards
		r.planned = append(r.planned, func(r *run) { r.grantTo(rule, c, a) }, plainCheck(rule.policy, c, l.units+40),
			func(r *run) { r.deleteOverride(command, a) })
	}
}

func (r *run) deleteOverride(command string, a *account) {
	if a.override != nil {
		r.expectInt(Replies, r.do("%s DELETE", command), 1)
		a.override = nil
	}
}

type adjustment struct {
	command string
	until   time.Time // its ID is remembered at least until then
}

func (r *run) adjust() {
	if len(r.adjustments) > 0 && r.chance(4) {
		old := pick(r.rng, r.adjustments...)
		if r.now.Before(old.until) {
			r.cover("adjustment repeated")
			r.expectInt(Conservation, r.do("%s", old.command).field("adjusted"), 0)
		}
		return
	}
	rule, c, a := r.target()
	t, units, at := rule.terms, pick[int64](r.rng, -2000, -100, -10, 10, 250), r.now
	if a.last != (caller{}) {
		c = a.last
	}
	command := fmt.Sprintf("RL.ADJUST %s %s %s UNITS %d ID %s", rule.policy, rule.name, c, units, r.newName("adj"))
	if r.chance(2) {
		day := t.cycle.around(daily, r.now.Add(-pick[time.Duration](r.rng, 0, 1, 10, 35, 70)*oneDay))
		at = day.start
		command += " PERIOD " + at.In(t.cycle.zone).Format(time.DateOnly)
	}
	stored := func(p period) bool { return a.totalAt(p, at) != nil }
	rows := t.rows(c)
	if !slices.ContainsFunc(rows, stored) && slices.ContainsFunc(t.periods, stored) {
		rows = slices.DeleteFunc(slices.Clone(t.periods), func(p period) bool { return !stored(p) })
	}
	p := r.do("%s", command)
	if p.failed("ERR the total of that day may have") {
		missing := slices.DeleteFunc(slices.Clone(rows), stored)
		if !slices.ContainsFunc(missing, func(p period) bool { return r.mayHaveGone(t, c, p, at) }) {
			r.fail(Retention, "the adjustment was refused, although no total of its period can have gone")
		}
		r.coverIf(slices.ContainsFunc(missing, func(p period) bool { return a.goneAt(p, at) }), "adjustment of a total that has gone")
		return
	}
	r.learnPeriods(rule, c, rows, at, byAdjustment)
	defer clear(a.chosen)
	rows = slices.DeleteFunc(rows, func(p period) bool {
		if stored(p) {
			return false
		}
		return a.goneAt(p, at) || r.expiredUntil(t).After(a.window(p, t.cycleOf(c), at).end)
	})
	if len(rows) == 0 {
		r.cover("adjustment of a period that is not kept")
		r.expectError(Retention, p, "the period is no longer kept")
		return
	}
	for _, period := range rows {
		total := a.totalAt(period, at)
		if units < 0 && (total == nil || total.used+units < 0) {
			r.cover("adjustment below 0")
			r.expectError(Conservation, p, "a total would fall below 0")
			return
		}
		if units < 0 && total.used+units < total.credits {
			r.cover("adjustment below the credits")
			r.expectError(WhoPaid, p, "credits would have paid for more than the total")
			return
		}
	}
	if r.noRoom(p) {
		return
	}
	r.expectInt(Conservation, p.field("adjusted"), 1)
	for _, period := range rows {
		created := !stored(period)
		r.coverIf(created, "adjustment creates a total")
		total := a.openTotal(period, t.cycleOf(c), at, t.keep)
		if created {
			total.cycle, total.capacity = t.cycleOf(c), newMatch(rule, c, a, true).capacity(period)
		}
		total.used += units
		r.coverIf(!total.has(r.now), "adjustment of a closed period")
	}
	r.adjustments = append(r.adjustments, adjustment{command, r.now.Add(t.keep + 30*oneDay - time.Minute)})
}

// mayHaveGone reports whether the manual lets the cluster refuse to create the total that has a moment.
func (r *run) mayHaveGone(t terms, c caller, p period, at time.Time) bool {
	purged := func(at time.Time) bool {
		return at.Before(r.purged[accountKey{terms: t.name}]) || at.Before(r.purged[accountKey{terms: t.name, key: c.key()}])
	}
	if purged(at) {
		return true
	}
	if hasBillingDay := t.anchored || t.dated; p == daily || !hasBillingDay {
		return false
	}
	o := r.account(t, c).opening(p, t.cycleOf(c), at, byAdjustment)
	o.now = r.now
	return slices.ContainsFunc(append(o.windows(), o.regular()), func(w window) bool {
		return purged(w.start) || (!w.has(r.now) && w.start.Before(r.expiredUntil(t)))
	})
}

// purge erases a caller, a rule, or the totals before a date. Some purges only ask.
func (r *run) purge() {
	rule, c, _ := r.target()
	command, before, confirm := "RL.PURGE "+rule.policy, never, !r.chance(4)
	oneRule, oneKey := r.chance(2), !r.chance(4)
	if oneRule {
		command += " " + rule.name
	}
	if oneKey {
		command += " " + c.key()
	}
	if r.chance(3) {
		before = r.now.Add(-pick[time.Duration](r.rng, 0, 20) * oneDay).Truncate(oneDay)
		command += " BEFORE " + before.Format(time.DateOnly)
	}
	if confirm {
		command += " CONFIRM yes"
	}
	got, want := r.sendPurge(command), 0
	for key, a := range r.accounts {
		if oneRule && key.terms != rule.terms.name || oneKey && key.key != c.key() {
			continue
		}
		ended := func(t *total) bool { return !t.end.After(before) }
		want += len(slices.DeleteFunc(slices.Clone(a.totals), func(t *total) bool { return !ended(t) }))
		if !confirm {
			continue
		}
		r.dropped = append(r.dropped, a.dropTotals(ended)...)
		if !oneKey {
			key.key = ""
		}
		for _, t := range a.past {
			if !ended(t) {
				continue
			}
			t.purged, t.unlisted = true, false
			if t.end.After(r.purged[key]) {
				r.purged[key] = t.end
			}
		}
		if before == never {
			clear(a.counters)
			a.past = nil
			a.override, a.asked, a.last, a.certain = nil, caller{}, caller{}, false
			for _, g := range a.grants {
				g.revoked += g.end(r.now)
			}
		}
	}
	if got != int64(want) {
		r.fail(Retention, "the purge counts %d totals, want %d", got, want)
	}
	r.coverIf(confirm && want > 0 && before == never, "purge")
	r.coverIf(confirm && want > 0 && before != never, "purge before a date")
}

// sendPurge follows a purge's cursor, and returns the number of totals.
func (r *run) sendPurge(command string) (totals int64) {
	for p := r.do("%s", command); ; p = r.do("%s CURSOR %s", command, p.field("cursor")) {
		r.must(p.err)
		totals += p.field("totals").int()
		if p.err != nil || p.field("cursor").String() == "0" {
			return totals
		}
	}
}

func (r *run) reset() {
	rule, c, _ := r.target()
	r.resetKey(rule, c)
}

func (r *run) resetKey(rule rule, c caller) {
	if rule.terms.budget {
		rule = r.doc.rules[0]
	}
	r.cover("reset")
	r.must(r.do("RL.POLICY RESET %s %s %s", rule.policy, rule.name, c.key()).err)
	clear(r.account(rule.terms, c).counters)
}

func (r *run) flush() {
	r.cover("flush")
	r.must(r.do("FLUSHALL").err)
	r.calls, r.holds = nil, nil
	r.noteRoom()
	for _, a := range r.accounts {
		clear(a.counters)
		a.held = nil
	}
}

func (r *run) edit() {
	i := r.rng.IntN(len(r.doc.rules))
	t := r.doc.rules[i].terms
	d := r.doc.withTerms(t)
	switch r.rng.IntN(10) {
	case 9:
		d.onExpiry = pick(r.rng, "free", "charge")
	case 8:
		t.bill = !t.bill
		r.coverIf(t.bill, "bill added")
		r.coverIf(!t.bill, "bill removed")
	case 0, 1:
		if !t.budget || d.rules[i].policy == "web" {
			d.rules[i].mode = pickMode(r.rng)
		}
	case 2:
		t.pickLimits(r.rng, d.huge)
	case 3:
		t.pickCharge(r.rng)
	case 4:
		t.pickCycle(r.rng)
		t.notify = !r.chance(3)
	case 5:
		if !t.budget {
			d.onError = pick(r.rng, "closed", "open")
		}
		t.pickCharge(r.rng)
	default:
		t.keep = pickKeep(r.rng)
	}
	r.apply(d.withTerms(t))
}

func (r *run) apply(d document) {
	text := d.toml()
	if len(r.versions) > 0 && text == r.doc.toml() {
		return
	}
	p := r.send(r.route.IntN(len(r.sessions)), "RL.POLICY", "SET", text)
	changed := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.Contains(r.doc.toml(), line) })
	r.log("RL.POLICY SET %s -> %s", changed, p)
	r.adopt(d, p)
}

// adopt makes a document the model's present one.
func (r *run) adopt(d document, p reply) {
	old := r.doc
	r.doc, r.versions = d, append(r.versions, d)
	r.must(p.err)
	for i, rule := range old.rules {
		if rule.terms.keep > 0 {
			r.lastKeep[rule.terms.name] = rule.terms.keep
		}
		r.expired[rule.terms.name] = r.expiredUntil(rule.terms)
		if d.rules[i].terms.keep > rule.terms.keep {
			r.cover("keep raised")
			r.extendUnlisted(d.rules[i].terms)
		}
		r.coverIf(d.rules[i].terms.keep < rule.terms.keep, "keep lowered")
		r.coverIf(d.rules[i].terms.cycle != rule.terms.cycle, "day= changed")
	}
	for key, a := range r.accounts {
		for _, t := range a.totals {
			t.extend(r.termsNamed(key.terms).keep)
		}
	}
}

// expiredUntil returns the moment up to which periods are no longer kept. It never moves back.
func (r *run) expiredUntil(t terms) time.Time {
	byKeep := r.now.Add(-cmp.Or(t.keep, r.lastKeep[t.name]))
	if byKeep.After(r.expired[t.name]) {
		return byKeep
	}
	return r.expired[t.name]
}

// extendUnlisted applies a keep that has risen to the unlisted periods, which may yet become totals.
func (r *run) extendUnlisted(raised terms) {
	for key, a := range r.accounts {
		for _, t := range a.past {
			if key.terms == raised.name && t.unlisted {
				t.extend(raised.keep)
			}
		}
	}
}

func (r *run) rollback() {
	version := len(r.versions) - r.rng.IntN(min(len(r.versions), 10))
	d := r.versions[version-1]
	if d.toml() != r.doc.toml() && !slices.ContainsFunc(d.rules, func(rule rule) bool { return rule.terms.keep == 0 }) {
		r.cover("rollback")
		r.adopt(d, r.do("RL.POLICY ROLLBACK %d", version))
	}
}

// removeKeep lets time pass without keep. It then sets the shortest one, so that the totals can be listed.
func (r *run) removeKeep() {
	r.cover("keep removed")
	for _, h := range r.unsettled() { // the audit after their charge needs keep
		r.must(r.do("RL.CANCEL %s", h.call.holdName).err)
		h.release()
	}
	t := pick(r.rng, r.doc.rules...).terms
	t.keep = 0
	r.apply(r.doc.withTerms(t))
	r.leap(pick[time.Duration](r.rng, 1, 35, 60) * oneDay)
	t.keep = 3 * oneDay
	r.apply(r.doc.withTerms(t))
}
