package main

import (
	"cmp"
	"context"
	"fmt"

	"limitd/proc/nodes"
)

// scenario is a load that can run on any binary. Its values must be comparable.
type scenario interface {
	fmt.Stringer
	config(e *env, program string) nodes.Config
	route(context.Context, *env, *nodes.Cluster) (route, error)
}

// defaultNodes is the config of a scenario that needs no settings.
type defaultNodes struct{}

func (defaultNodes) config(_ *env, program string) nodes.Config {
	return nodes.Config{Program: program}
}

// trial is the rounds of a scenario on three clusters. The control runs the previous binary too, so its
// ratio to the previous one is the noise of this row on this machine.
type trial struct {
	ours, previous, control series
	runs                    int
}

// mostRuns bounds how often a trial runs on new clusters. Among twenty rows, one often looks like a
// regression by chance, or because one cluster is slower than its twin throughout.
const mostRuns = 2

// againstPrevious compares a figure with that of the binary that -previous names. Rows of one scenario
// share their rounds.
func againstPrevious(s scenario, f figure) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		if e.previous == "" {
			return f.ratio(s.String(), "previous").lacks(missing("name another limitd binary with -previous"))
		}
		t := cmp.Or(e.trials[s], new(trial))
		e.trials[s] = t
		return t.judge(s.String(), f, func() ([]series, error) { return e.runTrial(ctx, s) })
	}
}

// judge returns the row. If that is a regression, it first adds the rounds of another run.
func (t *trial) judge(name string, f figure, run func() ([]series, error)) (*result, error) {
	for t.runs == 0 || (t.runs < mostRuns && !t.result(name, f).ok()) {
		sides, err := run()
		if err != nil {
			return nil, err
		}
		t.ours = append(t.ours, sides[0]...)
		t.previous = append(t.previous, sides[1]...)
		t.control = append(t.control, sides[2]...)
		t.runs++
	}
	return t.result(name, f), nil
}

// result returns the row, whose bound is the edge of the control's spread. Either twin could have been
// the control, so the edge that is further from 1 counts.
func (t *trial) result(name string, f figure) *result {
	res, control := f.ratio(name, "previous"), f.ratio("", "")
	f.report(res, t.ours, t.previous)
	f.report(control, t.control, t.previous)
	low, high := control.edges()
	res.free, res.control = false, control
	res.bound = min(low, 1/high)
	if f.less {
		res.bound = 1 / res.bound
	}
	return res
}

// runTrial returns the rounds of this binary, of the previous one, and of the control.
func (e *env) runTrial(ctx context.Context, s scenario) (sides []series, err error) {
	configs := []nodes.Config{s.config(e, e.cluster.Program), s.config(e, e.previous), s.config(e, e.previous)}
	err = e.withClusters(ctx, configs, func(clusters []*nodes.Cluster) (err error) {
		routes := make([]route, len(clusters))
		for i, c := range clusters {
			routes[i], err = s.route(ctx, e, c)
			if err != nil {
				return err
			}
		}
		sides, err = e.alternate(ctx, routes...)
		return err
	})
	return sides, err
}

// idle is a cluster that gets no calls. Its CPU time is per second.
type idle struct{ defaultNodes }

func (idle) String() string { return "an idle second" }

func (idle) route(_ context.Context, _ *env, c *nodes.Cluster) (route, error) {
	return func(ctx context.Context) (sample, error) {
		used, err := cpuOf(c.Procs(), func() error { return pause(ctx, shortestRound) })
		return sample{totalCPU: micro(used) / shortestRound.Seconds()}, err
	}, nil
}
