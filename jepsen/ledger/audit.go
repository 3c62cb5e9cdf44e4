package ledger

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// row is a row of RL.USAGE.
type row struct {
	window
	key                     string
	period                  period
	capacity, used, credits int64
}

func (w row) String() string {
	return fmt.Sprintf("%s %s %s (capacity %d, used %d, credits_used %d)", w.key, w.period, w.window, w.capacity, w.used, w.credits)
}

func (t *total) row(key string) row {
	return row{window: t.window, key: key, period: t.period, capacity: t.capacity, used: t.used, credits: t.credits}
}

func (w row) sameLimit(o row) bool { return w.key == o.key && w.period == o.period }

func (w row) samePeriod(o row) bool { return w.sameLimit(o) && w.equal(o.window) }

func (r *run) today(t terms) string { return r.now.In(t.cycle.zone).Format(time.DateOnly) }

// usage lists the rows of a rule from one node.
func (r *run) usage(rule rule, options string) (rows []row) {
	node := r.route.IntN(len(r.sessions))
	for cursor := "0"; ; {
		p := r.readFrom(node, fmt.Sprintf("RL.USAGE %s %s RULE %s CURSOR %s", rule.policy, options, rule.name, cursor))
		for _, item := range p.at(1).list() {
			// Other algorithms have no period, and a wrong date matches no total.
			start, _ := time.Parse(time.RFC3339, item.field("period_start").String())
			end, _ := time.Parse(time.RFC3339, item.field("period_end").String())
			rows = append(rows, row{
				window: window{start, end}, key: item.field("key").String(), period: periodOf(item.field("limit").String()),
				capacity: item.field("capacity").int(), used: item.field("used").int(), credits: item.field("credits_used").int(),
			})
		}
		cursor = p.at(0).String()
		if p.err != nil || cursor == "0" {
			return rows
		}
	}
}

// audit compares all that the cluster shows with the books.
func (r *run) audit() {
	for _, rule := range r.doc.rules {
		if rule.terms.budget && rule.name != "quota" {
			continue
		}
		r.auditTotals(rule)
		r.auditPrevious(rule)
		r.auditCounters(rule)
	}
	for _, c := range r.callers {
		for _, policy := range r.doc.policies() {
			r.auditRoom(policy, c)
		}
	}
	r.auditEvents()
	r.dropped = nil
}

// blame returns the check for a wrong figure: in a refund, it is the refund's.
func (r *run) blame(check string) string {
	switch {
	case r.refunding:
		return Refund
	case r.full && check == Conservation:
		return FullMemory
	}
	return check
}

// eachTotal calls f for the totals of a rule, in the order of their keys.
func (r *run) eachTotal(t terms, f func(key string, a *account, t *total)) {
	var keys []string
	for key := range r.accounts {
		if key.terms == t.name {
			keys = append(keys, key.key)
		}
	}
	slices.Sort(keys)
	for _, key := range keys {
		a := r.accounts[accountKey{t.name, key}]
		for _, total := range a.totals {
			f(key, a, total)
		}
	}
}

// auditTotals lists today, and a day of each total that is stored or has just been dropped.
func (r *run) auditTotals(rule rule) {
	zone := rule.terms.cycle.zone
	days := map[string]time.Time{r.today(rule.terms): r.now}
	visit := func(t *total) {
		if !slices.ContainsFunc(slices.Collect(maps.Values(days)), t.has) {
			last := t.end.Add(-time.Second)
			days[last.In(zone).Format(time.DateOnly)] = last
		}
	}
	r.eachTotal(rule.terms, func(_ string, _ *account, t *total) { visit(t) })
	for _, t := range r.dropped {
		visit(t)
	}
	var all []row
	listings := map[string][]row{}
	for _, day := range slices.Sorted(maps.Keys(days)) {
		listings[day] = r.usage(rule, "PERIOD "+day)
		all = append(all, listings[day]...)
	}
	for i, a := range all {
		for _, b := range all[:i] {
			if a.sameLimit(b) && a.overlaps(b.window) && !a.equal(b.window) {
				r.fail(Periods, "rule %s: %s overlaps %s", rule.name, a, b)
			}
		}
	}
	for _, day := range slices.Sorted(maps.Keys(days)) {
		r.compareDay(rule, day, days[day], listings[day])
	}
}

