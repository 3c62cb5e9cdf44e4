package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// summarize lists the attempts with this seed, and those with other seeds that did not pass.
// It returns an error unless each suite's last attempt with this seed has passed, and none was final.
func summarize(w io.Writer, results *store, suites []string, took time.Duration) error {
	fmt.Fprintln(w, "== summary")
	var open []string
	failures := 0
	for _, suite := range suites {
		all, err := results.attempts(suite)
		if err != nil {
			return err
		}
		for _, a := range all {
			if a.Result == failed {
				failures++
			}
			if a.Seed == results.seed || a.Result != passed {
				printAttempt(w, results, a)
			}
		}
		if slices.ContainsFunc(all, attempt.isFinal) || !hasPassed(withSeed(all, results.seed)) {
			open = append(open, suite)
		}
	}
	fmt.Fprintf(w, "%d of %d suites have passed with SEED=%s. This run took %.0f s.\n", len(suites)-len(open), len(suites), results.seed, took.Seconds())
	everySuite, err := results.attempts("*") // also those of other tiers
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(everySuite, attempt.isFinal); i >= 0 && results.kept() {
		return fmt.Errorf("the failure in %s is final for this commit; commit a fix", results.path(everySuite[i], ".log"))
	}
	if len(open) > 0 {
		return fmt.Errorf("not passed: %s", strings.Join(open, ", "))
	}
	if results.kept() {
		fmt.Fprintf(w, "Earlier failures on %s: %d. To test it again, set another SEED.\n", results.commit, failures)
	}
	return nil
}

func printAttempt(w io.Writer, results *store, a attempt) {
	fmt.Fprintf(w, "%-14s %-11s %5d s", a.Suite, a.Result, a.Seconds)
	if results.kept() {
		fmt.Fprint(w, "  ", results.path(a, ".log"))
	}
	if a.Seed != results.seed {
		fmt.Fprintf(w, " (with SEED=%s)", a.Seed)
	}
	fmt.Fprintln(w)
	for _, note := range a.Notes {
		fmt.Fprintln(w, "   ", note)
	}
}
