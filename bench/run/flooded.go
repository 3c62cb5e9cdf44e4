package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/bench/load"
	"limitd/proc/nodes"
)

const (
	floodScript = `local n = redis.call("INCR", KEYS[1]) if n == 1 then redis.call("PEXPIRE", KEYS[1], 60000) end return n`
	floodPolicy = `policy.api.rule = [{name = "a", by = "u", limits = ["1000000/1s", "fixed:1000000000/day"]}, {name = "b", by = "u", limits = "sliding:100000000/1m"}]`
	floodSecret = "the password of both users"
	floodUsers  = "requirepass = '" + floodSecret + "'\n[[user]]\nname = 'light'\npassword = '" + floodSecret + "'\ncommands = ['limit']\n\n"
	mostInDoubt = 0.001
)

// flooded sends a node far more calls than the leader can decide, beside a light user.
type flooded struct{ async, follower bool }

func (f flooded) measure(ctx context.Context, e *env) (*result, error) {
	mode, where := "sync", "the leader"
	if f.async {
		mode = "async"
	}
	if f.follower {
		where = "a follower"
	}
	res := &result{name: fmt.Sprintf("%s flood at %s", mode, where), unit: "calls/s", ratio: true, bound: 0.8, other: "peak"}
	cfg := nodes.Config{Program: e.cluster.Program, Settings: floodUsers, Password: floodSecret, Args: func(*nodes.Node) []string { return []string{"--durability", mode} }}
	return res, e.withClusters(ctx, []nodes.Config{cfg}, func(clusters []*nodes.Cluster) error {
		var calls, inDoubt int64
		for round := range e.rounds {
			r, err := f.round(ctx, e, clusters[0], res, round%2 == 0)
			if err != nil {
				return err
			}
			calls, inDoubt = calls+r.Allowed+r.Errors, inDoubt+r.Codes["INDOUBT"]
		}
		if float64(inDoubt) > mostInDoubt*float64(calls) {
			return fmt.Errorf("%d of %d calls were in doubt: %v", inDoubt, calls, res.notes)
		}
		return nil
	})
}

func (f flooded) round(ctx context.Context, e *env, c *nodes.Cluster, res *result, script bool) (*load.Result, error) {
	at, err := c.AwaitReady(ctx)
	if err != nil {
		return nil, err
	}
	sha, err := at.Client.ScriptLoad(ctx, floodScript).Result()
	if err := errors.Join(err, setPolicies(floodPolicy)(ctx, at.Client)); err != nil {
		return nil, err
	}
	if f.follower {
		at = c.Other(at)
	}
	what, next := "checks", func(b []byte, r *rand.Rand) []byte {
		return appendCall(b, "RL.CHECK", "api", fmt.Sprint("u=", r.IntN(20_000)))
	}
	if script {
		what, next = "scripts", func(b []byte, r *rand.Rand) []byte {
			return appendCall(b, "EVALSHA", sha, "1", fmt.Sprint("k", r.IntN(20_000)))
		}
	}
	plan := e.plan(load.Plan{Addrs: []string{at.Addr}, Password: floodSecret, Conns: 50, Pipeline: 64, Next: next, Admits: func(n int64) bool { return n > 0 }})
	plan.Warmup, plan.Time = time.Second, max(plan.Time, 3*time.Second) // the backlog is about a second long
	peak, err := drive(ctx, plan, true)
	if err != nil {
		return nil, err
	}
	plan.Conns, plan.Pipeline, plan.Backoff = 500, 128, 200*time.Millisecond
	stop := startLightUser(ctx, at)
	flood, err := load.Run(ctx, plan)
	longest, errLight := stop()
	if err := errors.Join(err, errLight); err != nil {
		return nil, err
	}
	res.add(flood.Rate(), peak.Rate())
	res.note("%s: %d succeeded, errors %v; the light user's longest call took %v", what, flood.Allowed, flood.Codes, longest)
	return flood, nil
}

// startLightUser makes an admission every 10 ms until stop, or until its first error.
func startLightUser(ctx context.Context, at *nodes.Node) (stop func() (longest time.Duration, err error)) {
	client := redis.NewClient(&redis.Options{Addr: at.Addr, Username: "light", Password: floodSecret, MaxRetries: -1})
	err := client.Ping(ctx).Err()
	var longest time.Duration
	var calling sync.WaitGroup
	running, cancel := context.WithCancel(ctx)
	calling.Go(func() {
		for err == nil && pause(running, 10*time.Millisecond) == nil {
			began := time.Now()
			err = client.Do(ctx, "RL.TAKE", "light", "1000000/1s").Err()
			longest = max(longest, time.Since(began))
		}
	})
	return func() (time.Duration, error) {
		cancel()
		calling.Wait()
		client.Close()
		if err != nil {
			return 0, fmt.Errorf("the light user: %w", err)
		}
		return longest, nil
	}
}
