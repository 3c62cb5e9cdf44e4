//go:build compat

package compat

import (
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// The proxy relays to the nodes of a release, and numbers the batches of new connections once they are upgraded.
func TestReleaseBehindTheProxy(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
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
