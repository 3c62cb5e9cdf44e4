//go:build compat

package compat

import (
	"syscall"
	"testing"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// 0.8.0 is the last release without grants. With either majority, a leader of each build hands over and hangs.
// Each write goes through one build's proxy, and a read through the other's must show it.
func TestReleaseMixedClusterStaysExact(t *testing.T) {
	runReleasesIf(t, func(rel release) bool { return rel.commit == "7a2178a" }, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		proxies := []proxy{startProxy(t, rel.bin, c), startProxy(t, framework.Binary, c)}
		counters := framework.Counters{T: t}
		defer counters.Stop()
		counters.Start("write and read", func(n int64) error {
			got, err := proxies[n%2].client.Incr(t.Context(), "k").Result()
			if err == nil && got == n {
				got, err = proxies[1-n%2].client.Get(t.Context(), "k").Int64()
			}
			return framework.CompareCount(got, n, err)
		})
		for _, upgraded := range c.Nodes[:2] {
			upgraded.Terminate()
			c.StartAll()
			for _, leader := range []*framework.Node{upgraded, c.Nodes[2]} {
				c.MakeLeader(leader)
				counters.AwaitProgress()
				testenv.Must(t, leader.Cmd.Process.Signal(syscall.SIGSTOP))
				counters.AwaitProgress()
				testenv.Must(t, leader.Cmd.Process.Signal(syscall.SIGCONT))
				c.AwaitFollower(leader)
			}
		}
	})
}
