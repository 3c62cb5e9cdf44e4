package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	summaryBegin = "<!-- This list is written by e2e/clients. -->"
	summaryEnd   = "<!-- End of the list. -->"
	summaryWidth = 116
)

// summary lists the clients that passed, and what sets some of them apart, in Markdown.
func (m *matrix) summary() string {
	var passed, failed, resp3, resends, noUser, slow, pauses []string
	for _, r := range m.rows {
		name := r.client.name
		if len(r.failed) > 0 {
			failed = append(failed, name)
			continue
		}
		passed = append(passed, fmt.Sprintf("%s (%s)", name, r.version))
		if strings.HasSuffix(r.resp, "3") {
			resp3 = append(resp3, name)
		}
		if r.resends {
			resends = append(resends, name)
		}
		if r.client.noUser {
			noUser = append(noUser, name)
		}
		if seconds := median(r.seconds); seconds >= 0.05 {
			slow = append(slow, fmt.Sprintf("%s (%.1f s)", name, seconds))
		}
	}
	for _, p := range m.pauses {
		pauses = append(pauses, fmt.Sprintf("%s (%.2f s)", p.fault, p.took.Seconds()))
	}
	return listItem("Passed", passed) +
		listItem("Failed", failed) +
		listItem("Connected with RESP3", resp3) +
		listItem("Resend a call by default", resends) +
		listItem("Can send a password, but no user name", noUser) +
		listItem("Median time with errors after a leader kill, without the proxy", slow) +
		listItem("Longest call through the proxy, when a node is", pauses)
}

// faultPause is the longest call during any fault of one kind, or after its repair.
type faultPause struct {
	fault string
	took  time.Duration
}

func (m *matrix) notePause(fault string, took time.Duration) {
	i := slices.IndexFunc(m.pauses, func(p faultPause) bool { return p.fault == fault })
	if i < 0 {
		m.pauses = append(m.pauses, faultPause{fault, took})
		return
	}
	m.pauses[i].took = max(m.pauses[i].took, took)
}

// listItem is a wrapped item of a Markdown list, or nothing if there are no entries.
func listItem(label string, entries []string) string {
	if len(entries) == 0 {
		return ""
	}
	lines := []string{"- **" + label + ":**"}
	for _, entry := range entries {
		if len(lines[len(lines)-1])+len(entry) > summaryWidth {
			lines = append(lines, " ")
		}
		lines[len(lines)-1] += " " + entry + ","
	}
	return strings.TrimSuffix(strings.Join(lines, "\n"), ",") + ".\n"
}

// median is 0 if there are no values.
func median(values []float64) float64 {
	n := len(values)
	if n == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// surprises lists the errors that clients saw in the cells with faults, and how often.
func (m *matrix) surprises() string {
	var b strings.Builder
	for _, r := range m.rows {
		for _, text := range slices.Sorted(maps.Keys(r.surprise)) {
			fmt.Fprintf(&b, "%-16s %4d  %s\n", r.client.name, r.surprise[text], text)
		}
	}
	return b.String()
}

// writeSummary puts a summary into a file, between the two markers.
func writeSummary(file, summary string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, rest, ok := strings.Cut(string(text), summaryBegin)
	_, after, ended := strings.Cut(rest, summaryEnd)
	if !ok || !ended {
		return fmt.Errorf("%s has no lines %q and %q for the list to go between", file, summaryBegin, summaryEnd)
	}
	return os.WriteFile(file, []byte(before+summaryBegin+"\n\n"+summary+"\n"+summaryEnd+after), 0o644)
}
