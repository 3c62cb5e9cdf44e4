package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"time"
)

// briefPatience bounds one row under -brief.
const briefPatience = 5 * time.Minute

// briefRounds is the most rounds of a row under -brief.
func briefRounds(name string) int {
	switch name {
	case "pauses-admitted", "regional-latency":
		return 1
	}
	switch group, _, _ := strings.Cut(name, "-"); group {
	case "sdk", "flooded":
		return 2
	case "previous", "proxy":
		return 5
	}
	return 3
}

// measureRow reports a panic as an error, so that the other rows are still measured.
func (e *env) measureRow(ctx context.Context, r row) (_ *result, err error) {
	defer func(rounds int) {
		e.rounds = rounds
		e.killProxies()
		if p := recover(); p != nil {
			debug.PrintStack()
			err = fmt.Errorf("panic: %v", p)
		}
	}(e.rounds)
	if e.brief {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, briefPatience)
		defer cancel()
		e.rounds = min(e.rounds, briefRounds(r.name))
	}
	return r.measure(ctx, e)
}

// replaceCluster discards the cluster, which a failed row may have left in any state.
func (e *env) replaceCluster(ctx context.Context) error {
	for _, n := range e.cluster.Nodes {
		if err := n.Kill(); err != nil {
			return err
		}
	}
	c, err := e.newCluster(e.cluster.Config)
	if err != nil {
		return err
	}
	e.cluster, e.filled = c, false
	_, err = c.Start(ctx)
	return err
}

func buildLimitd(ctx context.Context, program string) error {
	build := exec.CommandContext(ctx, "go", "build", "-o", program, "./cmd/limitd")
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("build ./cmd/limitd (run this in the root of the module): %w", err)
	}
	return nil
}
