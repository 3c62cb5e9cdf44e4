package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestResultsPage(t *testing.T) {
	kept := &result{name: "kept", unit: "calls/s", ratio: true, bound: 2, stretch: 2.5}
	kept.add(285102, 100000)
	kept.add(250000, 100000)
	missed := &result{row: "failover", name: "missed", unit: "ms", bound: 5}
	missed.add(7)
	missed.note("why")
	free := &result{name: "free", unit: "calls/s", free: true, digits: -1}
	free.add(1234.4)
	file := filepath.Join(t.TempDir(), "RESULTS.md")
	if err := (&env{}).writeResults(file, []*result{kept, missed, free}); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| kept | 267,551 calls/s | 100,000 calls/s | **2.68 ×** (2.50 to 2.85) | at least 2 (stretch 2.5) | pass, stretch too |",
		"| missed |  |  | **7.00 ms** (one run) | at most 5 | **missed** |\n\n## Further rows",
		"| free |  |  | **1234 calls/s** (one run) |",
		"missed:\n\n- why",
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

func TestRowsAreChosenByNameOrSet(t *testing.T) {
	all, err := choose("all")
	if err != nil || len(all) != len(rows) {
		t.Errorf("%d rows of %d, %v", len(all), len(rows), err)
	}
	optional := func(r row) bool { return strings.HasPrefix(r.name, "previous-") }
	some, err := choose("all", (&env{}).lacking()...)
	if err != nil || len(some) != len(slices.DeleteFunc(slices.Clone(rows), optional)) || slices.ContainsFunc(some, optional) {
		t.Errorf("with what every machine has: %d rows of %d, %v", len(some), len(rows), err)
	}
	if none := (&env{previous: "p"}).lacking(); none != nil {
		t.Errorf("with all that can be given, %q are lacking", none)
	}
	smoke, err := choose("smoke,policy-check")
	if err != nil || len(smoke) != 7 || smoke[6].name != "policy-check" {
		t.Errorf("%v, %v", smoke, err)
	}
	if _, err := choose("smok"); err == nil {
		t.Error("a row that does not exist is chosen")
	}
	if _, err := choose(strings.Join(mainRows, ",")); err != nil {
		t.Error(err)
	}
	seen := map[string]bool{}
	for _, r := range rows {
		if seen[r.name] || strings.ContainsAny(r.name, " ,") {
			t.Errorf("row %q is there twice, or cannot be named", r.name)
		}
		seen[r.name] = true
	}
}

func TestManyRoundsShowTheirMiddleHalf(t *testing.T) {
	r := &result{ratio: true}
	for i := range 25 {
		r.add(float64(25-i), 10)
		if want := "2.10 to 2.50"; i == 4 && r.spread() != want {
			t.Errorf("5 rounds: %q, want %q", r.spread(), want)
		}
	}
	if want := "middle half 0.70 to 1.90"; r.spread() != want {
		t.Errorf("25 rounds: %q, want %q", r.spread(), want)
	}
}
