package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"limitd/jepsen/check"
	"limitd/jepsen/history"
)

// maxRuns is how often a run is made in all while it is too noisy to decide.
const maxRuns = 3

// decidedRun runs the verb run with a profile and further flags, under the rules of repeatWhileNoisy.
func decidedRun(dir, profile string, args ...string) (int, error) {
	return repeatWhileNoisy(os.Stdout, dir, profile, func() (int, error) {
		return child(dir, append([]string{"run", "-dir", dir, "-profile", profile}, args...)...)
	})
}

// repeatWhileNoisy calls run, which makes a run in dir, and returns its exit code. It repeats a run
// only if nothing but noise kept it from passing. dir then holds the last one.
func repeatWhileNoisy(out io.Writer, dir, profile string, run func() (int, error)) (int, error) {
	for n := 1; ; n++ {
		code, err := run()
		if err != nil || code != unknown {
			return code, err
		}
		var v check.Verdict
		if history.ReadJSON(dir, history.VerdictFile, &v) != nil {
			return code, nil // the run did not finish, and its log says why
		}
		why, noisy := v.Noise()
		if !noisy {
			return code, nil
		}
		if n == maxRuns {
			fmt.Fprintf(out, "INCONCLUSIVE: jepsen %s: %d runs were too noisy; the last: %s\n", profile, n, why)
			return code, nil
		}
		fmt.Fprintf(out, "RERUN: jepsen %s: %s\n", profile, why)
		log, _ := os.ReadFile(filepath.Join(dir, "run.log"))
		for line := range strings.Lines(string(log)) {
			fmt.Fprint(out, "    ", line)
		}
		if err := os.RemoveAll(dir); err != nil {
			return unknown, err
		}
	}
}

// showSkipped prints what the run in dir has left out, for the verbs that do not print its whole log.
func showSkipped(dir string) {
	log, _ := os.ReadFile(filepath.Join(dir, "run.log")) // a run without a log has failed
	for line := range strings.Lines(string(log)) {
		if strings.HasPrefix(line, "skipped: ") {
			fmt.Print(line)
		}
	}
}
