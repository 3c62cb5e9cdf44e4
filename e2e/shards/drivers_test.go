//go:build shards

package shards

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// driver runs one cluster client, with the protocol of e2e/libraries/README.md. Its names are uses of the client,
// such as a transaction or a library. Each use has a client object of its own, so that it meets each redirect itself.
// The only operation is "hit", which charges a key and returns its count, up to 10,000.
type driver interface {
	Names() []string
	Ask(use, operation, key string) string
}

// startDriver starts a client that knows only one port, the password and the options. An option is one of
// neededSettings, or "crowd", for a single use in which 16 client objects charge a key each at the same time.
// A crowd meets a long pause, so GLIDE's timeout is then 20 s instead of 3 s.
func startDriver(t *testing.T, client string, port int, options ...string) driver {
	var program []string
	switch client {
	case "go-redis":
		return startGoRedis(t, port)
	case "ioredis", "GLIDE":
		program = []string{framework.NeedNodeJS(t, "e2e/libraries/node"), "../libraries/node/cluster.mjs"}
	case "redis-py":
		program = []string{testenv.Program(t, "python3-limits"), "../libraries/python_cluster.py"}
	case "redis-py8":
		program = []string{testenv.Program(t, "python3-lambda"), "../libraries/python_cluster.py"}
	case "Jedis", "Lettuce":
		program = framework.JavaProgram(t, "../jvm/drivers", "Shards")
	case "Lettuce6": // as Spring Boot 3 has it
		framework.JavaProgram(t, "../jvm/gateway", "")
		jars, _ := filepath.Glob("../jvm/gateway/target/dependency/lettuce-core-6.*.jar")
		if len(jars) == 0 {
			t.Fatal("the gateway no longer has Lettuce 6")
		}
		program = framework.JavaProgram(t, "../jvm/drivers", "Shards")
		classPath := &program[slices.Index(program, "-cp")+1]
		*classPath = jars[0] + ":" + *classPath
	}
	return framework.StartDriver(t, slices.Concat(program, []string{client, strconv.Itoa(port), password}, options)...)
}

// goRedis has a client for each use.
type goRedis map[string]*redis.ClusterClient

func startGoRedis(t *testing.T, port int) goRedis {
	g := goRedis{}
	for _, use := range []string{"throttle", "takeall", "takeall-routed", "pipeline", "multi"} {
		g[use] = redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{framework.Addr(port)}, Password: password})
		t.Cleanup(func() { g[use].Close() })
	}
	return g
}

func (g goRedis) Names() []string { return slices.Sorted(maps.Keys(g)) }

func (g goRedis) Ask(use, _, key string) string {
	count, err := g.hit(context.Background(), use, key)
	if err != nil {
		return "error " + err.Error()
	}
	return strconv.FormatInt(count, 10)
}

func (g goRedis) hit(ctx context.Context, use, key string) (count int64, err error) {
	const limit = 10_000
	increment := func(p redis.Pipeliner) error {
		reply := p.Incr(ctx, key)
		p.Expire(ctx, key, time.Hour)
		_, err := p.Exec(ctx)
		count = reply.Val()
		return err
	}
	switch r := g[use]; use {
	case "throttle":
		reply, err := r.Do(ctx, "CL.THROTTLE", key, limit-1, 1, 3600).Int64Slice()
		if err != nil {
			return 0, err
		}
		count = limit - reply[2]
	case "takeall", "takeall-routed":
		cmd := redis.NewSliceCmd(ctx, "RL.TAKEALL", 2, key, "10000/365d", key+":2", "10000/365d")
		if use == "takeall-routed" {
			cmd.SetFirstKeyPos(2)
		}
		if err := r.Process(ctx, cmd); err != nil {
			return 0, err
		}
		count = limit - cmd.Val()[4].([]any)[1].(int64)
	case "pipeline":
		err = increment(r.Pipeline())
	case "multi":
		err = increment(r.TxPipeline())
	}
	return count, err
}
