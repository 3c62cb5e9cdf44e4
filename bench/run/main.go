// Command run measures limitd as it ships, three nodes on this machine with
// every node's writes synced, against the figures that it must keep. It runs in
// the root of the module; `make bench` measures all rows.
//
// It builds limitd, starts the nodes and what they are compared with in a
// directory of its own, and loads both in turns; the figures that count are
// ratios of one run, so that a slow machine is slow for both. It exits 1 if a
// figure is missed, 2 if it could not be measured. All that it started is
// stopped, by pid, and its directory removed.
//
// bench/README.md says what each row measures.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"limitd/proc/nodes"
	"limitd/proc/timeslice"
)

// row is one measurement by the name that -rows knows it by.
type row struct {
	name    string
	smoke   bool // one of those that are measured if none are named
	measure measurement
}

type measurement func(context.Context, *env) (*result, error)

// rows are in the order of measurement. bigRows come last, because their keys would slow the others.
var rows = slices.Concat(serverRows, sdkRows(), bigRows)

var serverRows = []row{
	{"admitted", true, admittedAtLeader.measure},
	{"denied", true, deniedAtLeader.measure},
	{"denied-follower", true, deniedAtFollower.measure},
	{"previous-admitted", false, againstPrevious(admittedAtLeader)},
	{"previous-denied", false, againstPrevious(deniedAtLeader)},
	{"previous-check", false, checkAgainstPrevious},
	{"previous-sync-1", false, sync1.previousRate(0.95)},
	{"previous-sync-50", false, sync50.previousRate(0.97)},
	{"previous-async-1", false, async1.previousRate(0.95)},
	{"previous-async-50", false, async50.previousRate(0.97)},
	{"previous-async-follower", false, asyncFollower.previousRate(0.95)},
	{"previous-script", false, asyncScript.previousRate(0.95)},
	{"previous-cpu-script", false, asyncScript.previousCPU(1.05)},
	{"previous-cpu-async", false, async50.previousCPU(1.05)},
	{"previous-cpu-sync", false, sync1.previousCPU(1.05)},
	{"previous-cpu-idle", false, idleCPU},
	{"policy-check", false, policyCheck},
	{"regional-latency", false, regionalLatency},
	{"connections-1-durable", false, sync1.againstTrio(1, 1.3)},
	{"connections-50-durable", false, sync50.againstTrio(1.7, 2)},
	{"connections-1", false, sync1.againstBaseline(0, 0)},
	{"connections-50", false, sync50.againstBaseline(0, 0)},
	{"async-1", false, async1.againstBaseline(1, 1.2)},
	{"async-50", false, async50.againstBaseline(1.4, 1.6)},
	{"async-follower", false, asyncFollower.againstBaseline(0.4, 0.6)},
	{"async-script", false, asyncScript.againstBaseline(1, 1.3)},
	{"async-script-pipelined", false, pipelinedScript.againstBaseline(1.2, 2)},
	{"proxy-script-async", false, asyncScript.proxied().againstBaseline(0, 0)},
	{"proxy-script-sync", false, syncScript.proxied().againstBaseline(0, 0)},
	{"proxy-script-durable", false, syncScript.proxied().againstTrio(0, 0)},
	{"proxy-script-twemproxy", false, asyncScript.proxied().againstTwemproxy(0.75, 1)},
	{"proxy-latency-async", false, asyncScript.proxied().at(2000).againstBaseline(0, 0)},
	{"proxy-latency-durable", false, syncScript.proxied().at(2000).againstTrio(0, 0)},
	{"proxy-previous-async-50", false, async50.proxied().previousRate(0.95)},
	{"proxy-previous-script", false, syncScript.proxied().previousRate(0.95)},
	{"proxy-previous-cpu", false, async500.proxied().previousLeaderCPU(1.05)},
	{"proxy-previous-sync-1", false, sync1.proxied().previousRate(0.95)},
	{"proxy-previous-sync-12", false, sync12.proxied().previousRate(0.95)},
	{"proxy-previous-async-1", false, async1.proxied().previousRate(0.95)},
	{"proxy-previous-async-12", false, async12.proxied().previousRate(0.95)},
	{"proxy-memory", false, proxyMemory},
	{"shards-scaling", false, shardScaling},
	{"shards-cpu-pipelined", false, shardCPU("pipelined", shardPipelines)},
	{"shards-cpu-callers", false, shardCPU(callerCount(shardCallers.Conns), shardCallers)},
	{"shards-pause-moving", false, smallSplits.pause(movingKey, 1.5, 0.5)},
	{"shards-pause-staying", false, smallSplits.pause(stayingKey, 0.1, 0)},
	{"shards-million-moving", false, largeSplits.pause(movingKey, 0, 0)},
	{"shards-million-staying", false, largeSplits.pause(stayingKey, 0, 0)},
	{"envoy-sync", false, envoyRow{}.measure},
	{"envoy-async", false, envoyRow{Async: true}.measure},
	{"envoy-async-leader", false, envoyRow{Async: true, LeaderOnly: true}.measure},
	{"envoy-holds", false, envoyRow{Holds: true}.measure},
	{"failover", true, afterKills(failover)},
	{"failover-errors", false, afterKills(failoverErrors)},
	{"failover-silent", false, silentFailover},
	{"stability", false, stability},
	{"join", true, join},
	{"join-denials", true, joinDenials},
	{"neighbour-script", false, scriptFlood.measure},
	{"neighbour-keys", false, keysFlood.measure},
	{"neighbour-search", false, keySearch.measure},
	{"flooded-sync-leader", false, flooded{}.measure},
	{"flooded-async-follower", false, flooded{async: true, follower: true}.measure},
}

