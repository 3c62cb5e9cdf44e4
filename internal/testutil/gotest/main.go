// Command gotest runs go test with its arguments, in which packages must begin with "./". It repeats
// each inconclusive test alone, and fails if that is still inconclusive in its third run. It lists
// the skipped, repeated and failed tests, which go test shows only among all other output.
//
// It marks each failure as final, unless the test has only missed a timed bound or lacks a prerequisite.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"limitd/internal/testutil/testenv"
)

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "go test:", err)
		os.Exit(1)
	}
}

func run(w io.Writer, args []string) error {
	r, err := goTest(w, args)
	return errors.Join(err, repeat(w, r, 2))
}

// repeat gives the inconclusive tests of a run their nth run.
func repeat(w io.Writer, last *results, n int) (failures error) {
	for _, test := range last.inconclusive {
		if n > testenv.MaxRuns {
			fmt.Fprintf(w, "%s%v: in all %d runs: %s\n", testenv.InconclusiveMark, test, testenv.MaxRuns, last.doubts[test])
			failures = errors.Join(failures, fmt.Errorf("%v stays inconclusive; run it on an idle machine", test))
			continue
		}
		fmt.Fprintf(w, "RERUN: %v: run %d of %d, after %s\n", test, n, testenv.MaxRuns, last.doubts[test])
		next, err := goTest(w, test.only(last.args))
		if err == nil && !next.ended[test] {
			err = fmt.Errorf("%v did not run again", test)
		}
		failures = errors.Join(failures, err, repeat(w, next, n+1))
	}
	return failures
}

// goTest runs go test once. It returns results even with an error.
func goTest(w io.Writer, args []string) (*results, error) {
	r := newResults(w, args)
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Env = append(os.Environ(), testenv.RerunsEnv+"=1")
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return r, err
	}
	if err := cmd.Start(); err != nil {
		return r, err
	}
	if err := r.report(events); err != nil {
		cmd.Process.Kill()
		return r, err
	}
	err = cmd.Wait()
	if err == nil && len(r.late) > 0 {
		err = errors.New("a timed check has failed")
	}
	return r, err
}
