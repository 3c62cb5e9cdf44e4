package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"limitd/internal/testutil/testenv"
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
}

// testID names a test or a subtest.
type testID struct{ pkg, name string }

func (id testID) String() string { return id.pkg + " " + id.name }

// parents returns the names of the tests that may contain this one. A subtest's own name can have slashes too.
func (id testID) parents() (all []testID) {
	for i, c := range id.name {
		if c == '/' {
			all = append(all, testID{id.pkg, id.name[:i]})
		}
	}
	return all
}

// only returns the arguments of go test that run this test alone, with the flags in args.
func (id testID) only(args []string) []string {
	flags := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return strings.HasPrefix(arg, "./") || arg == id.pkg })
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(id.name), "/", "$/^") + "$"
	return slices.Concat([]string{id.pkg}, flags, []string{"-count=1", "-run", pattern})
}

// results collects the events of one run.
type results struct {
	w              io.Writer
	args           []string                       // of go test
	running        map[string]map[string][]string // the output of unfinished tests, by package and name
	ended          map[testID]bool
	doubts         map[testID]string // a test's last inconclusive check
	late           map[testID]bool   // a timed check has failed
	failedBelow    map[testID]bool   // a subtest has failed
	passed, failed int
	large          int // the tests that [testenv.Large] has left out
	skipped        []string
	inconclusive   []testID // the tests with doubts that did not fail
	commands       []string // one that repeats each failed top-level test
}

func newResults(w io.Writer, args []string) *results {
	return &results{
		w: w, args: args, running: map[string]map[string][]string{},
		ended: map[testID]bool{}, doubts: map[testID]string{}, late: map[testID]bool{}, failedBelow: map[testID]bool{},
	}
}

// report prints each package's result and the output of failed tests, or of all tests with -v. It ends
// with the skipped tests, the commands that repeat the failures, and the totals.
func (r *results) report(events io.Reader) error {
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
	for _, line := range slices.Concat(r.skipped, r.commands) {
		fmt.Fprintln(r.w, line)
	}
	if r.large > 0 {
		fmt.Fprintf(r.w, "%d large tests are %s\n", r.large, testenv.LargeMark)
	}
	fmt.Fprintf(r.w, "%d tests passed, %d failed, %d skipped, %d inconclusive\n", r.passed, r.failed, len(r.skipped), len(r.inconclusive))
	if len(r.ended) == 0 {
		return errors.New("no test ran")
	}
	return nil
}

func (r *results) packageEvent(e event) {
	if e.Action == "fail" { // after a timeout or a crash, some tests have no result
		for _, test := range slices.Sorted(maps.Keys(r.running[e.Package])) {
			fmt.Fprint(r.w, strings.Join(r.running[e.Package][test], ""))
			fmt.Fprintf(r.w, "%s%v has not ended\n", testenv.FinalMark, testID{e.Package, test})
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
	tests, id := r.running[e.Package], testID{e.Package, e.Test}
	switch e.Action {
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			tests[e.Test] = append(tests[e.Test], e.Output)
		}
		if _, problem, found := strings.Cut(e.Output, testenv.InconclusiveMark); found {
			r.doubts[id] = strings.TrimSpace(problem)
		}
		if strings.Contains(e.Output, ": "+testenv.LateMark) {
			r.late[id] = true
		}
	case "pass", "fail", "skip":
		r.end(id, e.Action, tests[e.Test])
		delete(tests, e.Test)
	}
}

func (r *results) end(id testID, action string, output []string) {
	r.ended[id] = true
	late, wrong := r.late[id], action == "fail" && r.isFinal(id, output)
	for _, parent := range id.parents() {
		r.failedBelow[parent] = r.failedBelow[parent] || action == "fail"
		if late {
			r.late[parent] = true
		}
	}
	if late {
		action = "fail"
	}
	if action == "fail" || slices.Contains(r.args, "-v") {
		fmt.Fprint(r.w, strings.Join(resultFirst(output, action), ""))
	}
	if wrong { // at once, so that an interruption cannot hide it
		fmt.Fprintf(r.w, "%s%v\n", testenv.FinalMark, id)
	}
	_, doubted := r.doubts[id]
	switch {
	case action == "fail":
		r.failed++
		if !strings.Contains(id.name, "/") {
			r.commands = append(r.commands, "FAILED: "+r.command(id))
		}
	case doubted:
		r.inconclusive = append(r.inconclusive, id)
	case action == "skip" && strings.HasSuffix(skipReason(output), testenv.LargeMark):
		r.large++
	case action == "skip":
		r.skipped = append(r.skipped, fmt.Sprintf("SKIPPED: %v: %s", id, skipReason(output)))
	default:
		r.passed++
	}
}

// isFinal reports whether a failed test has found something wrong. A failed subtest fails its parent too,
// which is then judged only if it has logged something itself.
func (r *results) isFinal(id testID, output []string) bool {
	if r.failedBelow[id] {
		return slices.ContainsFunc(output, isMessage)
	}
	return !strings.Contains(strings.Join(output, ""), testenv.MissingMark)
}

func isMessage(line string) bool { return !strings.HasPrefix(strings.TrimSpace(line), "--- ") }

// resultFirst moves the line that names a test above its messages, where go test has it. For a test
// that was only late, it also corrects that line.
func resultFirst(output []string, action string) []string {
	i := slices.IndexFunc(output, func(line string) bool { return !isMessage(line) })
	if i < 0 {
		return output
	}
	result := output[i]
	if action == "fail" {
		result = strings.NewReplacer("--- PASS", "--- FAIL", "--- SKIP", "--- FAIL").Replace(result)
	}
	return slices.Concat([]string{result}, output[:i], output[i+1:])
}

// command returns the shell command that runs one test with the flags and the seed of this run.
func (r *results) command(id testID) string {
	words := []string{"go test"}
	for _, name := range []string{"RAPID_SEED", testenv.QuickEnv} {
		if value := os.Getenv(name); value != "" {
			words = slices.Insert(words, 0, name+"="+value)
		}
	}
	for _, arg := range id.only(r.args) {
		if strings.ContainsAny(arg, "^$|") {
			arg = "'" + arg + "'"
		}
		words = append(words, arg)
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
