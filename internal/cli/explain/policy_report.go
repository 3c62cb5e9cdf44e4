package explain

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"limitd/algo"
	"limitd/internal/cli/calltrace"
	"limitd/internal/policy"
	"limitd/limiter"
)

const (
	headroom  = 3       // a suggested limit over the p99
	maxDemand = 1 << 40 // units that one call counts for, so that sums do not overflow
)

type ruleTotals struct {
	keys   map[string]*keyTotals
	limits []*algo.Limit // that applied to some call; tiers have their own
}

type keyTotals struct {
	key                      string
	calls, denied, wouldDeny int64
	demand                   []*windowMax // by index in ruleTotals.limits; may be nil
}

// count adds a decision to the totals of the rules that applied to it.
func (r *PolicyReplay) count(at int64, k *limiter.PolicyCheck, outcome limiter.Outcome) error {
	if !k.Allowed {
		r.denied++
	} else if r.admitted++; k.Reason == policy.Exempt {
		r.exempt++
	} else {
		r.outcomes[outcome]++
	}
	if err := r.plan.Make(r.policy, policy.Request{Attrs: k.Items[0].Attrs, Cost: k.Items[0].Cost}); err != nil {
		return err
	}
	for _, s := range r.plan.Steps {
		rule := r.rules[s.Rule.Name]
		key := rule.keys[string(s.Key)]
		if key == nil {
			if r.keys++; r.keys > maxReplayKeys {
				return fmt.Errorf("the rules have more than %d keys in all; replay a part of the trace", maxReplayKeys)
			}
			key = &keyTotals{key: string(s.Key)}
			rule.keys[key.key] = key
		}
		if key.calls++; !k.Allowed && k.Rule == s.Rule.Name {
			key.denied++
		} else if slices.ContainsFunc(k.Hits, func(h limiter.Hit) bool { return h.Rule == s.Rule.Name }) {
			key.wouldDeny++
		}
		if s.Cost > 0 && (s.Rule.Charge != policy.ChargeFailure || outcome == limiter.Failure) {
			for i := range s.Limits {
				rule.demand(key, &s.Limits[i]).add(calltrace.Call{At: at}, min(s.Cost, maxDemand))
			}
		}
	}
	return nil
}

// demand returns what a key has asked of a limit, whether or not it was admitted.
func (t *ruleTotals) demand(key *keyTotals, l *algo.Limit) *windowMax {
	i := slices.Index(t.limits, l)
	if i < 0 {
		i, t.limits = len(t.limits), append(t.limits, l)
	}
	for len(key.demand) <= i {
		key.demand = append(key.demand, nil)
	}
	if key.demand[i] == nil {
		key.demand[i] = &windowMax{length: windowLength(*l)}
	}
	return key.demand[i]
}

type lineFunc func(name, format string, args ...any)

func share(n, of int64, what string) string {
	return fmt.Sprintf("%s (%.3g%%)", count(n, what), 100*float64(n)/float64(of))
}

func (r *PolicyReplay) report(w io.Writer, trace *calltrace.Reader) {
	line := func(name, format string, args ...any) {
		fmt.Fprintf(w, "%-14s %s\n", name, fmt.Sprintf(format, args...))
	}
	var columns []string
	for i, f := range r.fields {
		if column := r.column(trace, i); column == f.Name {
			columns = append(columns, column)
		} else if column != "" {
			columns = append(columns, fmt.Sprintf("%s from %.40q", f.Name, column))
		}
	}
	span := r.last.At - r.first.At
	line("policy", "%s", r.policy.Name)
	line("columns", "%s", cmp.Or(strings.Join(columns, ", "), "none"))
	line("calls", "%d in %s, from %s to %s", r.calls, spell(span), r.first.Text, r.last.Text)
	line("admitted", "%s, %d exempt", count(r.admitted, "call"), r.exempt)
	if r.usesOutcomes() {
		line("outcomes", "%d ok, %d failed", r.outcomes[limiter.Success], r.outcomes[limiter.Failure])
	}
	line("denied", "%s", share(r.denied, r.calls, "call"))
	if r.invalid > 0 {
		line("invalid", "%s; the first on %v", count(r.invalid, "call"), r.firstInvalid)
	}
	for _, rule := range r.policy.Rules {
		t, calls := r.rules[rule.Name], int64(0)
		for _, key := range t.keys {
			calls += key.calls
		}
		fmt.Fprintln(w)
		line("rule", "%s (%s): %s of %s", rule.Name, rule.Mode, count(calls, "call"), count(int64(len(t.keys)), "key"))
		t.reportKeys(line, "denied", calls, func(k *keyTotals) int64 { return k.denied })
		t.reportKeys(line, "would deny", calls, func(k *keyTotals) int64 { return k.wouldDeny })
		for i := range t.limits {
			t.suggest(line, i, span)
		}
		if rule.Adaptive != nil || rule.Shed != nil {
			line("not simulated", "signals")
		}
	}
}

// reportKeys lists the keys with the most denials of one kind.
func (t *ruleTotals) reportKeys(line lineFunc, title string, calls int64, denials func(*keyTotals) int64) {
	var hit []*keyTotals
	var sum int64
	for _, key := range t.keys {
		if n := denials(key); n > 0 {
			hit, sum = append(hit, key), sum+n
		}
	}
	if sum == 0 {
		return
	}
	slices.SortFunc(hit, func(a, b *keyTotals) int {
		return cmp.Or(cmp.Compare(denials(b), denials(a)), cmp.Compare(a.key, b.key))
	})
	line(title, "%s of %s", share(sum, calls, "call"), share(int64(len(hit)), int64(len(t.keys)), "key"))
	for _, key := range hit[:min(len(hit), reportedKeys)] {
		line("", "%s: %d of %s", policy.FormatKey([]byte(key.key)), denials(key), count(key.calls, "call"))
	}
}

// suggest derives a limit from the 99th percentile, by nearest rank, of the keys' peaks.
func (t *ruleTotals) suggest(line lineFunc, i int, span int64) {
	l := t.limits[i]
	if l.Algorithm == algo.Concurrent {
		line("not simulated", "%s, because calls take no time", l)
		return
	}
	var peaks []int64
	for _, key := range t.keys {
		if i < len(key.demand) && key.demand[i] != nil {
			peaks = append(peaks, key.demand[i].most)
		}
	}
	slices.Sort(peaks)
	p99, period, caveat := peaks[(99*len(peaks)-1)/100], windowLength(*l), ""
	if span < period {
		caveat = "; the trace is shorter than the period"
	} else if len(peaks) < 100 {
		caveat = "; below 100 keys, the p99 is the highest"
	}
	line("peak per key", "median %d, p99 %d, highest %d in %s", peaks[(len(peaks)-1)/2], p99, peaks[len(peaks)-1], spellPeriod(period))
	line("suggested", "%s (now %s%s)", l.Resized(headroom*p99), l, caveat)
}
