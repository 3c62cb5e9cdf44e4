package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
)

// mainRows open the page: they are what a user asks first.
var mainRows = strings.Fields(`connections-1 connections-50 async-1 async-50 async-follower async-script
	admitted denied failover failover-silent`)

const targetColumns = "| row | limitd | against | figure (spread) | required | |\n|---|---|---|---|---|---|\n"

// writeResults writes what was measured as a page.
func (e *env) writeResults(file string, results []*result) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# Results\n\nWritten by `%s`; [README.md](README.md) describes the rows.\nAn unnamed baseline is the GCRA script on Redis without persistence. A ratio is the median of the rounds' ratios.\n\n%s\n", invocation(), e.where())
	var main, further, free string
	for _, row := range mainRows {
		if i := slices.IndexFunc(results, func(r *result) bool { return r.row == row }); i >= 0 {
			main += results[i].markdown() + "\n"
		}
	}
	for _, r := range results {
		switch {
		case slices.Contains(mainRows, r.row):
		case !r.free:
			further += r.markdown() + "\n"
		default:
			free += r.markdown() + "\n"
		}
	}
	table := func(title, columns, lines string) {
		if lines != "" {
			fmt.Fprintf(&b, "\n## %s\n\n%s%s", title, columns, lines)
		}
	}
	table("Main rows", targetColumns, main)
	table("Further rows with a target", targetColumns, further)
	table("Rows without a target", "| row | limitd | against | figure (spread) |\n|---|---|---|---|\n", free)
	fmt.Fprintf(&b, "\n## Details\n")
	for _, r := range results {
		if len(r.notes) > 0 {
			fmt.Fprintf(&b, "\n%s:\n\n", r.name)
			for _, n := range r.notes {
				fmt.Fprintf(&b, "- %s\n", n)
			}
		}
	}
	return os.WriteFile(file, []byte(b.String()), 0o644)
}

// invocation is how this run was called.
func invocation() string {
	return strings.Join(append([]string{"go run ./bench/run"}, os.Args[1:]...), " ")
}

// where names the machine and the commit.
func (e *env) where() string {
	commit, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		commit = []byte("unknown")
	}
	model := "unknown processor"
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(text)) {
			if name, ok := strings.CutPrefix(line, "model name"); ok {
				model = strings.TrimSpace(strings.TrimLeft(name, "\t :"))
				break
			}
		}
	}
	memory := ""
	if text, err := os.ReadFile("/proc/meminfo"); err == nil {
		first, _, _ := strings.Cut(string(text), "\n")
		memory = strings.Join(strings.Fields(first)[1:], " ")
	}
	redis := "no Redis server"
	version, _ := exec.Command("redis-server", "--version").Output()
	if words := strings.Fields(string(version)); len(words) >= 3 {
		redis = strings.Join(words[:3], " ")
	}
	return fmt.Sprintf("Commit %s, %d × %s, %s of memory, %s, %s. Load average at the start: %s.",
		strings.TrimSpace(string(commit)), runtime.NumCPU(), model, memory, runtime.Version(), redis, e.loadBefore)
}

// markdown is the result as a line of the table.
func (r *result) markdown() string {
	if r.missing != "" {
		line := fmt.Sprintf("| %s | | | NOT MEASURED: %s |", r.name, strings.NewReplacer("|", "\\|", "\n", " ").Replace(r.missing))
		if !r.free {
			line += fmt.Sprintf(" %s | **not measured** |", r.required())
		}
		return line
	}
	ours, against, unit := "", "", r.unit
	if r.ratio {
		var a, b []float64
		for _, s := range r.samples {
			a, b = append(a, s[0]), append(b, s[1])
		}
		ours, against, unit = fmt.Sprintf("%s %s", thousands(median(a)), r.unit), fmt.Sprintf("%s %s", thousands(median(b)), r.unit), "×"
		if r.other != "" {
			against += ", " + strings.TrimSuffix(r.other, ",")
		}
	}
	line := fmt.Sprintf("| %s | %s | %s | **%s** (%s) |", r.name, ours, against, strings.TrimSpace(fmt.Sprintf("%.*f %s", r.places(), r.value(), unit)), r.spread())
	if r.free {
		return line
	}
	verdict := "pass"
	switch {
	case !r.ok():
		verdict = "**missed**"
	case r.stretch != 0 && (r.value() >= r.stretch) == (r.relation() == "at least"):
		verdict = "pass, stretch too"
	}
	return fmt.Sprintf("%s %s | %s |", line, r.required(), verdict)
}

// manyRounds is the number of rounds from which the extremes say little, and are left out.
const manyRounds = 15

// spread is the range of the figures, or of their middle half if there are many.
func (r *result) spread() string {
	figures := slices.Sorted(slices.Values(r.figures()))
	n, label := len(figures), ""
	if n == 1 {
		return "one run"
	}
	if n >= manyRounds && !r.worst {
		figures, label = figures[n/4:n-n/4], "middle half "
	}
	return fmt.Sprintf("%s%.*f to %.*f", label, r.places(), figures[0], r.places(), figures[len(figures)-1])
}

// relation is that of the figure to its bound.
func (r *result) relation() string {
	if r.ratio && !r.less {
		return "at least"
	}
	return "at most"
}

func (r *result) required() string {
	want := fmt.Sprintf("%s %g", r.relation(), r.bound)
	if r.stretch != 0 {
		want += fmt.Sprintf(" (stretch %g)", r.stretch)
	}
	return want
}

// thousands writes a number for people: 285,102.
func thousands(v float64) string {
	s := fmt.Sprintf("%.0f", v)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
