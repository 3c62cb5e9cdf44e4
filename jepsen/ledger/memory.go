package ledger

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const maxMemory = 2 << 20

// planFullMemory has a caller go on calling while the memory fills.
func (r *run) planFullMemory() {
	call := plainCheck(pick(r.rng, r.doc.policies()...), pick(r.rng, r.callers...), 1+r.rng.Int64N(20))
	r.planned = append(r.planned, call, (*run).fillMemory, call)
}

func (r *run) fillMemory() {
	r.full = true
	r.log("fill the memory")
	r.fill(func() []string { return []string{"SET", r.newName("ballast"), strings.Repeat("x", 16<<10)} })
	r.fill(func() []string {
		return []string{"RL.CHECK", "crowd", "customer=" + r.newName(strings.Repeat("x", 100))}
	})
	// A caller whom no rule knows yet.
	r.callers = append(r.callers[:3], caller{r.newName("new"), r.pickPlan(), pickDate(r.rng)})
}

// fill repeats a command until it is refused.
func (r *run) fill(command func() []string) {
	for range maxMemory / 16 {
		p := r.send(r.cluster.Leader(), command()...)
		if p.err != nil {
			if !p.failed("OOM") {
				r.fail(FullMemory, "filling the memory: %s", p)
			}
			return
		}
	}
	r.fail(FullMemory, "the memory does not fill up")
}

func (r *run) freeMemory() {
	r.sendPurge("RL.PURGE crowd CONFIRM yes")
	for _, key := range r.read("KEYS ballast*").list() {
		r.must(r.send(r.cluster.Leader(), "DEL", key.String()).err)
	}
	r.noteRoom()
}

// noteRoom is called after records were deleted. A node may need a snapshot to reuse their memory, so if
// little has come free, the memory is filled again.
func (r *run) noteRoom() {
	r.full = false
	r.must(r.cluster.Settle())
	if r.info("table_bytes")/int64(len(r.sessions)) > maxMemory*2/3 {
		r.fillMemory()
	}
}

// needsMemory reports whether a charge may have to store something new.
func (r *run) needsMemory(m match, cost int64) bool {
	a := m.account
	prepaid := m.credited && m.fixed()[0].units == 0 && cost <= a.credits() // it needs no counter
	return m.capacity(bucket) > 0 || !a.certain ||
		slices.ContainsFunc(m.counters(), func(p period) bool {
			return a.counters[p] == nil || a.used(p) == 0 && !(prepaid && a.counters[p].credits > 0)
		}) ||
		slices.ContainsFunc(m.terms.rows(m.caller), func(p period) bool { return a.totalAt(p, r.now) == nil })
}

// refused judges a check that got -OOM or was answered under on_error. It charges nothing.
func (r *run) refused(c *call, matches []match, admit bool, p reply) {
	needed := c.id != "" || c.holdName != "" || slices.ContainsFunc(matches, func(m match) bool { return m.enforced && r.needsMemory(m, c.cost) })
	switch {
	case !r.full || !admit || !needed:
		r.fail(FullMemory, "the reply is %s, but memory is full = %t, the call fits = %t, it needs memory = %t", p, r.full, admit, needed)
	case p.failed("OOM") != (r.doc.onError == "closed"):
		r.fail(FullMemory, "the reply is %s under on_error = %s", p, r.doc.onError)
	}
	r.cover("no memory, on_error " + r.doc.onError)
}

// losses follows the charges of one command that full memory may keep from being recorded. The model cannot
// count bytes, so it reads which totals have grown, and checks that the manual allows the others not to.
type losses struct {
	r      *run
	before int64 // unrecorded_units
	units  int64 // by which that must grow
	unsure []match
}

// info returns the sum of a field of INFO over the nodes.
func (r *run) info(field string) (sum int64) {
	for node := range r.sessions {
		_, rest, _ := strings.Cut(r.send(node, "INFO", "limiter").String(), field+":")
		text, _, _ := strings.Cut(rest, "\r\n")
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			r.fail(FullMemory, "INFO has no %s: %v", field, err)
		}
		sum += n
	}
	return sum
}

