package ledger

import (
	"fmt"
	"slices"
	"time"
)

// The calendar gives a key's periods until its billing day changes. After that, the model reads each
// new period from the cluster, and checks that it has the properties that the manual promises.

// cause is what opens a period.
type cause int

const (
	byQuota cause = iota
	byTrial       // a rule of a budget that is not enforced
	byAdjustment
)

// opening is the circumstances of a new period.
type opening struct {
	period period
	day    cycle // that was sent
	at     time.Time
	cause  cause
	now    time.Time // later than at if an adjustment names an earlier day

	others   []*total // the key's other periods of that limit, kept or not
	previous *total   // the last of them that had ended
	replaced *total   // the tentative total whose place it takes
	unbilled *total   // a closed period of the quota that had the day of an adjustment, but no units in a total
	counter  *counter // open at that moment
}

func (a *account) opening(p period, day cycle, at time.Time, why cause) opening {
	o := opening{period: p, day: day, at: at, now: at, cause: why, replaced: a.totalAt(p, at)}
	for _, t := range slices.Concat(a.past, a.totals) {
		if t.period != p {
			continue
		}
		if t.has(at) {
			if why == byAdjustment && t != o.replaced && !t.purged && t.used == 0 {
				o.unbilled = t
			}
			continue
		}
		o.others = append(o.others, t)
		if t.end.After(at) {
			continue
		}
		if o.previous == nil || !t.end.Before(o.previous.end) {
			o.previous = t
		}
	}
	c := a.counters[p]
	if c != nil && c.has(at) {
		o.counter = c
	}
	return o
}

// violation returns a property that w lacks, or "".
func (o opening) violation(w window) string {
	switch {
	case !w.has(o.at):
		return "does not contain its charge"
	case o.overlaps(w):
		return "overlaps another period"
	case o.counter != nil && o.cause == byQuota && !w.end.Equal(o.counter.end):
		return "does not end with its counter"
	case o.counter != nil && w.equal(o.counter.window):
		return "" // it was checked when the counter opened
	case !slices.ContainsFunc(o.starts(), w.start.Equal):
		return "starts neither on the day that was sent nor at the end of a period"
	case !slices.ContainsFunc(o.ends(), w.end.Equal):
		return "does not end on a day that was sent"
	case o.tooLong(w):
		return "goes past a billing day on which it could have ended"
	case o.besideTentative():
		return ""
	case w.end.Sub(w.start) < o.period.shortest() && !o.followedAt(w.end) && w.end.After(o.now):
		return "is too short" // that would grant a quota early, which a closed period cannot
	case o.wasActive() && !w.start.Equal(o.previous.end):
		return "leaves a gap, although the caller was not idle for a whole period"
	case o.wasIdle() && !w.start.Equal(o.regular().start):
		return "does not start on the new day, although the caller was idle for a whole period"
	}
	return ""
}

func (o opening) regular() window { return o.day.around(o.period, o.at) }

func (o opening) overlaps(w window) bool {
	return slices.ContainsFunc(o.others, func(t *total) bool { return o.binds(t) && t.overlaps(w) })
}

// binds reports whether the new period must keep clear of another one.
func (o opening) binds(t *total) bool {
	if t.tentative && o.cause == byQuota && o.at.After(t.until) {
		return false // the quota never had that period, and its total is gone
	}
	return !t.purged
}

func (o opening) followedAt(end time.Time) bool {
	return slices.ContainsFunc(o.others, func(t *total) bool { return o.binds(t) && t.start.Equal(end) })
}

// recent returns the periods that ended less than two periods ago. No earlier one can matter.
func (o opening) recent() []*total {
	return slices.DeleteFunc(slices.Clone(o.others), func(t *total) bool {
		return t.end.After(o.at) || o.at.Sub(t.end) > 2*o.period.longest()
	})
}

func (o opening) starts() []time.Time {
	if o.replaced != nil {
		return []time.Time{o.replaced.start}
	}
	all := []time.Time{o.regular().start}
	for _, t := range o.recent() {
		all = append(all, t.end)
	}
	return all
}

// ends returns the next two billing days, and the days that calls have fixed for a counter or another period.
func (o opening) ends() []time.Time {
	next := o.regular().end
	all := []time.Time{next, o.day.around(o.period, next).end}
	if o.counter != nil {
		all = append(all, o.counter.end)
	}
	if o.unbilled != nil {
		all = append(all, o.unbilled.end)
	}
	for _, t := range o.others {
		if o.binds(t) && t.start.After(o.at) {
			all = append(all, t.start)
		}
	}
	return all
}

// tooLong reports whether w passes the next billing day, although that is not too soon after a period's end.
func (o opening) tooLong(w window) bool {
	next := o.regular().end
	if w.has(o.now) { // the present period, which takes in the idle days before it
		next = o.day.around(o.period, o.now).end
	}
	if o.counter != nil && w.end.Equal(o.counter.end) {
		return false
	}
	postpones := func(t *total) bool {
		if t.tentative && o.cause == byQuota {
			return false // trials and adjustments never move the quota
		}
		return next.Sub(t.end) < o.period.shortest()
	}
	if slices.ContainsFunc(o.recent(), postpones) {
		next = o.day.around(o.period, next).end
	}
	return w.end.After(next)
}

