package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"
)

type runner struct {
	results *store
	waivers waivers

	mu  sync.Mutex
	out io.Writer
	err error // the first failure to keep a result
}

func (r *runner) runAll(alone, background, paired []string) {
	var running sync.WaitGroup
	running.Go(func() { r.work(queue(background), "19") })
	r.work(queue(alone), "0")
	running.Wait()

	shared := queue(paired)
	running.Go(func() { r.work(shared, "0") })
	r.work(shared, "0")
	running.Wait()
}

func queue(suites []string) <-chan string {
	q := make(chan string, len(suites))
	for _, suite := range suites {
		q <- suite
	}
	close(q)
	return q
}

func (r *runner) work(suites <-chan string, niceness string) {
	for suite := range suites {
		err := r.runUnlessSettled(suite, niceness)
		r.mu.Lock()
		r.err = cmp.Or(r.err, err)
		r.mu.Unlock()
	}
}

func (r *runner) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, format, args...)
}

func (r *runner) runUnlessSettled(suite, niceness string) error {
	earlier, err := r.results.attempts(suite)
	if err != nil || slices.ContainsFunc(earlier, attempt.isFinal) {
		return err
	}
	earlier = withSeed(earlier, r.results.seed)
	if hasPassed(earlier) {
		return nil
	}
	a := attempt{Suite: suite, Seed: r.results.seed, Number: 1, Result: interrupted}
	if len(earlier) > 0 {
		a.Number = earlier[len(earlier)-1].Number + 1
	}
	if err := r.results.save(a); err != nil {
		return err
	}
	log, err := os.Create(r.results.path(a, ".log"))
	if err != nil {
		return err
	}
	defer log.Close()

	r.printf("== %s: writing to %s\n", suite, log.Name())
	cmd := exec.Command("nice", "-n", niceness, ".ci/suites", "--commands-of", suite)
	cmd.Env = append(os.Environ(), "SEED="+a.Seed)
	cmd.Stdout, cmd.Stderr = log, log
	began := time.Now()
	exit := cmd.Run()
	a.Seconds = int(time.Since(began).Seconds())

	output, err := os.ReadFile(log.Name())
	if err != nil {
		return err
	}
	a.Result, a.Notes = judge(suite, string(output), exit, r.waivers)
	if a.Result == passed && r.results.kept() {
		output = nil
	}
	r.printf("%s== %s: %s in %d s\n", output, suite, a.Result, a.Seconds)
	return r.results.save(a)
}
