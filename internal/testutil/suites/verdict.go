package main

import (
	"fmt"
	"os"
	"strings"
)

const waiversFile = ".ci/waivers"

// waivers has the reason why a suite may skip a test.
type waivers map[skip]string

type skip struct{ suite, test string }

// readWaivers reads lines of the form "SUITE...: TEST: REASON".
func readWaivers(path string) (waivers, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	all := waivers{}
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		fields := strings.SplitN(line, ": ", 3)
		if len(fields) < 3 {
			return nil, fmt.Errorf("%s:%d: got %q, want \"SUITE: TEST: REASON\"", path, i+1, line)
		}
		for suite := range strings.FieldsSeq(fields[0]) {
			all[skip{suite, strings.TrimSpace(fields[1])}] = fields[2]
		}
	}
	return all, nil
}

// judge returns a suite's result, and the lines of its output that belong in the summary.
func judge(suite, output string, exit error, waived waivers) (result string, notes []string) {
	result = passed
	for line := range strings.SplitSeq(output, "\n") {
		mark, rest, _ := strings.Cut(line, ": ")
		switch mark {
		case "RERUN":
			notes = append(notes, line)
		case "FAILED", "FINAL", "INCONCLUSIVE":
			result = failed
			notes = append(notes, line)
		case "SKIPPED", "skipped":
			test, _, _ := strings.Cut(rest, ": ")
			if reason, found := waived[skip{suite, test}]; found {
				notes = append(notes, "WAIVED: "+test+": "+reason)
			} else {
				result = failed
				notes = append(notes, "SKIPPED, and not in "+waiversFile+": "+rest)
			}
		}
	}
	if exit != nil && result == passed {
		return failed, append(notes, "FAILED: "+exit.Error())
	}
	return result, notes
}
