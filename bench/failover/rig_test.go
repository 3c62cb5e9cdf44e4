//go:build failover

package failover

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

// setup is one way to run limitd.
type setup struct {
	name     string
	previous bool // the last release, in place of this tree
	reads    bool // each call has a read beside it
	async    bool
	zones    bool   // round trips of 1 ms and TLS between the nodes, and syncs that take 2 ms longer
	silence  string // --silence-timeout, if not the default
	faults   []string
}

// rig is three nodes and their proxies.
type rig struct {
	*store
	setup
	binary  string
	proxies int
	keys    atomic.Int64 // each call has its own
}

func startRig(t *testing.T, su setup) *rig {
	r := &rig{store: &store{t: t, lan: netns.NewLAN(t)}, setup: su, binary: framework.Binary}
	if su.previous {
		if *previous == "" {
			t.Fatal("this test needs -previous")
		}
		r.binary = *previous
	}
	serve := []string{r.binary, "serve", "--silence-timeout", cmp.Or(su.silence, "300ms")}
	if su.async {
		serve = append(serve, "--durability", "async")
	}
	if su.zones {
		testenv.Program(t, "strace")
		r.delay = 400 * time.Microsecond // the rest of half a round trip goes to waking up
		slowSyncs := strings.Fields("strace -D -f --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=2000")
		serve = append(slowSyncs, append(serve, "--cluster-secret-file", r.lan.Hub.WriteFile("secret", rand.Text()+rand.Text()))...)
	} else {
		serve = append(serve, "--peer-insecure")
	}
	r.startNodes(serve...)
	r.lan.Names.Store("proxy.test", "127.0.0.1")
	return r
}

// startProxy returns the client of a new proxy. It never repeats a call.
func (r *rig) startProxy(timeout time.Duration) *redis.Client {
	r.proxies++
	port := fmt.Sprint(":", 7000+r.proxies)
	proxy := r.lan.Hub.Start(nil, r.binary, "proxy", "--addr", nodeAddrs, "--listen", "127.0.0.1"+port)
	proxy.AwaitLog("found the leader")
	client := redis.NewClient(&redis.Options{
		Addr: "proxy.test" + port, Password: "pw", Dialer: r.lan.Dial, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, ReadTimeout: timeout, PoolSize: 1000,
	})
	r.t.Cleanup(func() { client.Close() })
	must(r.t, client.Ping(r.t.Context()).Err())
	return client
}

// charge makes a call, and returns for how many milliseconds it has waited since it was due.
func (r *rig) charge(client *redis.Client, due time.Time) float64 {
	if count, err := client.Incr(r.t.Context(), fmt.Sprint(r.keys.Add(1))).Result(); count != 1 {
		r.t.Errorf("%s: the call of %s got %d, %v", r.name, due.Format("15:04:05.000"), count, err)
		span := timing.Since(due)
		r.t.Cleanup(func() { r.t.Logf("the machine stalled for %v during that call", timing.Machine().Longest(span)) })
	}
	return time.Since(due).Seconds() * 1000
}

// load makes calls at callRate, whether or not earlier ones have returned. stop returns them, in Unix milliseconds.
func (r *rig) load(client *redis.Client) (stop func() run) {
	var (
		stopped atomic.Bool
		running sync.WaitGroup
		mu      sync.Mutex
		calls   run
	)
	running.Go(func() {
		for !stopped.Load() {
			const every = time.Second / callRate
			time.Sleep(time.Until(time.Now().Truncate(every).Add(every)))
			due := time.Now()
			running.Go(func() {
				waited := r.charge(client, due)
				mu.Lock()
				calls = append(calls, call{Due: float64(due.UnixMilli()), Ended: float64(due.UnixMilli()) + waited})
				mu.Unlock()
				if r.reads {
					if err := client.Exists(r.t.Context(), "1").Err(); err != nil {
						r.t.Errorf("%s: a read got %v", r.name, err)
					}
				}
			})
		}
	})
	return func() run {
		stopped.Store(true)
		running.Wait()
		return calls
	}
}

// audit checks that each call after so many has counted once.
func (r *rig) audit(client *redis.Client, after int64, mayForget bool) {
	var keys []string
	for key := after + 1; key <= r.keys.Load(); key++ {
		keys = append(keys, fmt.Sprint(key))
	}
	for some := range slices.Chunk(keys, 500) {
		counts, err := client.MGet(r.t.Context(), some...).Result()
		must(r.t, err)
		for i, count := range counts {
			if count != "1" && !(count == nil && mayForget) {
				r.t.Errorf("%s: call %s has the count %v", r.name, some[i], count)
			}
		}
	}
}