var bigRows = []row{
	{"memory-table", false, memoryTable},
	{"memory-process", false, memoryProcess},
	{"pauses-admitted", false, pausesOfAdmissions},
	{"restart-big", false, restartBig},
}

// env is what the rows run on.
type env struct {
	cluster             *nodes.Cluster
	baseline            *baseline
	rounds, kills, keys int
	scale               float64
	joins               []joined   // once they were measured
	killed              *failovers // likewise
	killErr             error
	brief               bool
	dir                 string
	origin              string // the commit and the machine
	began               time.Time
	processors          processors               // at the start
	bigKeys             int                      // live keys of the rows about many keys
	filled              bool                     // they are there
	tools               map[string]bool          // programs below bench that were built
	previous            string                   // another limitd to compare with
	compared            map[workload]*comparison // with it, so far
}

// scaled shortens a load, but not below what redis-benchmark can time.
func (e *env) scaled(requests int) int { return max(50_000, int(float64(requests)*e.scale)) }

// runPatience bounds the whole run, whatever the flags ask for.
const runPatience = 90 * time.Minute

var (
	errMissed     = errors.New("target missed")
	errUnmeasured = errors.New("not measured")
)

func main() {
	// The kernel ends the children with the thread that started them: stay on it.
	runtime.LockOSThread()
	// How late the load is itself is in its figures. The children, started from this thread, keep what the system gives them.
	if err := timeslice.ShortenOthers(); err != nil {
		fmt.Fprintln(os.Stderr, "bench: cannot shorten time slices, so calls may be sent late:", err)
	}
	logging.Disable() // go-redis reports each dial to a node that is down, and here nodes are killed
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	ctx, cancel := context.WithTimeout(ctx, runPatience)
	err := run(ctx)
	cancel()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		if errors.Is(err, errMissed) {
			os.Exit(1)
		}
		os.Exit(2)
	}
}

