package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"limitd/jepsen/history"
	"limitd/jepsen/lab"
	"limitd/jepsen/report"
	"limitd/jepsen/run"
)

// soakVerb makes run after run, seed after seed, over all nemeses and both sizes of a
// cluster, until the time is over. It goes on after the last seed of the ledger, and
// keeps the directories of runs that are not valid.
func soakVerb(args []string) (int, error) {
	f := flag.NewFlagSet("soak", flag.ContinueOnError)
	dir := f.String("dir", "", "directory of the ledger and of the runs that failed")
	total := f.Duration("time", time.Hour, "for how long runs begin")
	each := f.Duration("each", time.Minute, "of one run")
	binary := f.String("binary", "", "limitd, built by jepsen; default: build it")
	older := run.Options{}
	f.StringVar(&older.From, "from", "", "commit that upgrade and downgrade take for the older one: see run -h")
	f.StringVar(&older.Previous, "previous", "", "limitd of that commit, built by jepsen; default: build it")
	onlyRegional := f.Bool("regional", false, "run only the regional workload")
	summary := f.Bool("summary", false, "print what the ledger says, and make no run")
	if err := flags(f, args, 0); err != nil {
		return unknown, err
	}
	if *dir == "" {
		return unknown, errors.New("-dir names the directory of the ledger: it is missing")
	}
	if err := os.MkdirAll(*dir, 0o755); err != nil {
		return unknown, err
	}
	ledger, err := history.ReadLedger(*dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return unknown, err
	}
	if *summary {
		fmt.Print(run.Summary(ledger))
		return valid, nil
	}
	fmt.Println(modeOf(lab.Enterable()))
	if *binary == "" {
		if *binary, err = run.Build(*dir, ""); err != nil {
			return unknown, err
		}
	}
	if !*onlyRegional {
		if err := older.FindOlder(*dir); err != nil {
			return unknown, err
		}
	}
	if older.NoPrevious != "" {
		fmt.Println("skipped: all that needs an older binary:", older.NoPrevious)
	}
	seed := uint64(1)
	if len(ledger) > 0 {
		seed = ledger[len(ledger)-1].Seed + 1
	}
	worst := valid
	for end := time.Now().Add(*total); time.Now().Before(end); seed++ {
		o := soakOptions(seed)
		if *onlyRegional || seed%11 == 0 {
			o.Profile, o.Nodes = "regional", 5
		}
		at := filepath.Join(*dir, fmt.Sprintf("run-%d", seed))
		code, e, err := soakOne(at, *binary, older, o, *each)
		if err != nil {
			return unknown, err
		}
		if code == valid {
			if err := os.RemoveAll(at); err != nil {
				return unknown, err
			}
		} else {
			e.Dir, worst = filepath.Base(at), max(worst, code)
		}
		if err := errors.Join(run.Append(*dir, e), report.WriteIndex(*dir)); err != nil {
			return unknown, err
		}
		fmt.Printf("seed %d, profile %s, %d nodes, TLS %v: %s %v, %d operations, %d leader changes\n", seed, o.Profile, o.Nodes, o.TLS, e.Verdict, e.Failed, e.Operations, e.LeaderChanges)
	}
	return worst, nil
}

// soakOptions varies the runs with cycles of 5, 3 and 2 seeds, so that all combinations occur.
// Two in seven runs of the profile "soak" are "orderly" instead.
func soakOptions(seed uint64) run.Options {
	o := run.Options{
		Seed:    seed,
		Profile: []string{"soak", "failover", "soak", "failover", "slow"}[seed%5],
		Nodes:   []int{5, 3, 3}[seed%3],
		TLS:     seed%2 == 1,
	}
	if o.Profile == "soak" && seed%7 < 2 {
		o.Profile = "orderly"
	}
	return o
}

// modeOf says how runs are made on a machine that has all for namespaces, or lacks something.
func modeOf(lacks error) string {
	if lacks != nil {
		return fmt.Sprintf("mode: TCP proxies on loopback, without what needs namespaces, because: %v", lacks)
	}
	return "mode: network namespaces, because this is root and all tools for them are installed"
}

// soakOne makes one run, as a process of its own, and reads what came of it.
func soakOne(dir, binary string, older, o run.Options, each time.Duration) (int, history.SoakRun, error) {
	code, err := decidedRun(dir, o.Profile, "-binary", binary, "-previous", older.Previous, "-from", older.From,
		"-seed", fmt.Sprint(o.Seed), "-nodes", fmt.Sprint(o.Nodes), fmt.Sprint("-tls=", o.TLS), "-time", each.String())
	if err != nil {
		return unknown, history.SoakRun{}, err
	}
	showSkipped(dir)
	e, err := run.Entry(dir)
	if err != nil { // the run did not come to an end: that is a failure, and is kept
		return unknown, history.SoakRun{Seed: o.Seed, Nodes: o.Nodes, Profile: o.Profile, Verdict: "unknown", Failed: []string{err.Error()}}, nil
	}
	return code, e, nil
}

// child runs this program again, with its output in dir/run.log.
func child(dir string, args ...string) (int, error) {
	self, err := os.Executable()
	if err != nil {
		return unknown, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return unknown, err
	}
	log, err := os.Create(filepath.Join(dir, "run.log"))
	if err != nil {
		return unknown, err
	}
	defer log.Close()
	cmd := exec.Command(self, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Run(); cmd.ProcessState == nil {
		return unknown, err
	}
	return cmd.ProcessState.ExitCode(), nil
}
