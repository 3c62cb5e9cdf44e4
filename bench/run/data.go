package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"limitd/bench"
)

// againstDurableRedis sends one load to limitd and to a trio, which does not wait for its replicas.
func againstDurableRedis(name string, bound float64, ours side) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (_ *result, err error) {
		t, err := startTrio(ctx, e.dir)
		if err != nil {
			return nil, err
		}
		theirs := ours
		theirs.client = newClient(t.addr)
		defer func() { err = errors.Join(err, theirs.client.Close(), t.stop()) }()
		return e.pair(ctx, &result{name: name + " / Redis with AOF always and two replicas", bound: bound, other: "Redis"}, ours, theirs)
	}
}

var gcraScript = side{
	prepare: func(ctx context.Context, c *redis.Client) error { return c.ScriptLoad(ctx, bench.GCRA).Err() },
	next:    command{before: []string{"EVALSHA", redis.NewScript(bench.GCRA).Hash(), "1"}, after: words(withRoom), keys: workloadKeys}.next(),
	valid:   func(limited int64) bool { return limited == 0 },
}

var incrWithExpiry = side{
	next: func(b []byte, rnd *rand.Rand) []byte {
		key := workloadKey(rnd)
		return appendCall(appendCall(b, "INCR", key), "PEXPIRE", key, "60000")
	},
	replies: 2,
	valid:   func(count int64) bool { return count > 0 },
}

// slidingLog appends to a sorted set and removes the oldest member, which keeps its size.
func slidingLog(members int) side {
	var newest atomic.Int64
	return side{
		prepare: func(ctx context.Context, c *redis.Client) error {
			return repeat(ctx, c, members, func(int) string { return fmt.Sprintf("ZADD log %d %[1]d", newest.Add(1)) })
		},
		next: func(b []byte, _ *rand.Rand) []byte {
			n := strconv.FormatInt(newest.Add(1), 10)
			return appendCall(appendCall(b, "ZADD", "log", n, n), "ZREMRANGEBYRANK", "log", "0", "0")
		},
		replies: 2,
	}
}

func sortedSetScale(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "append and trim with 10,000 members / 1,000", bound: 0.334, other: "1,000 members"}
	return e.pair(ctx, res, slidingLog(10_000), slidingLog(1000))
}