// watchMemory is called before a command that charges. It takes up the room that earlier steps have freed.
func (r *run) watchMemory() *losses {
	if !r.full {
		return &losses{r: r}
	}
	r.fill(func() []string { return []string{"RL.CHECK", "crowd", "customer=" + r.newName("")} })
	return &losses{r: r, before: r.info("unrecorded_units")}
}

// rows returns the periods whose totals a charge has gone into. c is nil for a commit. An optional charge
// is one that cannot refuse its call.
func (l *losses) rows(c *call, m match, units int64, optional bool) []period {
	r, rows := l.r, m.terms.rows(m.caller)
	if !m.totalled {
		return nil
	}
	named := c != nil && (c.id != "" || c.holdName != "")
	r.coverIf(r.full && !named && !r.needsMemory(m, units), "stored total grows at full memory")
	if !r.full || !optional || !named && !r.needsMemory(m, units) {
		return rows
	}
	l.unsure = append(l.unsure, m)
	r.must(r.cluster.Settle())
	listed := r.usage(m.rule, fmt.Sprint(m.caller.key(), " PERIOD ", r.today(m.terms)))
	var grown []period
	for _, p := range rows {
		t := m.account.totalAt(p, r.now)
		if slices.ContainsFunc(listed, func(row row) bool { return row.period == p && (t == nil || row.used != t.used) }) {
			grown = append(grown, p)
		} else if t != nil && !named {
			r.fail(FullMemory, "the stored total of %s for %s has not grown", m.caller.key(), t.window)
		}
	}
	if len(grown) < len(rows) {
		r.cover("units unrecorded")
		l.units += units
	}
	return grown
}

// keptItsPeriod reports whether a tentative total is where it was, after a charge that may have found no memory.
func (r *run) keptItsPeriod(m match, p period) bool {
	t := m.account.totalAt(p, r.now)
	if !r.full || t == nil || !t.tentative {
		return false
	}
	r.must(r.cluster.Settle())
	listed := r.usage(m.rule, fmt.Sprint(m.caller.key(), " PERIOD ", r.today(m.terms)))
	return slices.ContainsFunc(listed, t.row(m.caller.key()).samePeriod)
}

// spends reports whether a denial under charge = "always" was charged to the allowance and the credits. At
// full memory it need not be.
func (l *losses) spends(m match) bool {
	unsure := slices.ContainsFunc(l.unsure, func(other match) bool { return other.account == m.account })
	if !m.credited || !unsure {
		return m.credited
	}
	l.r.must(l.r.cluster.Settle())
	if m.account.credits() == 0 {
		// Only the counter shows the charge. It matters all the same, because refunded credits pay for its excess.
		p := m.fixed()[0].period
		return slices.ContainsFunc(l.r.usage(m.rule, m.caller.key()), func(w row) bool {
			return w.period == p && w.used-w.credits > m.account.used(p)
		})
	}
	var left int64
	for _, units := range l.r.creditsLeft(m) {
		left += units
	}
	return left != m.account.credits()
}

// finish checks the count of lost units, and clears what the model cannot know: counters, the ID and the hold.
func (l *losses) finish(c *call) {
	r := l.r
	if !r.full {
		return
	}
	lost := r.info("unrecorded_units") - l.before
	if lost != l.units {
		r.fail(FullMemory, "unrecorded_units has grown by %d, want %d", lost, l.units)
	}
	for _, m := range l.unsure {
		r.resetKey(m.rule, m.caller)
		m.account.certain, r.anyEvents = false, true
	}
	if c == nil {
		return
	}
	unsureHold := c.hold != nil && slices.ContainsFunc(c.hold.matches, func(m match) bool { return !m.enforced })
	if unsureHold || len(l.unsure) > 0 {
		r.calls = slices.DeleteFunc(r.calls, func(other *call) bool { return other == c })
		if c.hold != nil {
			r.do("RL.CANCEL %s", c.holdName)
			c.hold.release()
		}
	}
}
