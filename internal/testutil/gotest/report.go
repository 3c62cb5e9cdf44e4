package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"limitd/internal/testutil/testenv"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
}

// results collects the events of one run.
type results struct {
	w              io.Writer
	running        map[string]map[string][]string // the output of unfinished tests, by package and name
	passed, failed int
	skipped        []string
	inconclusive   []string
	args           []string // of go test
	reruns         []string // a command for each failed top-level test
}

// report prints each package's result and the output of failed tests, then the skipped tests,
// the inconclusive checks, the commands that repeat the failures, and the totals.
func report(w io.Writer, events io.Reader, args []string) error {
	r := &results{w: w, args: args, running: map[string]map[string][]string{}}
	for decoder := json.NewDecoder(events); ; {
		var e event
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("read its output: %w", err)
		}
		if e.Test == "" {
			r.packageEvent(e)
		} else {
			r.testEvent(e)
		}
	}
	for _, line := range slices.Concat(r.skipped, r.inconclusive, r.reruns) {
		fmt.Fprintln(w, line)
	}
	fmt.Fprintf(w, "%d tests passed, %d failed, %d skipped; %d checks were inconclusive\n", r.passed, r.failed, len(r.skipped), len(r.inconclusive))
	if r.passed+r.failed+len(r.skipped) == 0 {
		return errors.New("no test ran")
	}
	return nil
}

func (r *results) packageEvent(e event) {
	if e.Action == "fail" { // after a timeout or a crash, some tests have no result
		for _, test := range slices.Sorted(maps.Keys(r.running[e.Package])) {
			fmt.Fprint(r.w, strings.Join(r.running[e.Package][test], ""))
		}
	}
	if e.Output != "PASS\n" && !strings.HasSuffix(e.Output, "[no test files]\n") {
		fmt.Fprint(r.w, e.Output)
	}
}

func (r *results) testEvent(e event) {
	if r.running[e.Package] == nil {
		r.running[e.Package] = map[string][]string{}
	}
	tests, name := r.running[e.Package], e.Package+" "+e.Test
	switch e.Action {
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			tests[e.Test] = append(tests[e.Test], e.Output)
		}
		if _, problem, found := strings.Cut(e.Output, testenv.InconclusiveMark); found {
			r.inconclusive = append(r.inconclusive, testenv.InconclusiveMark+name+": "+strings.TrimSpace(problem))
		}
		return
	case "pass":
		r.passed++
	case "fail":
		r.failed++
		fmt.Fprint(r.w, strings.Join(resultFirst(tests[e.Test]), ""))
		if !strings.Contains(e.Test, "/") {
			r.reruns = append(r.reruns, "FAILED: "+r.rerun(e))
		}
	case "skip":
		r.skipped = append(r.skipped, "SKIPPED: "+name+": "+skipReason(tests[e.Test]))
	default:
		return
	}
	delete(tests, e.Test)
}

// resultFirst moves the line that names a failed test above its messages, where go test has it.
func resultFirst(output []string) []string {
	i := slices.IndexFunc(output, func(line string) bool { return strings.HasPrefix(line, "--- FAIL") })
	if i < 0 {
		return output
	}
	return slices.Concat(output[i:i+1], output[:i], output[i+1:])
}

// rerun returns the command that runs one test with the flags and the seed of this run.
func (r *results) rerun(e event) string {
	words := []string{"go test", e.Package, "-run '^" + e.Test + "$'"}
	if seed := os.Getenv("RAPID_SEED"); seed != "" {
		words = slices.Insert(words, 0, "RAPID_SEED="+seed)
	}
	for _, arg := range r.args {
		if !strings.HasPrefix(arg, "./") {
			words = append(words, arg)
		}
	}
	return strings.Join(words, " ")
}

// skipReason returns the last line that a test logged.
func skipReason(output []string) string {
	for _, line := range slices.Backward(output) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "--- SKIP") {
			return line
		}
	}
	return "no reason given"
}
