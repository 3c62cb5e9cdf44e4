package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	planted "limitd/internal/testutil/defect"
	"limitd/jepsen/check"
	"limitd/jepsen/history"
	"limitd/jepsen/lab"
	"limitd/jepsen/regional"
	"limitd/jepsen/run"
)

// defect is a known-bad build, and how the lab must find it.
type defect struct {
	name    string
	checks  []string // each of which must report it
	nemesis string
	time    time.Duration
	seeds   int // tried one after the other
}

// defects are the patches in mutant/ that real processes show.
var defects = []defect{
	{"ack-before-commit", []string{"durability"}, "kill-leader,isolate-leader", 20 * time.Second, 3},
	{"nosync", []string{"durability"}, "power-all,power-majority", 20 * time.Second, 3},
	{"local-clock-in-apply", []string{"replicas"}, "none", 6 * time.Second, 1},
	{"no-clamp-of-t", []string{"monotone"}, "clock-leader,clock-all,clock-strobe", 20 * time.Second, 3},
	{"last-not-in-snapshot", []string{"replicas"}, "lag,lag-dead", 20 * time.Second, 3},
	{"tat-rounded-to-ms", []string{"witness"}, "none", 6 * time.Second, 1},
	{"ge-at-burst-edge", []string{"witness"}, "none", 6 * time.Second, 1},
	{"refund-twice", []string{"witness"}, "none", 6 * time.Second, 1},
	{"snapshot-without-last-entry", []string{"replicas"}, "lag,lag-dead", 20 * time.Second, 3},
	{"void-batch-applied", []string{"witness"}, "kill-leader,pause,isolate-leader,transfer", 25 * time.Second, 4},
	{"indoubt-as-refused", []string{"in-doubt"}, "kill-leader,pause,isolate-leader", 20 * time.Second, 3},
	{"denial-out-of-touch", []string{"local-denials"}, "peers-only,isolate-one", 25 * time.Second, 4},
	{"transfer-without-guard", []string{"availability"}, "transfer-storm", 30 * time.Second, 4},
	{"takeall-partial", []string{"all-or-none", "witness"}, "none", 6 * time.Second, 1},
	{"id-not-kept", []string{"ids"}, "none", 6 * time.Second, 1},
	{"refund-id-twice", []string{"ids"}, "none", 6 * time.Second, 2},
	{"hold-not-counted", []string{"permits"}, "none", 6 * time.Second, 2},
	{"hold-settled-twice", []string{"settle-once"}, "none", 6 * time.Second, 2},
	{"policy-versions-mixed", []string{"policy-versions"}, "none", 6 * time.Second, 2},
	{"incr-not-stored", []string{"counters"}, "none", 6 * time.Second, 2},
	{"watch-ignored", []string{"transactions"}, "none", 6 * time.Second, 2},
	{"script-not-rolled-back", []string{"scripts"}, "none", 6 * time.Second, 2},
	{"lease-not-paid", []string{"leases"}, "none", 6 * time.Second, 2},
	{"lease-extended", []string{"leases"}, "none", 6 * time.Second, 2},
	{"credit-id-not-kept", []string{"credits"}, "none", 6 * time.Second, 2},
	{"credit-not-spent", []string{"credits"}, "none", 6 * time.Second, 2},
	{"event-not-stored", []string{"events"}, "none", 6 * time.Second, 2},
	{"sync-denial-early", []string{"sync-replies"}, "none", 6 * time.Second, 1},
	{"transfer-drops-round", []string{"async-loss"}, "transfer", 15 * time.Second, 3},
	{"stop-unannounced", []string{"async-loss"}, "stop-all", 15 * time.Second, 6},
	{"moved-members-unsought", []string{"availability"}, "new-addresses", 20 * time.Second, 1},
	{"superseded-node-serves", []string{"recovery-counts", "recovery-steps", "over-admission-wall"}, "recover-together", time.Second, 1},
	{"async-round-kept", []string{"async-order"}, "none", 6 * time.Second, 3},
	{"async-id-dropped", []string{"witness"}, "none", 6 * time.Second, 1},
	{"async-without-lease", []string{"async-lease"}, "reject-leader", 10 * time.Second, 3},
	{"async-lag-unbounded", []string{"async-lag"}, "disk-slow-leader,disk-stall-leader", 15 * time.Second, 5},
	{"async-amount-unbounded", []string{"async-amount"}, "none", 6 * time.Second, 1},
	{"async-fails-at-bound", []string{"async-bound"}, "none", 6 * time.Second, 1},
	{"wait-does-not-wait", []string{"async-wait"}, "none", 6 * time.Second, 1},
	{"wait-hides-loss", []string{"async-wait"}, "reject-leader,kill-leader", 15 * time.Second, 3},
	{"slot-record-late", []string{"in-doubt"}, "kill-leader,kill-after-ack", 20 * time.Second, 4},
	{"resend-denied-locally", []string{"exactly-once"}, "none", 6 * time.Second, 2},
	{"resend-stores-nothing", []string{"exactly-once"}, "none", 20 * time.Second, 4},
}

