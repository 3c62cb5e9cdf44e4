package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"
)

// topic is a section of the page. A row belongs to the first topic that has a prefix of its name.
type topic struct{ title, prefixes, intro string }

var topics = []topic{
	{"Against Redis", "connections- async-", "Redis runs the GCRA script without persistence. Durable Redis syncs each write and waits for a\nreplica. limitd serves `CL.THROTTLE`, or the same script."},
	{"Pipelined calls", "admitted denied policy-", "The nodes are synchronous."},
	{"Failures and large states", "failover stability join memory- proxy-memory pauses- restart-", ""},
	{"SDKs", "sdk-", "The nodes are asynchronous. Each library uses a Redis without persistence."},
	{"The proxy", "proxy-", "limitd is called through its proxy, and Redis directly or through twemproxy. The CPU time of all\nnodes, and that of the other side, includes the side's proxy."},
	{"Shards", "shards-", "CPU quotas on one machine stand in for separate machines. The nodes are synchronous."},
	{"Envoy", "envoy-", "Fifty callers send HTTP requests through Envoy."},
	{"Overload and distance", "neighbour- flooded- regional-", ""},
	{"Against the previous release", "previous-", ""},
}

// topicOf returns an index of topics, or -1.
func topicOf(row string) int {
	return slices.IndexFunc(topics, func(t topic) bool {
		return slices.ContainsFunc(words(t.prefixes), func(prefix string) bool { return strings.HasPrefix(row, prefix) })
	})
}

const pageHead = `# Results

%s
The run took %.0f min, with %.1f%% of CPU steal time:

    %s

[README.md](README.md) describes the rows. A ratio is the median of the rounds' ratios. The spread is the
range of the rounds, or of their middle half if there are %d or more. CPU times are per call, and
those of the other side add up all its servers.
`

// writeResults writes what was measured as a page.
func (e *env) writeResults(file string, results []*result) error {
	page := fmt.Sprintf(pageHead, e.origin, time.Since(e.began).Minutes(), 100*readProcessors().stolen(e.processors), invocation(), manyRounds)
	for i, t := range topics {
		own := slices.DeleteFunc(slices.Clone(results), func(r *result) bool { return topicOf(r.row) != i })
		if len(own) > 0 {
			page += t.section(own)
		}
	}
	return os.WriteFile(file, []byte(page), 0o644)
}

// section has a table of the rows' figures, one of their details, and their remarks.
func (t topic) section(results []*result) string {
	sides := slices.ContainsFunc(results, func(r *result) bool { return r.ratio })
	figures := tableHead("Row", "Measures", "Result", "Spread", "Target", "Met")
	if sides {
		figures = tableHead("Row", "Load", "limitd", "Other side", "Ratio", "Spread", "Target", "Met")
	}
	var details, remarks string
	for _, r := range results {
		figures += r.markdown(sides)
		if r.remark != "" {
			remarks += fmt.Sprintf("`%s`: %s\n", r.row, r.remark)
		}
		if len(r.details) == 0 {
			continue
		}
		columns := []string{"Row"}
		values := []string{"`" + r.row + "`"}
		for _, d := range r.details {
			columns = append(columns, d.Column)
			values = append(values, d.Value)
		}
		if details == "" {
			details = tableHead(columns...)
		}
		details += tableLine(values...)
	}
	var text string
	for _, block := range []string{"## " + t.title, t.intro, figures, details, remarks} {
		if block != "" {
			text += "\n" + strings.TrimSpace(block) + "\n"
		}
	}
	return text
}

func tableHead(columns ...string) string {
	return tableLine(columns...) + strings.Repeat("|---", len(columns)) + "|\n"
}

func tableLine(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// invocation is how this run was called.
func invocation() string {
	return strings.Join(append([]string{"go run ./bench/run"}, os.Args[1:]...), " ")
}

// origin names the machine and the commit.
func origin() string {
	commit, err := exec.Command("git", "describe", "--always", "--dirty").Output()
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
	return fmt.Sprintf("Commit %s, %d × %s, %s of memory, %s, %s.\nLoad average at the start: %s.",
		strings.TrimSpace(string(commit)), runtime.NumCPU(), model, memory, runtime.Version(), redis, loadAverage())
}

// markdown is the result as a line of a table, with or without columns for the two sides.
func (r *result) markdown(sides bool) string {
	cells := []string{"`" + r.row + "`", r.name}
	if sides {
		cells = append(cells, r.side(0, r.unit), r.side(1, "("+r.other+")"))
	}
	if r.missing != "" {
		reason := strings.NewReplacer("|", "\\|", "\n", " ").Replace(r.missing)
		return tableLine(append(cells, "NOT MEASURED: "+reason, "", r.required(), "**not measured**")...)
	}
	unit := r.unit
	if r.ratio {
		unit = "×"
	}
	figure := fmt.Sprintf("**%.*f %s**", r.places(), r.value(), unit)
	return tableLine(append(cells, figure, r.spread(), r.required(), r.met())...)
}

// side is the median of one side of a ratio.
func (r *result) side(i int, label string) string {
	if !r.ratio || r.missing != "" {
		return ""
	}
	var values []float64
	for _, s := range r.samples {
		values = append(values, s[i])
	}
	return thousands(median(values)) + " " + label
}

func (r *result) met() string {
	switch {
	case r.free:
		return ""
	case !r.ok():
		return "**no**"
	case r.stretch != 0 && (r.value() >= r.stretch) == (r.relation() == "≥"):
		return "stretch"
	}
	return "yes"
}

// manyRounds is the number of rounds from which the extremes say little, and are left out.
const manyRounds = 10

// spread is the range of the figures, or of their middle half if there are many.
func (r *result) spread() string {
	figures := slices.Sorted(slices.Values(r.figures()))
	n := len(figures)
	if n == 1 {
		return "one run"
	}
	if n >= manyRounds && !r.worst {
		figures = figures[n/4 : n-n/4]
	}
	return fmt.Sprintf("%.*f to %.*f", r.places(), figures[0], r.places(), figures[len(figures)-1])
}

// relation is that of the figure to its bound.
func (r *result) relation() string {
	if r.ratio && !r.less {
		return "≥"
	}
	return "≤"
}

func (r *result) required() string {
	if r.free {
		return ""
	}
	want := fmt.Sprintf("%s %g", r.relation(), r.bound)
	if r.stretch != 0 {
		want += fmt.Sprintf(" (stretch %g)", r.stretch)
	}
	return want
}

// thousands writes a number for people: 285,102.
func thousands(v float64) string {
	if v < 100 {
		return fmt.Sprintf("%.3g", v)
	}
	s := fmt.Sprintf("%.0f", v)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