// besideTentative reports whether the total of a charge to the quota replaces or follows a tentative one.
// Trials and adjustments never move the quota, so the total covers whatever is left of the quota's period.
func (o opening) besideTentative() bool {
	if o.cause != byQuota {
		return false
	}
	return o.replaced != nil || slices.ContainsFunc(o.recent(), func(t *total) bool { return t.tentative })
}

// idleUntil reports whether a whole period has passed between the total's end and a moment, by a billing day.
func (t *total) idleUntil(at time.Time, day cycle) bool {
	return day.around(t.period, at).start.Sub(t.end) >= t.period.shortest()
}

func (o opening) idleBy(day cycle) bool { return o.previous.idleUntil(o.at, day) }

// wasActive and wasIdle are both false if the answer depends on which billing day counts, since the
// manual does not say.
func (o opening) wasActive() bool {
	t := o.previous
	if t == nil || t.purged || t.charges == 0 || o.cause == byAdjustment {
		return false
	}
	return !o.idleBy(t.first) && !o.idleBy(t.cycle) && !o.idleBy(o.day)
}

func (o opening) wasIdle() bool {
	t := o.previous
	if t == nil || t.overlaps(o.regular()) {
		return false
	}
	if t.purged || t.charges == 0 || o.cause == byAdjustment {
		return o.idleBy(t.first) && o.idleBy(t.cycle) && o.idleBy(o.day)
	}
	return o.idleBy(t.first) && o.idleBy(t.cycle)
}

// windows returns the periods that have all properties. If no billing day has changed, that is only the
// calendar's.
func (o opening) windows() (all []window) {
	starts := o.starts()
	if o.counter != nil {
		starts = append(starts, o.counter.start)
	}
	for _, start := range starts {
		for _, end := range o.ends() {
			w := window{start, end}
			if o.violation(w) == "" && !slices.ContainsFunc(all, w.equal) {
				all = append(all, w)
			}
		}
	}
	return all
}

// known returns the period that has a moment, if a total or a limit that is not billed has fixed it.
func (a *account) known(p period, at time.Time) *total {
	t := a.totalAt(p, at)
	if t == nil {
		return a.unlistedAt(p, at)
	}
	return t
}

// window returns the period that has a moment. Unless it is known or has been read, it is a possible one.
func (a *account) window(p period, c cycle, at time.Time) window {
	t := a.known(p, at)
	if t != nil {
		return t.window
	}
	if a.chosen[p].has(at) {
		return a.chosen[p]
	}
	return append(a.opening(p, c, at, byTrial).windows(), c.around(p, at))[0]
}

// learnPeriods checks the periods that a command has opened, and notes them for the books.
func (r *run) learnPeriods(rule rule, c caller, periods []period, at time.Time, why cause) {
	a := r.account(rule.terms, c)
	for _, p := range periods {
		t := a.known(p, at)
		if t != nil && !(t.tentative && why == byQuota) {
			continue
		}
		o := a.opening(p, rule.terms.cycleOf(c), at, why)
		o.now = r.now
		w := r.readPeriod(rule, c, o)
		if t == nil {
			a.chosen[p] = w
			continue
		}
		t.until = t.until.Add(max(0, w.end.Sub(t.end)))
		t.window = w
		t.first = rule.terms.cycleOf(c)
	}
}

func (r *run) readPeriod(rule rule, c caller, o opening) window {
	allowed := o.windows()
	if len(allowed) == 1 && allowed[0].equal(o.regular()) {
		return allowed[0] // the audit compares it
	}
	r.must(r.cluster.Settle())
	ofLimit := func(w row) bool { return w.period == o.period }
	totals := r.usage(rule, fmt.Sprint(c.key(), " PERIOD ", o.at.In(o.day.zone).Format(time.DateOnly)))
	i := slices.IndexFunc(totals, ofLimit)
	if i >= 0 {
		return r.checkPeriod(rule, o, totals[i])
	}
	counters := r.usage(rule, c.key())
	i = slices.IndexFunc(counters, ofLimit)
	if i < 0 || o.cause != byQuota {
		// An adjustment has failed, or no listing shows the limit. The audit reports a missing total.
		return append(allowed, o.regular())[0]
	}
	// Only its end matters to a counter, and without a total its listed start can be an estimate.
	got := counters[i]
	i = slices.IndexFunc(allowed, func(w window) bool { return w.end.Equal(got.end) })
	if i >= 0 && !slices.ContainsFunc(allowed, got.equal) {
		got.start = allowed[i].start
	}
	return r.checkPeriod(rule, o, got)
}

func (r *run) checkPeriod(rule rule, o opening, got row) window {
	r.cover("period checked by its properties")
	fault := o.violation(got.window)
	if fault != "" {
		r.fail(Periods, "rule %s: %s %s; the manual allows %s", rule.name, got, fault, o.windows())
	}
	return got.window
}
