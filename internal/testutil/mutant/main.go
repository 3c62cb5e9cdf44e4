// Command mutant checks that the planted defects are detected. mutant/README.md describes them.
//
//	mutant                      check all defects
//	mutant [-v] NAME...         check some
//	mutant -build FILE NAME     build limitd with a defect
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"limitd/internal/testutil/defect"
	"limitd/internal/testutil/testenv"
)

var (
	verbose = flag.Bool("v", false, "print the output of each test that fails")
	output  = flag.String("build", "", "build limitd with the one named defect into this `file`, and check nothing")
)

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "mutant:", err)
		os.Exit(1)
	}
}

func run(names []string) error {
	if *output != "" && len(names) != 1 {
		return errors.New("-build needs the name of one defect")
	}
	root, err := defect.Root()
	if err != nil {
		return err
	}
	if len(names) == 0 {
		if names, err = defect.Names(root); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp("", "limitd-mutant-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r := runner{root: root, dir: dir, passed: map[string]bool{}}

	if *output != "" {
		d, err := defect.Load(root, names[0])
		if err != nil {
			return err
		}
		return r.build(d, *output, "limitd/cmd/limitd", "build")
	}

	began, detected := time.Now(), 0
	for _, name := range names {
		began := time.Now()
		how, err := r.detect(name)
		if err != nil {
			fmt.Printf("FAILED: %s: %v\n", name, err)
			continue
		}
		detected++
		fmt.Printf("%-28s %3.0f s  %s\n", name, time.Since(began).Seconds(), how)
	}
	fmt.Printf("%d of %d defects were detected in %.0f s\n", detected, len(names), time.Since(began).Seconds())
	if detected < len(names) {
		return errors.New("not all defects were detected")
	}
	return nil
}

type runner struct {
	root string // of the module
	dir  string // for binaries and patched files

	passed map[string]bool // the tests, with their flags, that have passed without a defect
}

// detect requires that a defect's test fails in the expected way, and passes without the defect.
// It returns the test and its flags.
func (r runner) detect(name string) (string, error) {
	d, err := defect.Load(r.root, name)
	if err != nil {
		return "", err
	}
	pkg := filepath.Join("limitd", d.Package)
	compile := []string{"test", "-c", "-vet=off", "-tags=slow,shards,mirror"}
	patched := filepath.Join(r.dir, "patched.test")
	if err := r.build(d, patched, pkg, compile...); err != nil {
		return "", err
	}
	flags, err := r.findFailure(d, patched)
	if err != nil {
		return "", err
	}
	how := strings.Join(append([]string{d.Package, d.Test}, flags...), " ")
	if r.passed[how] {
		return how, nil
	}

	// Defects with tests in the same package share this binary.
	clean := filepath.Join(r.dir, strings.ReplaceAll(pkg, "/", "-")+".test")
	if _, err := os.Stat(clean); err != nil {
		if err := r.build(nil, clean, pkg, compile...); err != nil {
			return "", err
		}
	}
	if out, err := r.testClean(d, clean, flags); err != nil {
		return "", fmt.Errorf("%s fails without the defect too: %w\n%s", how, err, out)
	}
	r.passed[how] = true
	return how, nil
}

// testClean runs a test without its defect, up to three times while it is inconclusive.
func (r runner) testClean(d *defect.Defect, binary string, flags []string) (string, error) {
	for n := 1; ; n++ {
		out, err := r.test(d, binary, append([]string{"-test.v"}, flags...), testenv.RerunsEnv+"=1")
		if err == nil && strings.Contains(out, testenv.LateMark) {
			err = errors.New("a timed check has failed")
		}
		if err != nil || !strings.Contains(out, testenv.InconclusiveMark) {
			return out, err
		}
		if n == testenv.MaxRuns {
			return out, errors.New("it stays inconclusive")
		}
		fmt.Printf("RERUN: %s %s: it was inconclusive\n", d.Package, d.Test)
	}
}

// findFailure returns the flags with which the test fails in the expected way.
func (r runner) findFailure(d *defect.Defect, binary string) ([]string, error) {
	result := "passes with the defect"
	for seed := d.FirstSeed; seed <= d.LastSeed; seed++ {
		flags := d.Flags
		if seed > 0 {
			flags = append([]string{"-seeds", "1", "-seed", strconv.Itoa(seed)}, flags...)
		}
		// An end-to-end test builds limitd itself.
		out, err := r.test(d, binary, flags, "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+r.overlay())
		if err == nil {
			continue
		}
		if *verbose {
			fmt.Print(out)
		}
		if d.Failure.MatchString(out) {
			return flags, nil
		}
		result = fmt.Sprintf("fails (%v), but its output does not match %#q:\n%.2000s", err, d.Failure, out)
	}
	return nil, fmt.Errorf("%s %s %s", d.Package, d.Test, result)
}

// test runs a defect's test in a test binary, and returns its output.
func (r runner) test(d *defect.Defect, binary string, flags []string, env ...string) (string, error) {
	cmd := exec.Command(binary, append([]string{"-test.run=^" + d.Test + "$", "-test.timeout=15m"}, flags...)...)
	cmd.Dir = filepath.Join(r.root, d.Package)
	cmd.Env = append(os.Environ(), "RAPID_SEED=1", "RAPID_NOFAILFILE=1")
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// overlay is the file that plants the defect that was built last.
func (r runner) overlay() string { return filepath.Join(r.dir, "overlay.json") }

// build runs a go command that writes a binary. d is the defect to plant, or nil.
func (r runner) build(d *defect.Defect, binary, pkg string, args ...string) error {
	if d != nil {
		replace, err := d.Overlay(r.dir)
		if err != nil {
			return err
		}
		text, err := json.Marshal(map[string]any{"Replace": replace})
		if err != nil {
			return err
		}
		if err := os.WriteFile(r.overlay(), text, 0o600); err != nil {
			return err
		}
		args = append(args, "-overlay", r.overlay())
	}
	if out, err := exec.Command("go", append(args, "-o", binary, pkg)...).CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", pkg, err, out)
	}
	return nil
}
