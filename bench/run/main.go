// Command run measures limitd as it ships, three nodes on this machine with
// every node's writes synced, against the figures that it must keep. It runs in
// the root of the module; `make bench` measures all rows.
//
// It builds limitd, starts the nodes and what they are compared with in a
// directory of its own, and loads both in turns; the figures that count are
// ratios of one run, so that a slow machine is slow for both. It exits 1 if a
// figure has regressed or missed its target, and 2 if it could not be measured.
// All that it started is stopped, by pid, and its directory removed.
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
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"limitd/internal/testutil/testcert"
	"limitd/proc"
	"limitd/proc/nodes"
	"limitd/proc/timeslice"
)

// env is what the rows run on.
type env struct {
	cluster             *nodes.Cluster
	baseline            *baseline
	rounds, kills, keys int
	scale               float64
	joins               []joined   // once they were measured
	killed              *failovers // likewise
	idle                *idleRun   // likewise
	killErr, idleErr    error
	brief               bool
	dir                 string
	origin              string              // the commit and the machine
	processors          processors          // at the start
	bigKeys             int                 // live keys of the rows about many keys
	filled              bool                // they are there
	tools               map[string]bool     // programs below bench that were built
	previous            string              // another limitd to compare with
	trials              map[scenario]*trial // with it, so far
	cell                string              // the library of redis-cell; empty: build it
	ca, cert            *testcert.Cert      // for the nodes that have TLS
	proxies             []*proc.Process     // of the present row
}

// scaled shortens a load, but not below what redis-benchmark can time.
func (e *env) scaled(requests int) int { return max(50_000, int(float64(requests)*e.scale)) }

// runPatience bounds the whole run, whatever the flags ask for.
const runPatience = 90 * time.Minute

var (
	errMissed     = errors.New("regression or missed target")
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
	e := env{trials: map[scenario]*trial{}}
	names := flag.String("rows", "smoke", "comma-separated `ROWS` to measure, or smoke, all, or a prefix such as sdk or previous-proxy: "+rowNames())
	program := flag.String("limitd", "", "measure this `PROGRAM` instead of building ./cmd/limitd")
	profiles := flag.String("profiles", "", "measure nothing, and write profiles of the nodes under each workload into this `DIRECTORY`")
	file := flag.String("results", "", "write the figures to this `FILE`, in place of the sections that have any of the rows")
	keep := flag.Bool("keep", false, "keep the directory with configuration, data and logs, and print its path")
	flag.Func("previous", "another limitd `PROGRAM`, for the rows previous-*", func(name string) (err error) {
		e.previous, err = filepath.Abs(name)
		return err
	})
	flag.Func("redis-cell", "compare with this `LIBRARY` of redis-cell instead of building one", func(name string) (err error) {
		e.cell, err = filepath.Abs(name)
		return err
	})
	flag.IntVar(&e.rounds, "rounds", 5, "rounds of each load; most comparisons divide each into five short ones")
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
	e.ca = testcert.NewCA(dir, "ca")
	e.cert = e.ca.Issue("node", time.Now().Add(2*runPatience), "127.0.0.1")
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
