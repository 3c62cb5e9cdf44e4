package main

import (
	"context"
	"math/rand/v2"
	"strconv"

	"github.com/redis/go-redis/v9"

	"limitd/bench/load"
)

// side is one of two pipelined loads that a row compares.
type side struct {
	prepare func(context.Context, *redis.Client) error // after FLUSHALL, in each round; may be nil
	next    func([]byte, *rand.Rand) []byte
}

// pair alternates two loads, and adds their rates to res.
func (e *env) pair(ctx context.Context, res *result, first, second side) (*result, error) {
	e.filled, res.unit, res.ratio = false, "calls/s", true
	for range e.rounds {
		a, err := first.rate(ctx, e)
		if err != nil {
			return nil, err
		}
		b, err := second.rate(ctx, e)
		if err != nil {
			return nil, err
		}
		res.add(a, b)
	}
	return res, nil
}

func (s side) rate(ctx context.Context, e *env) (float64, error) {
	leader, err := e.cluster.AwaitReady(ctx)
	if err != nil {
		return 0, err
	}
	if err = leader.Client.FlushAll(ctx).Err(); err == nil && s.prepare != nil {
		err = s.prepare(ctx, leader.Client)
	}
	if err != nil {
		return 0, err
	}
	p := e.plan(load.Plan{Addrs: []string{leader.Addr}, Conns: 50, Pipeline: 64, Next: s.next, Admits: func(n int64) bool { return n == 1 }})
	p.Time /= 2
	r, err := drive(ctx, p, true)
	if err != nil {
		return 0, err
	}
	return r.Rate(), nil
}

func appendCall(b []byte, args ...string) []byte {
	b = append(strconv.AppendInt(append(b, '*'), int64(len(args)), 10), "\r\n"...)
	for _, arg := range args {
		b = bulk(b, arg)
	}
	return b
}

// repeat sends n commands in pipelines.
func repeat(ctx context.Context, c *redis.Client, n int, command func(i int) string) error {
	pipe := c.Pipeline()
	for i := range n {
		if pipe.Do(ctx, anys(words(command(i)))...); pipe.Len() == 1000 || i == n-1 {
			if _, err := pipe.Exec(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
