package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

func TestResultsPage(t *testing.T) {
	kept := &result{row: "async-50", name: "kept", unit: "calls/s", ratio: true, bound: 2, stretch: 2.5, other: "Redis"}
	theirs := sample{rate: 100000, p50: 300, p99: 400, totalCPU: 30}
	byRate.report(kept, series{{285102, 100, 200, 10, 15, 0}, {250000, 100, 200, 12, 17, 0}}, series{theirs, theirs})
	missed := &result{row: "failover", name: "missed", unit: "ms", bound: 5}
	missed.add(7)
	missed.note("a single round")
	missed.remark = "why"
	free := &result{row: "join", name: "free", unit: "calls/s", free: true, digits: -1}
	free.add(1234.4)
	file := filepath.Join(t.TempDir(), "RESULTS.md")
	outdated := &result{row: "join", missing: "outdated"}
	for _, run := range [][]*result{{kept, outdated}, {missed, free}} {
		testenv.Must(t, (&env{}).writeResults(file, run))
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "a single round") || strings.Contains(string(text), "outdated") {
		t.Errorf("the page has a note or an outdated row:\n%s", text)
	}
	for _, want := range []string{
		"| `async-50` | kept | 267,551 calls/s | 100,000 (Redis) | **2.68 ×** | 2.50 to 2.85 | ≥ 2 (stretch 2.5) | stretch |\n\n| Row | CPU, leader | CPU, all nodes | CPU, other side |",
		"| `async-50` | 11.0 µs | 16.0 µs | 30.0 µs | 0.10 / 0.20 ms | 0.30 / 0.40 ms |\n\n<details>",
		"| `failover` | missed | **7.00 ms** | one run | ≤ 5 | **no** |",
		"| `join` | free | **1234 calls/s** | one run |  |  |\n\n`failover`: why",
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
	optional := func(r row) bool { return strings.Contains(r.name, "previous-") }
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
	if got, err := choose("previous-proxy-cpu,denied"); err != nil || len(got) != 3 {
		t.Errorf("a prefix, and a name that is a prefix too: %v, %v", got, err)
	}
	seen := map[string]bool{}
	for _, r := range rows {
		if seen[r.name] || strings.ContainsAny(r.name, " ,") {
			t.Errorf("row %q is there twice, or cannot be named", r.name)
		}
		if topicOf(r.name) < 0 {
			t.Errorf("row %q is in no section of the page", r.name)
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
	if want := "0.70 to 1.90"; r.spread() != want {
		t.Errorf("25 rounds: %q, want %q", r.spread(), want)
	}
}
