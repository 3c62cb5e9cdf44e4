package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/redis/go-redis/v9"

	"limitd/jepsen/lab"
	"limitd/proc"
	"limitd/proc/nodes"
)

// silentAgainstPrevious compares the outages of this binary and -previous after a failure
// that closes no connection.
func silentAgainstPrevious(fault string, fail func(context.Context, *env, ...string) ([]*failovers, error)) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		res := &result{name: "median failover after " + fault + " / the previous limitd", unit: "ms", ratio: true, less: true, bound: 0.35, stretch: 0.25, other: "previous"}
		if e.previous == "" {
			return res.lacks(missing("name another limitd binary with -previous"))
		}
		all, err := fail(ctx, e, e.cluster.Program, e.previous)
		if err != nil {
			return res.lacks(err)
		}
		res.add(1000*median(all[0].seconds), 1000*median(all[1].seconds))
		res.note("%s", all[0])
		res.note("previous: %s", all[1])
		return res, nil
	}
}

func stopLeaders(ctx context.Context, e *env, programs ...string) ([]*failovers, error) {
	return e.failLeaders(ctx, e.rounds, syscall.SIGSTOP, programs...)
}

// Packets are dropped only in network namespaces of their own. So this program runs itself
// for each failure, with these variables set.
const (
	isolateProgram = "LIMITD_BENCH_ISOLATE_PROGRAM"
	isolateDir     = "LIMITD_BENCH_ISOLATE_DIR"
)

// isolation is what that process prints.
type isolation struct {
	Seconds, Gap  float64
	Calls, Failed int
}

// isolateLeaders drops all packets of the leader of a new cluster, for each program in turn.
func isolateLeaders(ctx context.Context, e *env, programs ...string) (all []*failovers, err error) {
	if err := lab.Enterable(); err != nil {
		return nil, missing(err.Error())
	}
	for range programs {
		all = append(all, &failovers{})
	}
	for i := range e.rounds * len(programs) {
		dir, err := os.MkdirTemp(e.dir, "isolated")
		if err != nil {
			return nil, err
		}
		child := exec.CommandContext(ctx, "/proc/self/exe")
		child.Env = append(os.Environ(), isolateProgram+"="+programs[i%len(programs)], isolateDir+"="+dir)
		child.Stderr = os.Stderr
		out, err := child.Output()
		var one isolation
		if err == nil {
			err = json.Unmarshal(out, &one)
		}
		if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
			return nil, fmt.Errorf("isolate the leader: %w", err)
		}
		f := all[i%len(programs)]
		f.seconds, f.gaps = append(f.seconds, one.Seconds), append(f.gaps, one.Gap)
		f.calls, f.failed = f.calls+one.Calls, f.failed+one.Failed
	}
	return all, nil
}

// isolateLeader is the process that isolateLeaders starts.
func isolateLeader(ctx context.Context) (err error) {
	if !lab.Inside() {
		code, err := lab.Enter()
		if code != 0 {
			err = fmt.Errorf("exit code %d in the namespaces", code)
		}
		return err
	}
	l, err := lab.Open(lab.Options{Dir: os.Getenv(isolateDir), Nodes: 3, Binary: os.Getenv(isolateProgram)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	clients := map[string]*redis.Client{}
	for _, n := range l.Nodes() {
		clients[n.ID()] = nodes.NewClient(n.RESP(), "")
		if err := n.Start(); err != nil {
			return err
		}
	}
	var leader string
	if err := proc.Await(ctx, "cluster not ready", nodes.Patience, func(ctx context.Context) error {
		for _, c := range clients {
			info, err := nodes.Info(ctx, c, "raft")
			if err := errors.Join(err, admit(ctx, c, 0)); err != nil {
				return err
			}
			leader = info["raft_leader_id"]
		}
		if leader == "" {
			return errors.New("no leader is known")
		}
		return nil
	}); err != nil {
		return err
	}
	delete(clients, leader)
	var survivors []*redis.Client
	var cuts []lab.Cut
	for id, c := range clients {
		survivors, cuts = append(survivors, c), append(cuts, lab.Cut{From: leader, To: id}, lab.Cut{From: id, To: leader})
	}
	var f failovers
	if err := f.measure(ctx, survivors, func() error { return l.Network().Cut(cuts) }); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(isolation{f.seconds[0], f.gaps[0], f.calls, f.failed})
}
