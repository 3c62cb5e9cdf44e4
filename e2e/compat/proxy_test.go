//go:build compat

package compat

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
)

// The proxy relays to nodes without slots, and numbers the batches of new connections once they are upgraded.
func TestReleaseBehindTheProxy(t *testing.T) {
	t.Parallel()
	lacksSlots := func(rel release) bool { return rel.entry < slotsEntry }
	runReleasesIf(t, lacksSlots, func(t *testing.T, rel release) {
		c := rel.start(t, 1, "")
		nd, ports := c.Nodes[0], framework.ReservePorts(t, 2)
		metrics := "http://" + framework.Addr(ports[1]) + "/metrics"
		proxy := framework.Launch(t, c.Dir, "proxy", "proxy", "--addr", nd.Addr, "--listen", framework.Addr(ports[0]), "--http-listen", framework.Addr(ports[1]), "--timeout", "30s")
		framework.Eventually(t, 20*time.Second, "the proxy's warning", func() bool { return strings.Contains(proxy.Out.String(), "cannot resend") })
		framework.Dial(t, framework.Addr(ports[0])).MustThrottle("k", 9, 1, 3600, 1)
		framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_relayed_clients 1")

		nd.Terminate()
		c.Start(nd)
		framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_can_resend 1")
		client := framework.Dial(t, framework.Addr(ports[0]))
		client.MustThrottle("k", 9, 1, 3600, 1)
		nd.Kill()
		c.Start(nd)
		if reply := client.MustThrottle("k", 9, 1, 3600, 1); reply[2] != 7 {
			t.Errorf("after three calls: %v", reply)
		}
		framework.AwaitHTTP(t, metrics, 200, "limitd_proxy_relayed_clients 0")
	})
}

// A proxy of each build serves a client while the leader is killed again and again. The nodes are first
// those of the release, then mixed, and then all of this build.
func TestReleaseProxiesSurviveRollingUpgrade(t *testing.T) {
	forEachReleaseSince(t, slotsEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		nodes := c.Nodes[0].Addr + "," + c.Nodes[1].Addr + "," + c.Nodes[2].Addr
		counters := framework.Counters{T: t}
		defer counters.Stop()
		for name, bin := range map[string]string{"old-proxy": rel.bin, "new-proxy": framework.Binary} {
			listen, http := framework.ReserveAddr(t, 1), framework.ReserveAddr(t, 1)
			framework.LaunchProgram(t, bin, nil, c.Dir, name, "proxy", "--addr", nodes, "--listen", listen, "--http-listen", http, "--timeout", "30s")
			framework.AwaitHTTP(t, "http://"+http+"/metrics", 200, "limitd_proxy_can_resend 1")
			// The count is in database 3, so it is right only if the session's state moves too.
			client := redis.NewClient(&redis.Options{Addr: listen, DB: 3, MaxRetries: -1, ReadTimeout: time.Minute})
			t.Cleanup(func() { client.Close() })
			counters.Start(name, func(n int64) error {
				got, err := client.Incr(t.Context(), name).Result()
				return framework.CompareCount(got, n, err)
			})
		}
		for _, nd := range append(c.Nodes[:3:3], c.Nodes[0]) {
			c.MakeLeader(nd)
			counters.AwaitProgress()
			nd.Kill()
			counters.AwaitProgress()
			c.StartAll()
		}
	})
}
