package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/proc/nodes"
)

// administer sends n commands on many connections, because a connection commits its bans and
// grants one at a time.
func administer(ctx context.Context, at *nodes.Node, n int, command func(i int) string) error {
	const conns = 200
	client := redis.NewClient(&redis.Options{Addr: at.Addr, PoolSize: conns, MaxRetries: -1, ReadTimeout: time.Minute})
	defer client.Close()
	errs := make([]error, conns)
	var wg sync.WaitGroup
	for c := range conns {
		wg.Go(func() {
			errs[c] = repeat(ctx, client, (n-c+conns-1)/conns, func(i int) string { return command(i*conns + c) })
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// onNewCluster runs fn on a second cluster, because FLUSHALL removes neither bans nor credits,
// and a listing also pays for the size of the table.
func (e *env) onNewCluster(ctx context.Context, cfg nodes.Config, fn func(other *env, leader *nodes.Node) error) (err error) {
	c, err := e.newCluster(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	if _, err := c.Start(ctx); err != nil {
		return err
	}
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return err
	}
	return fn(&env{cluster: c, scale: e.scale}, leader)
}

// banCommand bans a user or a range that no caller matches. Every tenth is a range, with a
// length from 12 to 32.
func banCommand(i int) string {
	if i%10 != 0 {
		return fmt.Sprint("RL.BAN ADD api user=banned-", i)
	}
	bits, n := 12+i/10%21, i/10/21
	return fmt.Sprintf("RL.BAN ADD api ip=%d.%d.0.0/%d", 101+n/16, n%16*16, bits)
}

func bansAndCredits(ctx context.Context, e *env) (*result, error) {
	n := min(workloadKeys, e.keys/10)
	res := &result{name: fmt.Sprintf("RL.CHECK with %d bans and %[1]d credits / none", n), unit: "calls/s", ratio: true, bound: 0.8, other: "none"}
	s := checks()
	s.prepare = setPolicies(strings.Replace(fourRules("api"), roomyLimit, "fixed:1000000/month", 1)) // of the user
	e.filled = false
	return res, e.onNewCluster(ctx, e.cluster.Config, func(other *env, leader *nodes.Node) error {
		credit := func(i int) string { return fmt.Sprintf("RL.CREDIT ADD api user user=%d UNITS 1000", i) }
		err := errors.Join(s.prepare(ctx, leader.Client), administer(ctx, leader, n, banCommand), administer(ctx, leader, n, credit))
		if err != nil {
			return err
		}
		return e.alternateClusters(ctx, res, s, other, e)
	})
}

// quotaAgainstPrevious compares checks of a monthly quota on two new clusters, of this binary
// and of the one that -previous names. keys are added to the rule.
func quotaAgainstPrevious(name, keys string, bound float64) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (*result, error) {
		res := e.previousResult("RL.CHECK of a monthly limit " + name)
		res.bound, res.stretch = bound, 0
		if res.missing != "" {
			return res, nil
		}
		s := side{
			prepare: setPolicies(`policy.api.rule = [{name = "quota", by = "user", limits = "fixed:1000000/month"` + keys + `}]`),
			next:    callers(func(user, _, _, _ string) []string { return []string{"RL.CHECK", "api", user} }),
		}
		return res, e.withClusters(ctx, []nodes.Config{{Program: e.cluster.Program}, {Program: e.previous}}, func(clusters []*nodes.Cluster) error {
			return e.alternateClusters(ctx, res, s, &env{cluster: clusters[0], scale: e.scale}, &env{cluster: clusters[1], scale: e.scale})
		})
	}
}

// alternateClusters adds to res the rates of one load on two clusters.
func (e *env) alternateClusters(ctx context.Context, res *result, s side, ours, theirs *env) error {
	for range e.rounds {
		a, err := s.rate(ctx, ours)
		if err != nil {
			return err
		}
		b, err := s.rate(ctx, theirs)
		if err != nil {
			return err
		}
		res.add(a, b)
	}
	return nil
}

// withCustomers runs fn on a new cluster in which n customers have used their quota once.
func (e *env) withCustomers(ctx context.Context, n int, fn func(leader *nodes.Node) error) error {
	return e.onNewCluster(ctx, e.cluster.Config, func(_ *env, leader *nodes.Node) error {
		if err := setPolicies(`policy.api.rule = [{name = "quota", by = "customer", limits = "fixed:1000/month"}]`)(ctx, leader.Client); err != nil {
			return err
		}
		if err := repeat(ctx, leader.Client, n, func(i int) string { return fmt.Sprint("RL.CHECK api customer=", i) }); err != nil {
			return err
		}
		return fn(leader)
	})
}

type lineCounter int

func (n *lineCounter) Write(b []byte) (int, error) {
	*n += lineCounter(bytes.Count(b, []byte("\n")))
	return len(b), nil
}

// export lists the usage of n customers with the command line, and returns the seconds it took.
func (e *env) export(ctx context.Context, at *nodes.Node, n int) (float64, error) {
	var lines lineCounter
	var says strings.Builder
	cmd := exec.CommandContext(ctx, e.cluster.Program, "usage", "api", "--format", "csv", "--addr", at.Addr)
	cmd.Stdout, cmd.Stderr = &lines, &says
	began := time.Now()
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("limitd usage: %w: %s", err, says.String())
	}
	if rows := int(lines) - 1; rows != n {
		return 0, fmt.Errorf("limitd usage listed %d of %d keys", rows, n)
	}
	return time.Since(began).Seconds(), nil
}

func usageScale(ctx context.Context, e *env) (*result, error) {
	many, few := e.keys, e.keys/10
	res := &result{name: fmt.Sprintf("listing the usage of %d keys / %d", many, few), unit: "ms", ratio: true, less: true, bound: 12, other: "a tenth"}
	return res, e.withCustomers(ctx, many, func(large *nodes.Node) error {
		return e.withCustomers(ctx, few, func(small *nodes.Node) error {
			for range e.rounds {
				long, errLong := e.export(ctx, large, many)
				short, errShort := e.export(ctx, small, few)
				if err := errors.Join(errLong, errShort); err != nil {
					return err
				}
				res.add(1000*long, 1000*short)
			}
			return nil
		})
	})
}

// usageNeighbour repeats the listing at the leader for as long as the light caller runs.
func usageNeighbour(ctx context.Context, e *env) (*result, error) {
	res := &result{name: fmt.Sprintf("listing the usage of %d keys: a light caller's p99 / normal", e.keys), unit: "µs", ratio: true, less: true, bound: 2, other: "normal"}
	return res, e.withCustomers(ctx, e.keys, func(leader *nodes.Node) error {
		for range e.rounds {
			normal, err := e.lightCaller(ctx, leader)
			if err != nil {
				return err
			}
			calling, stop := context.WithCancel(ctx)
			listed := make(chan error)
			go func() {
				var err error
				for err == nil && calling.Err() == nil {
					_, err = e.export(ctx, leader, e.keys)
				}
				listed <- err
			}()
			beside, err := e.lightCaller(ctx, leader)
			stop()
			if err = errors.Join(err, <-listed); err != nil {
				return err
			}
			res.add(micro(beside.Quantile(0.99)), micro(normal.Quantile(0.99)))
			res.note("median %v (normal %v); longest %v", beside.Quantile(0.5), normal.Quantile(0.5), beside.Quantile(1))
		}
		return nil
	})
}
