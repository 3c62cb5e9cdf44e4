//go:build shards

package shards

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
)

const (
	callerSuffix = ":caller"
	patience     = 3 * time.Minute // covers a pause with a fault at each step
	callerPace   = 80 * time.Millisecond
)

// charges are the ways to add one to a key. Each returns the new count.
var charges = map[string]func(context.Context, framework.Client, string) (int64, error){
	"INCR": func(ctx context.Context, c framework.Client, key string) (int64, error) {
		return c.Incr(ctx, key).Result()
	},
	"CL.THROTTLE": func(_ context.Context, c framework.Client, key string) (int64, error) {
		reply, err := c.Throttle(key, 100_000, 1, 7200, 1)
		return reply[1] - reply[2], err
	},
	"script": func(ctx context.Context, c framework.Client, key string) (int64, error) {
		return c.Eval(ctx, "return redis.call('RPUSH', KEYS[1], 'x')", []string{key}).Int64()
	},
	"undeclared": func(ctx context.Context, c framework.Client, key string) (int64, error) {
		return c.Eval(ctx, "return redis.call('HINCRBY', ARGV[1], 'n', 1)", nil, key).Int64()
	},
}

// witness checks that each call counts once, and that no key has two owners.
type witness struct {
	framework.Counters
	// The ports of two proxies. One resends through any fault, and the other does not wait long for moving keys.
	patient, hasty []framework.Client
	outage         atomic.Bool              // a shard is gone, so that calls may fail in any way
	newest         map[string]*atomic.Int64 // by tag: the highest shard that has served it
}

func (p proxy) dialPorts() (ports []framework.Client) {
	for i := range maxShards {
		ports = append(ports, framework.Client{T: p.T, Client: dial(p.T, p.addr(i), nil).WithTimeout(patience)})
	}
	return ports
}

// startWitness starts a caller for each tag and each kind of charge.
func startWitness(t *testing.T, patient, hasty proxy) *witness {
	w := &witness{Counters: framework.Counters{T: t}, patient: patient.dialPorts(), hasty: hasty.dialPorts(), newest: map[string]*atomic.Int64{}}
	for _, tag := range tags {
		w.newest[tag] = new(atomic.Int64)
	}
	for _, tag := range tags {
		for kind := range charges {
			w.startCaller(tag, kind)
		}
	}
	t.Cleanup(func() {
		patient.Kill() // ends the calls that wait
		w.Stop()
	})
	w.AwaitProgress()
	return w
}

// startCaller follows redirects, and repeats a call that was refused. A refused call must not have counted.
func (w *witness) startCaller(tag, kind string) {
	key, at, ctx := tag+kind+callerSuffix, 0, w.T.Context()
	w.Start(key, func(n int64) error {
		for {
			time.Sleep(callerPace)
			var count int64
			err := w.observe(tag, at, kind, func() (err error) {
				count, err = charges[kind](ctx, w.patient[at], key)
				return err
			})
			switch code := framework.ErrorCode(err); {
			case ctx.Err() != nil:
				return nil
			case code == "MOVED":
				at = slices.IndexFunc(w.patient, func(c framework.Client) bool { return strings.HasSuffix(err.Error(), c.Options().Addr) })
			case code == "BUSY", err != nil && w.outage.Load():
			default:
				return framework.CompareCount(count, n, err)
			}
		}
	})
}

// observe makes a call at a shard. Slots move only to higher shards, so it must fail once one of those has served the tag.
func (w *witness) observe(tag string, shard int, what string, call func() error) error {
	newest := w.newest[tag]
	before := newest.Load()
	if err := call(); err != nil {
		return err
	}
	if int64(shard) < before && !w.T.Failed() {
		w.T.Errorf("%s has two owners: shard %d has served a call (%s) after shard %d", tag, shard, what, before)
	}
	for before < int64(shard) && !newest.CompareAndSwap(before, int64(shard)) {
		before = newest.Load()
	}
	return nil
}

// probe tries every tag at every shard, whoever owns it: charges at its port, and a read at each of its nodes.
// It returns the shards that served each tag.
func (w *witness) probe(ports []framework.Client, all []*shard) map[string][]int {
	var mu sync.Mutex
	owners, ctx := map[string][]int{}, w.T.Context()
	for i, sh := range slices.Backward(all) {
		var calls sync.WaitGroup
		try := func(tag, what string, call func() error) {
			calls.Go(func() {
				err := w.observe(tag, i, what, call)
				mu.Lock()
				defer mu.Unlock()
				if err == nil && !slices.Contains(owners[tag], i) {
					owners[tag] = append(owners[tag], i)
				}
			})
		}
		for _, tag := range tags {
			for kind, charge := range charges {
				try(tag, kind, func() error {
					_, err := charge(ctx, ports[i], tag+kind)
					return err
				})
			}
			for _, nd := range sh.Nodes {
				if isShard(nd) {
					try(tag, "a read at "+nd.ID, func() error { return nd.Client.Exists(ctx, tag).Err() })
				}
			}
		}
		calls.Wait()
	}
	return owners
}

// isShard reports whether a node has a map. Until then, a new cluster answers for any key, but no proxy leads to it.
func isShard(nd *framework.Node) bool {
	return nd.Running() && nd.Client.Status()["ready"] == int64(1) && nodeInfo(nd).State != nil
}
