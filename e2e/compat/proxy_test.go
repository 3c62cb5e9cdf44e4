//go:build compat

package e2e

import (
	"strings"
	"testing"
	"time"
)

// The proxy relays to the nodes of a release, and numbers the batches of new connections once they are upgraded.
func TestReleaseBehindTheProxy(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		c := rel.start(t, 1, "")
		nd, ports := c.nodes[0], reservePorts(t, 2)
		metrics := "http://" + addr(ports[1]) + "/metrics"
		proxy := launch(t, c.dir, "proxy", "proxy", "--addr", nd.resp, "--listen", addr(ports[0]), "--http-listen", addr(ports[1]), "--timeout", "30s")
		eventually(t, 20*time.Second, "the proxy's warning", func() bool { return strings.Contains(proxy.out.String(), "cannot resend") })
		dial(t, addr(ports[0])).mustThrottle("k", 9, 1, 3600, 1)
		awaitHTTP(t, metrics, 200, "limitd_proxy_relayed_clients 1")

		nd.terminate()
		c.start(nd)
		awaitHTTP(t, metrics, 200, "limitd_proxy_can_resend 1")
		client := dial(t, addr(ports[0]))
		client.mustThrottle("k", 9, 1, 3600, 1)
		nd.kill()
		c.start(nd)
		if reply := client.mustThrottle("k", 9, 1, 3600, 1); reply[2] != 7 {
			t.Errorf("after three calls: %v", reply)
		}
		awaitHTTP(t, metrics, 200, "limitd_proxy_relayed_clients 0")
	})
}
