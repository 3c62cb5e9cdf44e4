package limitcmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"limitd/internal/service"
	"limitd/internal/service/metrics"
	"limitd/limiter"
)

// topSample is an overview, and when it arrived.
type topSample struct {
	service.Overview
	at time.Time
}

// commandCalls counts those of one command at all nodes.
type commandCalls struct {
	name    string
	errors  uint64
	latency [metrics.LatencyBuckets]uint64
}

func (c commandCalls) calls() uint64 { return c.latency[len(c.latency)-1] }

// commandsBetween returns the commands that were called between two samples, most frequent first. It leaves
// out a node that has restarted, or is missing from one of them.
func commandsBetween(before, after topSample) []commandCalls {
	sums := map[string]commandCalls{}
	for _, n := range after.Nodes {
		i := slices.IndexFunc(before.Nodes, func(b service.NodeOverview) bool { return b.ID == n.ID && b.Started == n.Started })
		if i < 0 || n.Vitals == nil || before.Nodes[i].Vitals == nil {
			continue
		}
		for name, to := range n.Vitals.Commands {
			from := before.Nodes[i].Vitals.Commands[name]
			sum := sums[name]
			sum.name = name
			sum.errors += to.Errors - from.Errors
			for j := range min(len(sum.latency), len(to.Latency)) {
				sum.latency[j] += to.Latency[j]
			}
			for j := range min(len(sum.latency), len(from.Latency)) {
				sum.latency[j] -= from.Latency[j]
			}
			if sum.calls() > 0 {
				sums[name] = sum
			}
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b commandCalls) int {
		return cmp.Or(cmp.Compare(b.calls(), a.calls()), cmp.Compare(a.name, b.name))
	})
}

// writeTraffic writes the tables of commands, keys and scripts.
func writeTraffic(w io.Writer, before, o topSample, rows int) {
	seconds := o.at.Sub(before.at).Seconds()
	writeTable(w, "COMMAND\tCALLS/S\tERRORS/S\tP99", commandsBetween(before, o), rows, func(c commandCalls) string {
		p99 := time.Duration(metrics.Percentile(c.latency, 0.99)) * time.Microsecond
		return fmt.Sprintf("%s\t%.1f\t%.1f\t<=%v", c.name, float64(c.calls())/seconds, float64(c.errors)/seconds, p99)
	})
	writeTable(w, "CALLS\tDB\tKEY", o.Busiest, rows, func(k service.BusyKey) string {
		return fmt.Sprintf("%d\t%d\t%s", k.Calls, k.DB, k.Key)
	})
	writeTable(w, "SCRIPT\tRUNS\tERRORS\tTIME\tSOURCE", o.Scripts, rows, func(s limiter.Script) string {
		return fmt.Sprintf("%.10s\t%d\t%d\t%v\t%.60s", s.SHA, s.Calls, s.Errors, time.Duration(s.Nanos).Round(time.Microsecond), s.Excerpt)
	})
}

func writeTable[T any](w io.Writer, heading string, all []T, rows int, format func(T) string) {
	if len(all) > 0 {
		fmt.Fprint(w, "\n", formatRows(heading, all[:min(len(all), rows)], format))
	}
}
