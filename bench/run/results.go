package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
)

// topic is a section of the page. A row belongs to the first topic that has a prefix of its name.
type topic struct{ title, prefixes, intro string }

var topics = []topic{
	{"The proxy", "proxy-script- proxy-fleet proxy-latency-", "Both sides run the GCRA script. Redis has no persistence. Durable Redis syncs each write and waits for a\nreplica. A side's CPU time includes its proxies."},
	{"An idle proxy", "proxy-idle-", "These are the costs of one proxy with TLS that gets no calls."},
	{"The proxy in a failover", "proxy-pause-", ""},
	{"The proxy's capacity", "proxy-", ""},
	{"Against Redis", "connections- async-", "limitd is called without its proxy, and serves `CL.THROTTLE` or the script."},
	{"Against redis-cell", "cell-", "Both sides serve `CL.THROTTLE`. limitd is called at its leader, and Redis has no persistence."},
	{"Pipelined calls", "admitted denied policy-", "The nodes are synchronous."},
	{"Failures and large states", "failover stability join memory- pauses- restart-", ""},
	{"SDKs", "sdk-", "The nodes are asynchronous. Each library uses a Redis without persistence."},
	{"Shards", "shards-scaling shards-cpu-", "CPU quotas on one machine stand in for separate machines. The nodes are synchronous."},
	{"Splitting a shard", "shards-", ""},
	{"Envoy", "envoy-", "Fifty callers send HTTP requests through Envoy."},
	{"Overload and distance", "neighbour- flooded- regional-", ""},
	{"Against the previous release", "previous-", "The control is the spread of the previous release against itself, in the same rounds."},
}

// topicOf returns an index of topics, or -1.
func topicOf(row string) int {
	return slices.IndexFunc(topics, func(t topic) bool {
		return slices.ContainsFunc(words(t.prefixes), func(prefix string) bool { return strings.HasPrefix(row, prefix) })
	})
}

const pageHead = `# Results

[README.md](README.md) describes the rows. A ratio is the median of the rounds' ratios. The spread is the
range of the rounds, or of their middle half if there are %d or more. CPU times are per call, and
those of the other side add up all its servers. Each section ends with the run that it comes from.
`

// writeResults writes what was measured as a page. It keeps the file's sections of which no row was measured.
func (e *env) writeResults(file string, results []*result) error {
	old, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	run := fmt.Sprintf("\n<details><summary>The run</summary>\n\n%s, %.1f%% of CPU steal time:\n\n    %s\n\n</details>\n",
		e.origin, 100*readProcessors().stolen(e.processors), invocation())
	page := fmt.Sprintf(pageHead, manyRounds)
	for i, t := range topics {
		own := slices.DeleteFunc(slices.Clone(results), func(r *result) bool { return topicOf(r.row) != i })
		heading := "\n## " + t.title + "\n"
		_, rest, found := strings.Cut(string(old), heading)
		if len(own) > 0 {
			page += t.section(own) + run
		} else if found {
			body, _, _ := strings.Cut(rest, "\n## ")
			page += heading + body
		}
	}
	return os.WriteFile(file, []byte(page), 0o644)
}

// columns are the optional columns of a table. Controls take the place of targets.
type columns struct{ sides, controls, targets bool }

func (c columns) head() string {
	names := []string{"Row", "Measures", "Result", "Spread"}
	if c.sides {
		names = []string{"Row", "Load", "limitd", "Other side", "Ratio", "Spread"}
	}
	if c.controls {
		names = append(names, "Control", "Change")
	} else if c.targets {
		names = append(names, "Target", "Met")
	}
	return tableHead(names...)
}

// section has a table of the rows' figures, one of their details, and their remarks.
func (t topic) section(results []*result) string {
	var shown columns
	for _, r := range results {
		shown.sides = shown.sides || r.ratio
		shown.controls = shown.controls || r.control != nil
		shown.targets = shown.targets || !r.free
	}
	figures := shown.head()
	var details, remarks string
	for _, r := range results {
		figures += r.markdown(shown)
		if r.remark != "" {
			remarks += fmt.Sprintf("`%s`: %s\n", r.row, r.remark)
		}
		if len(r.details) == 0 {
			continue
		}
		names := []string{"Row"}
		values := []string{"`" + r.row + "`"}
		for _, d := range r.details {
			names = append(names, d.Column)
			values = append(values, d.Value)
		}
		if details == "" {
			details = tableHead(names...)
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
	return fmt.Sprintf("Commit %s, %d × %s, %s of memory, %s, %s, load average %s",
		strings.TrimSpace(string(commit)), runtime.NumCPU(), model, memory, runtime.Version(), redis, loadAverage())
}

// markdown is the result as a line of a table.
func (r *result) markdown(shown columns) string {
	cells := []string{"`" + r.row + "`", r.name}
	if shown.sides {
		cells = append(cells, r.side(0, r.unit), r.side(1, "("+r.other+")"))
	}
	unit := r.unit
	if r.ratio {
		unit = "×"
	}
	if r.missing != "" {
		cells = append(cells, "NOT MEASURED: "+strings.NewReplacer("|", "\\|", "\n", " ").Replace(r.missing), "")
	} else {
		cells = append(cells, fmt.Sprintf("**%.*f %s**", r.places(), r.value(), unit), r.spread())
	}
	if r.control != nil {
		cells = append(cells, r.control.spread(), r.change())
	} else if shown.targets {
		cells = append(cells, r.required(), r.met())
	}
	return tableLine(cells...)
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
	case r.missing != "":
		return "**not measured**"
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

// edges is the range of the figures, or of their middle half if there are many.
func (r *result) edges() (low, high float64) {
	figures := slices.Sorted(slices.Values(r.figures()))
	if n := len(figures); n >= manyRounds && !r.worst {
		figures = figures[n/4 : n-n/4]
	}
	return figures[0], figures[len(figures)-1]
}

func (r *result) spread() string {
	if len(r.samples) == 1 {
		return "one run"
	}
	low, high := r.edges()
	return fmt.Sprintf("%.*f to %.*f", r.places(), low, r.places(), high)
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
