package ledger

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// Exports names the check that consecutive exports, with rows replaced, sum to what was admitted less
// refunds plus adjustments.
const Exports = "Exports"

// billingSystem exports each rule's totals at random intervals.
type billingSystem struct {
	rng   *rand.Rand // its own, so that exports do not change the steps
	began time.Time
	rules map[string]*invoices // by the name of their terms
}

// invoices is what a billing system knows of one rule, and what it should know.
type invoices struct {
	next time.Time        // where the last export's range ended
	rows map[lineID]int64 // from the cluster
	owed map[owedID]int64 // from the books; it outlasts purges and keep, as an invoice does
}

// lineID is what the guide sums an export's rows by. Each sum replaces that of an earlier export.
type lineID struct {
	key        string
	start, end int64
}

// owedID also has the limit's period, because totals of two limits can have the same dates.
type owedID struct {
	lineID
	period period
}

func (w row) lineID() lineID { return lineID{w.key, w.start.Unix(), w.end.Unix()} }

func newBillingSystem(seed uint64, start time.Time) *billingSystem {
	return &billingSystem{rng: rand.New(rand.NewPCG(seed, 3)), began: start.Truncate(oneDay), rules: map[string]*invoices{}}
}

// export runs after each step, and seldom does anything.
func (b *billingSystem) export(r *run) {
	for _, rule := range r.doc.rules {
		if rule.terms.budget && rule.name != "quota" {
			continue
		}
		if b.rng.IntN(6) > 0 {
			continue
		}
		if b.rules[rule.terms.name] == nil {
			b.rules[rule.terms.name] = &invoices{next: b.began, rows: map[lineID]int64{}, owed: map[owedID]int64{}}
		}
		b.rules[rule.terms.name].export(r, rule)
		r.auditEnded(rule)
	}
}

// auditEnded checks that ENDED lists each kept total whose period has ended, once, and nothing else.
func (r *run) auditEnded(rule rule) {
	got := r.usage(rule, "ENDED yes")
	r.eachTotal(rule.terms, func(key string, _ *account, t *total) {
		if t.end.After(r.now) {
			return
		}
		want := t.row(key)
		i := slices.IndexFunc(got, want.samePeriod)
		if i < 0 || got[i].used != want.used || got[i].credits != want.credits {
			r.fail(Exports, "%s %s: the ended periods lack %s: %s", rule.policy, rule.name, want, got)
			return
		}
		got = slices.Delete(got, i, i+1)
		r.cover("export of all ended periods")
		r.coverIf(!t.end.Before(r.now.Truncate(oneDay)), "export of a period that ended today")
	})
	if len(got) > 0 {
		r.fail(Exports, "%s %s: the ended periods should not have %s", rule.policy, rule.name, got[0])
	}
}

func endedIn(from, before time.Time) string {
	return fmt.Sprintf("ENDEDFROM %s ENDEDBEFORE %s", from.UTC().Format(time.DateOnly), before.UTC().Format(time.DateOnly))
}

// export continues where the last one ended, or goes back to the oldest correction since.
func (in *invoices) export(r *run, rule rule) {
	today := r.now.Truncate(oneDay)
	kept := window{r.now.Add(-rule.terms.keep).Truncate(oneDay).Add(oneDay), today}
	from := in.next
	if from.Before(kept.start) {
		r.cover("export too late")
		r.expectError(Exports, r.do("RL.USAGE %s RULE %s %s", rule.policy, rule.name, endedIn(from, today)), "keep does not reach that far")
		from = kept.start
	}
	r.eachTotal(rule.terms, func(key string, _ *account, t *total) {
		if !kept.has(t.end) {
			return
		}
		id := owedID{t.row(key).lineID(), t.period}
		if t.end.Before(from) && in.owed[id] != t.used {
			r.cover("export repeated after a correction")
			from = t.end.Truncate(oneDay)
		}
		in.owed[id] = t.used
	})
	if !from.Before(today) {
		return
	}
	r.log("export %s %s %s", rule.policy, rule.name, endedIn(from, today))
	sums := map[lineID]int64{}
	for _, w := range r.usage(rule, endedIn(from, today)) {
		if !(window{from, today}).has(w.end) {
			r.fail(Exports, "%s %s: %s has %s", rule.policy, rule.name, endedIn(from, today), w)
		}
		r.cover("exported " + string(w.period))
		sums[w.lineID()] += w.used
	}
	maps.Copy(in.rows, sums)
	in.next = today
	in.compare(r, rule)
}

// compare checks each key's sum over all exports.
func (in *invoices) compare(r *run, rule rule) {
	billed, owed := map[string]int64{}, map[string]int64{}
	for id, units := range in.rows {
		billed[id.key] += units
	}
	for id, units := range in.owed {
		owed[id.key] += units
	}
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(owed)), slices.Sorted(maps.Keys(billed))) {
		if billed[key] != owed[key] {
			r.fail(Exports, "%s %s: the exports of %s sum to %d, want %d", rule.policy, rule.name, key, billed[key], owed[key])
		}
	}
}
