// Package jepsen_test keeps README.md true.
package jepsen_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"limitd/jepsen/nemesis"
)

// A nemesis or a check without a row is one that nobody can read about; a
// row without its code tells of what is not done.
func TestTheReadmeHasARowForEachNemesisAndCheck(t *testing.T) {
	b, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	var nemeses []string
	for _, n := range nemesis.All {
		nemeses = append(nemeses, n.Name)
	}
	same(t, rows(text, "## Nemeses"), nemeses)
	const checkRow = `(?m)^\t\{"([a-z-]+)", "`
	same(t, rows(text, "## Checks"), slices.Concat(
		inCode(t, "check/run.go", checkRow), inCode(t, "check/async.go", checkRow), inCode(t, "invariant/invariant.go", checkRow),
		inCode(t, "check/proxy.go", checkRow)))
	same(t, rows(text, "## Regional checks"), inCode(t, "regional/check.go", checkRow))
	same(t, rows(text, "## Regional faults"), inCode(t, "regional/faults.go", `(?m)^\t\{"([a-z-]+)", func`))
	same(t, rows(text, "## Recovery checks"), inCode(t, "check/recovery.go", checkRow))
	same(t, rows(text, "## Recovery faults"), inCode(t, "nemesis/recovery.go", `(?m)^\t\{"([a-z-]+)", Recovery`))
}

var quoted = regexp.MustCompile("`([a-z-]+)`")

// rows are the names in the first column of a section's table.
func rows(text, section string) (names []string) {
	_, text, _ = strings.Cut(text, section+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for line := range strings.Lines(text) {
		if first, _, ok := strings.Cut(strings.TrimPrefix(line, "| "), " | "); ok && strings.HasPrefix(line, "| `") {
			for _, m := range quoted.FindAllStringSubmatch(first, -1) {
				names = append(names, m[1])
			}
		}
	}
	return names
}

func inCode(t *testing.T, file, pattern string) (names []string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(b), -1) {
		names = append(names, m[1])
	}
	return names
}

func same(t *testing.T, rows, code []string) {
	t.Helper()
	if len(rows) == 0 || len(code) == 0 {
		t.Fatalf("%d rows, %d names in the code", len(rows), len(code))
	}
	in := map[string]int{}
	for _, name := range rows {
		in[name] |= 1
	}
	for _, name := range code {
		in[name] |= 2
	}
	for name, where := range in {
		switch where {
		case 1:
			t.Errorf("README.md has a row for %s, which is not in the code", name)
		case 2:
			t.Errorf("README.md has no row for %s", name)
		}
	}
}