func (r *run) compareDay(rule rule, day string, at time.Time, got []row) {
	where := fmt.Sprintf("%s %s, period %s", rule.policy, rule.name, day)
	var want []row
	r.eachTotal(rule.terms, func(key string, _ *account, t *total) {
		if !t.has(at) {
			return
		}
		w := t.row(key)
		want = append(want, w)
		i := slices.IndexFunc(got, w.sameLimit)
		switch {
		case i < 0 && !t.has(r.now):
			r.fail(Retention, "%s: no row for %s, which is kept until %s", where, w, t.until.UTC())
		case i < 0 && slices.ContainsFunc(got, func(o row) bool { return o.key == key }):
			r.fail(OneRow, "%s: no row for %s", where, w)
		case i < 0:
			r.fail(r.blame(Conservation), "%s: no row for %s", where, w)
		case !got[i].equal(w.window):
			r.fail(Periods, "%s: got %s, want %s", where, got[i], w)
		case got[i].used != w.used:
			r.fail(r.blame(Conservation), "%s: got %s, want %s", where, got[i], w)
		case got[i].credits != w.credits:
			r.fail(r.blame(WhoPaid), "%s: got %s, want %s", where, got[i], w)
		case t.charges > 0 && got[i].capacity != w.capacity:
			r.fail(OneRow, "%s: got %s, want %s", where, got[i], w)
		}
	})
	for i, g := range got {
		switch {
		case slices.ContainsFunc(want, g.sameLimit) && !slices.ContainsFunc(got[:i], g.sameLimit):
		case slices.ContainsFunc(r.dropped, func(t *total) bool { return t.row(g.key).samePeriod(g) }):
			r.fail(Retention, "%s: %s should be gone", where, g)
		default:
			r.fail(OneRow, "%s: the row %s is one too many", where, g)
		}
	}
}

// auditPrevious checks that each total is the previous one from its end until the next period ends.
func (r *run) auditPrevious(rule rule) {
	got := r.usage(rule, "PERIOD previous")
	r.eachTotal(rule.terms, func(key string, a *account, t *total) {
		if t.has(r.now) {
			return
		}
		// Until the next period has a charge, its end may follow the total's billing day or a later one.
		must, may := true, false
		for _, c := range []cycle{t.cycle, rule.terms.cycleOf(a.last)} {
			next := a.window(t.period, c, t.end).has(r.now)
			must, may = must && next, may || next
		}
		// An adjustment can create a total that ends a little before the present one starts.
		present := a.totalAt(t.period, r.now)
		may = may || t.charges == 0 && present != nil && !t.idleUntil(present.start, t.cycle)
		may = may || a.repeatsAsPrevious(t, r.now)
		w := t.row(key)
		i := slices.IndexFunc(got, w.samePeriod)
		switch {
		case i < 0 && must:
			r.fail(Periods, "%s %s: the previous period lacks %s", rule.policy, rule.name, w)
		case i >= 0 && may && got[i].used == w.used:
			r.cover("previous " + string(t.period))
			got = slices.Delete(got, i, i+1)
		}
	})
	if len(got) > 0 {
		r.fail(Periods, "%s %s: the previous period should not have %s", rule.policy, rule.name, got[0])
	}
}

// repeatsAsPrevious reports whether a total has outlived the next one, which a lowered keep allows, and
// is the previous one by its own billing day. The manual warns that `previous` can repeat a period.
func (a *account) repeatsAsPrevious(t *total, now time.Time) bool {
	closedLater := func(o *total) bool { return o.period == t.period && o.end.After(t.end) && !o.has(now) }
	if !slices.ContainsFunc(a.past, closedLater) || slices.ContainsFunc(a.totals, closedLater) {
		return false
	}
	return !t.idleUntil(now, t.cycle)
}

// auditCounters checks that the listing of counters knows each caller's tier and period.
func (r *run) auditCounters(rule rule) {
	if rule.terms.budget && rule.mode != "enforce" {
		return
	}
	got := r.usage(rule, "")
	for _, c := range r.callers {
		a, enforced := r.account(rule.terms, c), r.enforces(rule, c)
		for _, l := range rule.terms.tier(a.last) {
			counter := a.counters[l.period]
			if counter == nil || counter.used+counter.credits == 0 || !a.certain || a.override != nil {
				continue
			}
			w := row{window: counter.window, key: c.key(), period: l.period, capacity: l.units, used: counter.used + counter.credits, credits: counter.credits}
			total, billed := a.totalAt(l.period, r.now), !rule.terms.bill || l.period == monthly
			if total != nil && !enforced && billed {
				w.used, w.credits = total.used, total.credits
			}
			// A row without a total need only have the credits that were all spent on its own limit.
			if !billed && (counter.mixed || len(newMatch(rule, a.last, a, enforced).fixed()) > 1) {
				w.used, w.credits = counter.used, 0
			}
			r.coverIf(!billed && !enforced && w.credits > 0, "credits listed without a total or enforcement")
			// A counter stores only its end, so nothing else may tell the start of a prolonged period.
			estimated := a.known(l.period, r.now) == nil && w.end.Sub(w.start) > l.period.longest()
			// The credits that were spent before a reset are still listed.
			agrees := func(g row) bool {
				if estimated && !g.start.Before(w.start) && g.start.Before(w.end) {
					g.start = w.start
				}
				if !billed && g.credits < w.credits {
					return false
				}
				return g.samePeriod(w) && g.capacity == w.capacity && g.used-g.credits == w.used-w.credits
			}
			if w.used > 0 && !slices.ContainsFunc(got, agrees) {
				r.fail(r.blame(WhoPaid), "%s %s: the counters lack %s: %s", rule.policy, rule.name, w, got)
			}
		}
	}
}

