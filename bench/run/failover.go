package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/proc/nodes"
)

const (
	failoverMost     = 4.0 // s, median
	failoverPatience = 30 * time.Second
	probeEvery       = 10 * time.Millisecond
	probeTimeout     = 2 * time.Second
	idCallers        = 4 // on each surviving node

	// failoverSettle outlasts the heartbeat timeout for which a restarted node does not vote.
	failoverSettle = 1200 * time.Millisecond
)

// outage is the time from a fault to the first successful call that began after it. Calls
// overlap, so that one that waits for the failed server does not delay the next.
func outage(ctx context.Context, fault func() error, call func(context.Context) error) (time.Duration, error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(ctx, failoverPatience)
	defer cancel()
	began := time.Now()
	if err := fault(); err != nil {
		return 0, err
	}
	results := make(chan error)
	var last error
	for tick := time.Tick(probeEvery); ; {
		select {
		case <-tick:
			calls.Go(func() {
				attempt, cancel := context.WithTimeout(ctx, probeTimeout)
				defer cancel()
				select {
				case results <- call(attempt):
				case <-ctx.Done():
				}
			})
		case last = <-results:
			if last == nil {
				return time.Since(began), nil
			}
		case <-ctx.Done():
			return 0, fmt.Errorf("no call succeeded after the fault: %w", errors.Join(ctx.Err(), last))
		}
	}
}

// failovers accumulates the leader failures of one cluster.
type failovers struct {
	seconds []float64
	gaps    []float64 // s: for each failure, the longest that a caller with an ID went without an admission

	mu            sync.Mutex
	calls, failed int // with an ID
	firstError    error
}

// failLeader sends a signal to the leader, measures the outage, and restores the cluster.
func (f *failovers) failLeader(ctx context.Context, c *nodes.Cluster, signal syscall.Signal) error {
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return err
	}
	var survivors []*redis.Client
	for _, n := range c.Nodes {
		if n != leader {
			survivors = append(survivors, n.Client)
		}
	}
	err = f.measure(ctx, survivors, func() error { return leader.Proc.Signal(signal) })
	if err := errors.Join(err, leader.Kill()); err != nil {
		return err
	}
	_, err = c.Start(ctx)
	return err
}

// measure records the outage that fault causes for the clients of the surviving nodes.
func (f *failovers) measure(ctx context.Context, survivors []*redis.Client, fault func() error) error {
	probe := redis.NewClient(&redis.Options{
		Addr: survivors[0].Options().Addr, Protocol: 2, DisableIdentity: true, MaxRetries: -1, PoolSize: int(probeTimeout / probeEvery),
	})
	defer probe.Close()
	calling, stop := context.WithCancel(ctx)
	var callers sync.WaitGroup
	gaps := make([]time.Duration, idCallers*len(survivors))
	for i := range gaps {
		callers.Go(func() {
			admitted := time.Now()
			every(calling, time.Millisecond, func() {
				err := f.callWithID(ctx, survivors[i%len(survivors)])
				gaps[i] = max(gaps[i], time.Since(admitted))
				if err == nil {
					admitted = time.Now()
				}
			})
		})
	}
	var took time.Duration
	err := pause(ctx, failoverSettle)
	if err == nil {
		took, err = outage(ctx, fault, func(ctx context.Context) error { return admit(ctx, probe, 0) })
	}
	stop()
	callers.Wait()
	f.seconds, f.gaps = append(f.seconds, took.Seconds()), append(f.gaps, slices.Max(gaps).Seconds())
	return err
}

func (f *failovers) callWithID(ctx context.Context, client *redis.Client) error {
	err := client.Do(ctx, "RL.TAKE", "failover:id", "1000000/1s", "ID", rand.Text()).Err()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.calls++; err != nil {
		f.failed++
		f.firstError = cmp.Or(f.firstError, err)
	}
	return err
}

func (f *failovers) String() string {
	s := fmt.Sprintf("%d failovers of %.3f to %.3f s; %d of %d calls with an ID failed", len(f.seconds), slices.Min(f.seconds), slices.Max(f.seconds), f.failed, f.calls)
	if f.firstError != nil {
		s += fmt.Sprintf(", the first with `%v`", f.firstError)
	}
	return s + fmt.Sprintf("; their slowest caller paused for a median of %.3f s", median(f.gaps))
}

func (f *failovers) report(res *result) *result {
	res.unit, res.digits = "s", 3
	for _, s := range f.seconds {
		res.add(s)
	}
	res.note("%s", f)
	return res
}

// failLeaders fails the leader of a new cluster several times.
func (e *env) failLeaders(ctx context.Context, times int, signal syscall.Signal) (*failovers, error) {
	f := &failovers{}
	return f, e.withClusters(ctx, []nodes.Config{{Program: e.cluster.Program}}, func(clusters []*nodes.Cluster) error {
		for range times {
			if err := f.failLeader(ctx, clusters[0], signal); err != nil {
				return err
			}
		}
		return nil
	})
}

// afterKills makes a row from the kills of the leader. The rows share one measurement.
func afterKills(report func(*failovers) *result) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		if e.killed == nil {
			e.killed, e.killErr = e.failLeaders(ctx, e.kills, syscall.SIGKILL)
		}
		if e.killErr != nil {
			return nil, e.killErr
		}
		return report(e.killed), nil
	}
}

func failover(killed *failovers) *result {
	return killed.report(&result{name: "pause after kill -9 of the leader", bound: failoverMost})
}

func failoverErrors(killed *failovers) *result {
	res := &result{name: "failed calls with an ID", unit: "errors", digits: -1}
	res.add(float64(killed.failed))
	return res
}

// silentFailover stops the leader without closing its connections, like a failed machine.
func silentFailover(ctx context.Context, e *env) (*result, error) {
	stopped, err := e.failLeaders(ctx, e.rounds, syscall.SIGSTOP)
	if err != nil {
		return nil, err
	}
	return stopped.report(&result{name: "pause after SIGSTOP of the leader", free: true}), nil
}

// admit is one call that is admitted if anything is.
func admit(ctx context.Context, client *redis.Client, i int) error {
	got, err := client.Do(ctx, "CL.THROTTLE", fmt.Sprintf("failover:%d", i), 1_000_000, 1000, 3600, 1).Int64Slice()
	if err != nil {
		return err
	}
	if len(got) != 5 || got[0] != 0 {
		return fmt.Errorf("%v: not admitted", got)
	}
	return nil
}
