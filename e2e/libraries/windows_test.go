//go:build libraries

package libraries

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// startWithProxy starts three nodes and a proxy, and returns the proxy's address too.
func startWithProxy(t *testing.T) (*framework.Cluster, string) {
	c := framework.StartPatientCluster(t, 3)
	var addresses []string
	for _, node := range c.Nodes {
		framework.Eventually(t, time.Minute, "the feature level", func() bool { return node.Client.WritesEntry() == framework.ThisEntry })
		addresses = append(addresses, node.Addr)
	}
	proxy := framework.ReserveAddr(t, 1)
	framework.Launch(t, t.TempDir(), "proxy", "proxy", "--addr", strings.Join(addresses, ","), "--listen", proxy)
	r := framework.Dial(t, proxy)
	framework.Eventually(t, time.Minute, "the proxy", func() bool { return r.Exists(t.Context(), "ready").Err() == nil })
	return c, proxy
}

// WindowRateLimiter watches and reads a key for each second of its window.
func TestDramatiqWithLongWindows(t *testing.T) {
	c, proxy := startWithProxy(t)
	stores := map[string]string{"redis": launchRedis(t), "leader": c.Leader().Addr, "follower": c.Others(c.Leader())[0].Addr, "proxy": proxy}
	for store, address := range stores {
		t.Run(store, func(t *testing.T) {
			d := framework.StartDriver(t, testenv.Program(t, "python3-frameworks"), "python_dramatiq.py", framework.PortOf(address))
			for _, size := range []struct{ window, key int }{{300, 20}, {3600, 40}, {3600, 800}} {
				key := store + strings.Repeat("k", size.key-len(store))
				// Every second has a key, and one near the start of the window has a call.
				counts := map[string]any{}
				now := int(time.Now().Unix())
				for age := range size.window {
					counts[fmt.Sprint(key, "@", now-age)] = 0
				}
				counts[fmt.Sprint(key, "@", now-size.window+120)] = 1
				if err := framework.Dial(t, address).MSet(t.Context(), counts).Err(); err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				wantHits(t, d, fmt.Sprint("Dramatiq,window,", size.window), key, "allow allow deny")
				t.Logf("%+v: %v a call", size, time.Since(began)/3)
			}
		})
	}
}

// The watch of an hour's window outlives the leader, and still notices a change.
func TestLongWatchOutlivesTheLeader(t *testing.T) {
	c, proxy := startWithProxy(t)
	ctx := t.Context()
	leader := c.Leader()
	follower := c.Others(leader)[0]
	var afterwards []func()
	for _, address := range []string{follower.Addr, proxy} {
		for _, want := range []error{nil, redis.TxFailedErr} {
			key := func(i int) string { return fmt.Sprintf("%s:%v@%060d", address, want, i) }
			watch := []any{"WATCH"}
			for i := range 3600 {
				watch = append(watch, key(i))
			}
			conn := framework.Dial(t, address).Conn()
			if err := conn.Do(ctx, watch...).Err(); err != nil {
				t.Fatal(err)
			}
			afterwards = append(afterwards, func() {
				if want != nil {
					framework.WantReply(t, follower.Client, "1", "INCR", key(3599))
				}
				_, err := conn.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key(0)).Err() })
				if err != want {
					t.Errorf("EXEC at %s: %v, want %v", address, err, want)
				}
			})
		}
	}
	leader.Kill()
	framework.Eventually(t, time.Minute, "a new leader", func() bool { return follower.Client.Incr(ctx, "ready").Err() == nil })
	for _, finish := range afterwards {
		finish()
	}
}