// auditRoom checks what is left of a caller's grants and limits.
func (r *run) auditRoom(policy string, c caller) {
	explained := r.read("RL.EXPLAIN %s %s", policy, c)
	for i, m := range r.matches(policy, c) {
		if !m.counted {
			continue
		}
		r.auditGrants(m)
		limits := explained.at(i).field("limits").list()
		for _, l := range m.fixed() {
			at := slices.IndexFunc(limits, func(p reply) bool { return periodOf(p.field("limit").String()) == l.period })
			if !m.stopped && (at < 0 || limits[at].field("remaining").int() != m.room(l)) {
				r.fail(r.blame(WhoPaid), "%s should have %d left of its %s: %s", c, m.room(l), l.period, explained.at(i))
			}
		}
	}
}

// creditsLeft returns what the cluster has left of each grant, by its ID.
func (r *run) creditsLeft(m match) map[string]int64 {
	left := map[string]int64{}
	for _, p := range r.read("RL.CREDIT LIST %s %s %s", m.policy, m.name, m.caller.key()).list() {
		left[p.field("id").String()] = p.field("remaining").int()
	}
	return left
}

// auditGrants checks that what was granted is spent, left, expired or revoked.
func (r *run) auditGrants(m match) {
	left := r.creditsLeft(m)
	for _, g := range m.account.grants {
		r.coverIf(g.expired > 0, "grant expired")
		if g.units != g.spent+left[g.id]+g.expired+g.revoked {
			r.fail(r.blame(WhoPaid), "grant %s of %s has %d units: %d spent, %d left, %d expired, %d revoked; all that is left: %v",
				g.id, m.caller.key(), g.units, g.spent, left[g.id], g.expired, g.revoked, left)
		}
	}
}

// event is an event that a charge should raise.
type event struct {
	kind, policy, rule, key string
	value                   int64
}

// expectEvents notes the events of a charge, given a limit's balance and counter before it.
func (r *run) expectEvents(m match, l limit, balance, used int64) {
	for _, mark := range marks {
		if balance > mark && m.balance(l) <= mark {
			r.expected = append(r.expected, event{"low", m.policy, m.name, m.caller.key(), mark})
		}
	}
	// The first charge of a period cannot have raised a share before.
	t := m.account.totalAt(l.period, r.now)
	for _, share := range shares {
		if t != nil && l.units > 0 && t.charges == 1 && !t.has(m.account.marked) && used == 0 && m.account.used(l.period)*100 >= share*l.units && slices.Contains(m.terms.rows(m.caller), l.period) {
			r.expected = append(r.expected, event{"threshold", m.policy, m.name, m.caller.key(), share})
		}
	}
}

// auditEvents checks that the expected events were raised, no other `low`, and no share twice in a period.
func (r *run) auditEvents() {
	p := r.read("RL.EVENTS AFTER %d COUNT 1000", r.lastEvent)
	r.lastEvent = p.field("next").int()
	for _, item := range p.field("events").list() {
		e := event{item.field("type").String(), item.field("policy").String(), item.field("rule").String(), item.field("key").String(), item.field("value").int()}
		i := slices.Index(r.expected, e)
		if i >= 0 {
			r.cover("event " + e.kind)
			r.expected = slices.Delete(r.expected, i, i+1)
		} else if e.kind == "low" && !r.anyEvents {
			r.fail(Events, "%v is unexpected", e)
		}
		a := r.accounts[accountKey{e.rule, e.key}]
		if e.kind != "threshold" || a == nil {
			continue
		}
		var share, capacity int64
		_, err := fmt.Sscanf(item.field("detail").String(), "%d%% of fixed:%d/", &share, &capacity)
		r.must(err)
		marked := periodOf(item.field("detail").String())
		r.noteMark(r.termsNamed(e.rule), a, marked, capacity)
		t := a.totalAt(marked, r.now)
		if t == nil {
			a.marked = r.now
			continue
		}
		if _, twice := t.raised[e.value]; twice {
			r.fail(Events, "%v was raised twice in %s", e, t.window)
		}
		if t.raised == nil {
			t.raised = map[int64]int64{}
		}
		t.raised[e.value] = capacity
		for share, earlier := range t.raised { // a return to the earlier capacity is a rise too
			t.raised[share] = min(earlier, capacity)
		}
	}
	if len(r.expected) > 0 && !r.anyEvents {
		r.fail(Events, "%v was not raised", r.expected[0])
	}
	r.expected = nil
}

// noteMark records the capacity of a period's first share, which a trial's later charges leave in the
// total. The share also fixes the period, even if its charge had no memory for a total.
func (r *run) noteMark(t terms, a *account, p period, capacity int64) {
	if a.unlistedAt(p, r.now) != nil {
		return
	}
	cyclic := p != daily && (t.anchored || t.dated)
	if !cyclic {
		a.notePeriod(p, t.cycle, capacity, r.now)
		return
	}
	e := a.counted
	if r.full && e != nil && e.counters[p] != nil {
		a.chosen[p] = e.counters[p].window
		a.notePeriod(p, e.terms.cycleOf(e.caller), capacity, r.now)
		clear(a.chosen)
	}
}
