package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/shards"
)

// splits are the rounds of splitting a shard of some size. Two rows share them.
type splits struct {
	keys, maxRounds int
	rounds          []splitRound
}

type splitRound struct {
	callers [2]pausedCaller // by stayingKey and movingKey
	output  string          // of limitd shard split
}

const (
	stayingKey = iota
	movingKey
)

var (
	smallSplits = &splits{keys: 100_000, maxRounds: 5}
	largeSplits = &splits{keys: 1_000_000, maxRounds: 2}
)

// pause is the row of stayingKey or movingKey.
func (s *splits) pause(key int, bound, stretch float64) measurement {
	return func(ctx context.Context, e *env) (*result, error) {
		for len(s.rounds) < min(e.rounds, s.maxRounds) {
			if err := e.withSharded(ctx, 2, 0, func(c *sharded) error { return s.addRound(ctx, c) }); err != nil {
				return nil, err
			}
		}
		name := fmt.Sprintf("pause of a key that %s, among %s", []string{"stays", "moves"}[key], thousands(float64(s.keys)))
		res := &result{name: name, unit: "s", bound: bound, stretch: stretch, free: bound == 0, digits: 3}
		failed := 0
		for _, round := range s.rounds {
			res.add(round.callers[key].longest.Seconds())
			failed += round.callers[key].failed
			for line := range strings.Lines(round.output) {
				if key == movingKey && strings.Contains(line, "pause") {
					res.note("the command: %s", strings.TrimSpace(line))
				}
			}
		}
		if failed > 0 {
			res.remark = fmt.Sprintf("%d calls failed in %d splits.", failed, len(s.rounds))
		}
		return res, nil
	}
}

func (s *splits) addRound(ctx context.Context, c *sharded) error {
	first, second := newClient(c.ports[0]), newClient(c.ports[1])
	defer first.Close()
	defer second.Close()
	if err := first.ClusterNodes(ctx).Err(); err != nil { // a split needs a proxy that has had a cluster client
		return err
	}
	if err := seed(ctx, first, s.keys, func(key string) []any { return []any{"CL.THROTTLE", key, 0, 1, 86400, 1} }); err != nil {
		return err
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.ports[:1]})
	defer client.Close()
	var round splitRound
	var callers sync.WaitGroup
	var errs [3]error
	done := make(chan struct{})
	staying, moving := shards.All.Halves()
	for i, slots := range []shards.Range{stayingKey: staying, movingKey: moving} {
		key := "{" + keysIn(slots)[0] + "}:caller"
		callers.Go(func() { errs[i] = round.callers[i].run(ctx, client, key, done) })
	}
	round.output, errs[2] = c.split(ctx, 0)
	close(done)
	callers.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	if found, want := int(first.DBSize(ctx).Val()+second.DBSize(ctx).Val()), s.keys+len(round.callers); found != want {
		return fmt.Errorf("the shards have %d keys after the split, not %d", found, want)
	}
	s.rounds = append(s.rounds, round)
	return nil
}

// pausedCaller increments a key, one call at a time.
type pausedCaller struct {
	longest time.Duration // between two successes
	failed  int
}

// run makes its last call after done is closed, and that one must succeed.
func (p *pausedCaller) run(ctx context.Context, client *redis.ClusterClient, key string, done <-chan struct{}) (err error) {
	last, want := time.Now(), int64(1)
	for more := true; more; {
		select {
		case <-done:
			more = false
		case <-time.After(time.Millisecond):
		}
		var count int64
		count, err = client.Incr(ctx, key).Result()
		if err != nil {
			p.failed++
			continue
		}
		if count != want {
			return fmt.Errorf("%s counts %d after %d successful calls", key, count, want)
		}
		want++
		p.longest = max(p.longest, time.Since(last))
		last = time.Now()
	}
	return err
}