func run(ctx context.Context) (err error) {
	if job := os.Getenv(isolatedEnv); job != "" {
		return runIsolated(ctx, job)
	}
	e := env{compared: map[workload]*comparison{}}
	names := flag.String("rows", "smoke", "comma-separated `ROWS` to measure, or smoke, all, or a prefix such as sdk or previous-cpu: "+rowNames())
	program := flag.String("limitd", "", "measure this `PROGRAM` instead of building ./cmd/limitd")
	profiles := flag.String("profiles", "", "measure nothing, and write profiles of the nodes under each workload into this `DIRECTORY`")
	file := flag.String("results", "", "write the figures to this `FILE`")
	keep := flag.Bool("keep", false, "keep the directory with configuration, data and logs, and print its path")
	flag.Func("previous", "another limitd `PROGRAM`, for the rows previous-* and proxy-previous-*", func(name string) (err error) {
		e.previous, err = filepath.Abs(name)
		return err
	})
	flag.IntVar(&e.rounds, "rounds", 5, "rounds of each load")
	flag.IntVar(&e.kills, "kills", 15, "kills of the leader")
	flag.BoolVar(&e.brief, "brief", false, "run fewer rounds of the slow rows, and give up on a row after 5 minutes")
	flag.IntVar(&e.keys, "keys", 1_000_000, "live keys of the rows join and join-denials")
	flag.IntVar(&e.bigKeys, "big", 10_000_000, "live keys of the rows memory, pauses and restart-big")
	flag.Float64Var(&e.scale, "scale", 1, "length of the loads: 0.1 is a tenth of the requests")
	flag.Parse()
	if e.rounds < 1 || e.kills < 1 || e.keys < 1 {
		return errors.New("-rounds, -kills and -keys must be 1 or more")
	}
	chosen, err := choose(*names, e.lacking()...)
	if err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "limitd-bench-")
	if err != nil {
		return err
	}
	defer func() {
		if *keep {
			fmt.Println("kept:", dir)
		} else {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	e.dir = dir
	if *program == "" {
		*program = filepath.Join(dir, "limitd")
		if err := buildLimitd(ctx, *program); err != nil {
			return err
		}
	}
	defer func() { err = errors.Join(err, e.stop()) }()
	if e.baseline, err = startBaseline(ctx, dir); err != nil {
		return err
	}
	cluster := nodes.Config{Dir: dir, Program: *program}
	if *profiles != "" {
		cluster.Args = func(n *nodes.Node) []string { return []string{"--profiles", profileSocket(n)} }
	}
	if e.cluster, err = nodes.New(cluster); err != nil {
		return err
	}
	if _, err := e.cluster.Start(ctx); err != nil {
		return err
	}
	if *profiles != "" {
		return e.profile(ctx, *profiles)
	}
	return e.measure(ctx, chosen, *file)
}

// measure prints each row as soon as it is there, so that a failure loses no figure.
func (e *env) measure(ctx context.Context, chosen []row, file string) error {
	fmt.Printf("limitd: 3 nodes, default configuration; baseline: bench/gcra.lua on redis-server without persistence\n")
	e.origin = origin()
	e.began = time.Now()
	e.processors = readProcessors()
	fmt.Println(e.origin)
	var missed, unmeasured []string
	var results []*result
	for _, r := range chosen {
		before, began := readProcessors(), time.Now()
		res, err := e.measureRow(ctx, r)
		if err != nil && ctx.Err() == nil {
			// One row that cannot be measured keeps no other one from it.
			res = &result{name: r.name, missing: err.Error(), free: true} // its target is unknown
			err = e.replaceCluster(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		if part := readProcessors().stolen(before); part >= stolenMuch {
			res.note("CPU steal time: %.1f%%", 100*part)
		}
		res.row = r.name
		res.print(os.Stdout)
		fmt.Printf("  row %s took %.0f s\n", r.name, time.Since(began).Seconds())
		results = append(results, res)
		if file != "" { // after each row: a run that fails later has not been for nothing
			if err := e.writeResults(file, results); err != nil {
				return err
			}
		}
		switch {
		case res.missing != "":
			unmeasured = append(unmeasured, r.name)
		case !res.ok():
			missed = append(missed, r.name)
		}
	}
	return verdict(missed, unmeasured)
}

// verdict is what a run ends with: a row that was not measured has not passed.
func verdict(missed, unmeasured []string) (err error) {
	if missed != nil {
		err = fmt.Errorf("%w: %s", errMissed, strings.Join(missed, ", "))
	}
	if unmeasured != nil {
		err = errors.Join(err, fmt.Errorf("%w: %s", errUnmeasured, strings.Join(unmeasured, ", ")))
	}
	return err
}

// loadAverage is that of the last minute: what else keeps this machine busy.
func loadAverage() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	last, _, _ := strings.Cut(string(text), " ")
	return last
}

// stop ends whatever runs, even if the context of the run is over.
func (e *env) stop() (err error) {
	if e.cluster != nil {
		err = e.cluster.Stop()
	}
	if e.baseline != nil {
		err = errors.Join(err, e.baseline.proc.Stop())
	}
	return err
}

func rowNames() string {
	names := make([]string, len(rows))
	for i, r := range rows {
		names[i] = r.name
	}
	return strings.Join(names, ",")
}

// lacking is what the names of rows begin with that nobody gave the program for.
func (e *env) lacking() (prefixes []string) {
	if e.previous == "" {
		prefixes = append(prefixes, "previous-", "proxy-previous-")
	}
	return prefixes
}

// choose finds the rows with those names. A name that no row has selects the rows that begin with it
// and a hyphen. "all" leaves out those that begin like one of lacking.
func choose(names string, lacking ...string) ([]row, error) {
	lacks := func(r row) bool {
		return slices.ContainsFunc(lacking, func(prefix string) bool { return strings.HasPrefix(r.name, prefix) })
	}
	var chosen []row
	for name := range strings.SplitSeq(names, ",") {
		matches := func(r row) bool { return r.name == name }
		switch {
		case name == "smoke":
			matches = func(r row) bool { return r.smoke }
		case name == "all":
			matches = func(r row) bool { return !lacks(r) }
		case !slices.ContainsFunc(rows, matches):
			matches = func(r row) bool { return strings.HasPrefix(r.name, name+"-") }
		}
		if !slices.ContainsFunc(rows, matches) {
			return nil, fmt.Errorf("-rows: no row %q, there are %s", name, rowNames())
		}
		for _, r := range rows {
			if matches(r) {
				chosen = append(chosen, r)
			}
		}
	}
	return chosen, nil
}
