package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// report has all runs, by fault and then by store.
type report struct {
	faults, stores []string
	runs           map[[2]string][]run
}

func (r *report) add(fault, store string, calls run) {
	if !slices.Contains(r.faults, fault) {
		r.faults = append(r.faults, fault)
	}
	if !slices.Contains(r.stores, store) {
		r.stores = append(r.stores, store)
	}
	if r.runs == nil {
		r.runs = map[[2]string][]run{}
	}
	key := [2]string{fault, store}
	r.runs[key] = append(r.runs[key], calls)
}

// typical returns the run that has the median pause.
func (r *report) typical(fault, store string) run {
	runs := slices.Clone(r.runs[[2]string{fault, store}])
	slices.SortFunc(runs, func(a, b run) int { return cmp.Compare(a.pause(), b.pause()) })
	return runs[len(runs)/2]
}

// tables returns a Markdown table for each fault.
func (r *report) tables() string {
	var b strings.Builder
	for _, fault := range r.faults {
		fmt.Fprintf(&b, "\n| %s | Longest pause, s | Failed calls | Forgotten counts | Double charges |\n|---|---|---|---|---|\n", fault)
		for _, store := range r.stores {
			runs := r.runs[[2]string{fault, store}]
			if len(runs) == 0 {
				continue // all have failed
			}
			fmt.Fprintf(&b, "| %s | %s |", store, spread("%.3f", runs, run.pause))
			for _, o := range []outcome{failed, forgotten, doubled} {
				fmt.Fprintf(&b, " %s |", spread("%d", runs, func(r run) int { return r.count(o) }))
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

// spread formats the median of a figure, and its range if the runs differ.
func spread[T cmp.Ordered](format string, runs []run, figure func(run) T) string {
	var all []T
	for _, r := range runs {
		all = append(all, figure(r))
	}
	slices.Sort(all)
	low, median, high := all[0], all[len(all)/2], all[len(all)-1]
	if low == high {
		return fmt.Sprintf(format, median)
	}
	return fmt.Sprintf(format+" ("+format+" to "+format+")", median, low, high)
}