// allDefects adds those of package regional. Each run has a cut, so that every checker has work.
func allDefects() []defect {
	all := slices.Clone(defects)
	for _, d := range regional.Defects {
		all = append(all, defect{d.Mutant, []string{d.Checker}, d.Fault + ",cut," + d.Fault, 15 * time.Second, 6})
	}
	return all
}

// selftestVerb shows that the checkers see: each defect is reported by the checks that
// are for it, and the same seed without a defect is valid.
func selftestVerb(args []string) (int, error) {
	f := flag.NewFlagSet("selftest", flag.ContinueOnError)
	dir := f.String("dir", "", "directory for the runs; default: a new one")
	only := f.String("mutant", "", "names, separated by commas; default: all")
	binary := f.String("binary", "", "limitd, built by jepsen, for the runs without a defect; default: build it")
	if err := flags(f, args, 0); err != nil {
		return unknown, err
	}
	var err error
	if *dir == "" {
		*dir, err = scratch("limitd-selftest-")
	} else {
		err = os.MkdirAll(*dir, 0o755)
	}
	if err != nil {
		return unknown, err
	}
	if *binary == "" {
		if *binary, err = run.Build(*dir, ""); err != nil {
			return unknown, err
		}
	}
	chosen := allDefects()
	if *only != "" {
		chosen = nil
		for _, name := range strings.Split(*only, ",") {
			named := slices.DeleteFunc(allDefects(), func(d defect) bool { return d.name != name })
			if len(named) == 0 {
				return unknown, fmt.Errorf("-mutant: there is no mutant %q", name)
			}
			chosen = append(chosen, named...)
		}
	}
	missed, clean := 0, map[string]bool{}
	for _, d := range chosen {
		says, err := d.find(*dir, *binary, clean)
		if err != nil {
			return unknown, err
		}
		fmt.Println(says)
		if strings.Contains(says, "MISSED") || strings.Contains(says, "FALSE ALARM") {
			missed++
		}
	}
	fmt.Printf("%d passed, %d failed\n", len(chosen)-missed, missed)
	if missed > 0 {
		return invalid, nil
	}
	return valid, os.RemoveAll(*dir)
}

// find runs the defect until its checks report it, and then the same seed without it,
// unless that was done for another one.
func (d defect) find(dir, binary string, clean map[string]bool) (string, error) {
	patched, err := d.build(filepath.Join(dir, d.name))
	if err != nil {
		return "", err
	}
	seen := map[string]bool{}
	for seed := 1; seed <= d.seeds; seed++ {
		v, err := d.run(filepath.Join(dir, fmt.Sprintf("%s-%s-%d", d.name, d.checks[0], seed)), patched, seed)
		if err != nil {
			return "", err
		}
		for _, c := range v.Checks {
			if c.Status == check.Invalid {
				seen[c.Name] = true
			}
		}
		missing := slices.DeleteFunc(slices.Clone(d.checks), func(c string) bool { return seen[c] })
		if len(missing) > 0 {
			continue
		}
		says := fmt.Sprintf("%-28s seed %d: reported by %v", d.name, seed, slices.Sorted(maps.Keys(seen)))
		key := fmt.Sprint(d.nemesis, d.time, seed)
		if clean[key] {
			return says, nil
		}
		at := filepath.Join(dir, fmt.Sprintf("%s-%s-%d-clean", d.name, d.checks[0], seed))
		v, err = d.run(at, binary, seed)
		if err != nil {
			return "", err
		}
		if v.Status != check.Valid {
			return fmt.Sprintf("%s; FALSE ALARM without it: %s (%s)", says, v.Status, at), nil
		}
		clean[key] = true
		return says, nil
	}
	return fmt.Sprintf("%-28s MISSED in %d seeds: want %v, reported by %v", d.name, d.seeds, d.checks, slices.Sorted(maps.Keys(seen))), nil
}

// build builds limitd with the defect into dir.
func (d defect) build(dir string) (binary string, err error) {
	root, err := planted.Root()
	if err != nil {
		return "", err
	}
	patch, err := planted.Load(root, d.name)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	files, err := patch.Overlay(dir)
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "limitd")
	return binary, lab.BuildPatched(binary, "", "limitd/cmd/limitd", "", dir, files)
}

// run makes one run and returns its verdict.
func (d defect) run(dir, binary string, seed int) (check.Verdict, error) {
	profile := "selftest"
	if strings.HasPrefix(d.checks[0], "regional-") {
		profile = "regional"
	}
	if strings.HasPrefix(d.checks[0], "recovery-") {
		profile = "ci-recovery"
	}
	args := []string{"-binary", binary, "-seed", fmt.Sprint(seed), "-nemesis", d.nemesis, "-time", d.time.String()}
	if _, err := decidedRun(dir, profile, args...); err != nil {
		return check.Verdict{}, err
	}
	showSkipped(dir)
	var v check.Verdict
	if err := history.ReadJSON(dir, history.VerdictFile, &v); err != nil {
		log, _ := os.ReadFile(filepath.Join(dir, "run.log"))
		return v, errors.Join(err, errors.New(string(log)))
	}
	return v, nil
}
