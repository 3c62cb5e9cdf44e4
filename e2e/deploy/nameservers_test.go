//go:build deploy

package deploy

import (
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
)

// silenceFirstNameServer lists a name server whose packets vanish before the working one. As in
// Kubernetes, each name is first tried in three search domains.
func silenceFirstNameServer(hosts ...*netns.Host) {
	for _, h := range hosts {
		h.Shell("ip neigh add 10.77.0.250 lladdr 02:00:00:00:00:fa dev $(ip route | cut -d' ' -f3)")
		h.WriteFile("resolv.conf", "nameserver 10.77.0.250\nnameserver 10.77.0.1\nsearch x.test y.test z.test\noptions ndots:5\n")
	}
}

func TestDeployPeersWithASilentNameServer(t *testing.T) {
	l, a, b, c := netns.ThreeHosts(t)
	d := l.Add("d.test")
	silenceFirstNameServer(l.Hub, a, b, c, d)
	const all = "a.test,b.test,c.test"
	for _, h := range []*netns.Host{a, b, c} {
		h.Serve("--peer-insecure --peers " + all + " --advertise " + h.Name)
	}
	d.Serve("--peer-insecure --join a.test --advertise d.test --node d")
	l.ChargeEach(100, a, b, c, d)

	began := time.Now()
	_, client := proxyOnHub(l, "--addr "+all)
	if reply, err := client.Do(t.Context(), "RL.TAKE", "k", "100/365d").Int64Slice(); err != nil || reply[2] != 95 {
		t.Errorf("through the proxy: %v, %v", reply, err)
	}
	t.Logf("a new proxy answered after %v", time.Since(began))
	framework.CheckLatency(t, "a new proxy's first answer", 5*time.Second, time.Since(began), began)

	began = time.Now()
	if out, err := l.Hub.CLI("cluster nodes --addr a.test"); err != nil || strings.Count(out, " ok\n") != 4 {
		t.Errorf("cluster nodes: %v\n%s", err, out)
	}
	t.Logf("cluster nodes took %v", time.Since(began))

	d.Start(nil, "redis-server", "--bind", d.IP, "--protected-mode", "no", "--save", "").AwaitLog("Ready to accept")
	d.Shell("redis-cli -h $1 set imported 1", d.IP)
	if out, err := l.Hub.CLI("import redis redis://d.test:6379 --match * --addr a.test"); err != nil {
		t.Errorf("import redis: %v\n%s", err, out)
	}
}

func TestDeployDiscoveryWithASilentNameServer(t *testing.T) {
	l, a, b, c := netns.ThreeHosts(t)
	silenceFirstNameServer(l.Hub, a, b, c)
	l.Names.Store("limitd.test", a.IP+" "+b.IP+" "+c.IP)
	for _, h := range []*netns.Host{a, b, c} {
		h.Serve("--peer-insecure --discover limitd.test --advertise " + h.Name + " --node " + h.Name[:1])
	}
	framework.Eventually(t, time.Minute, "cluster init succeeds", func() bool {
		_, err := l.Hub.CLI("cluster init --addr limitd.test")
		return err == nil
	})
	l.ChargeEach(100, a, b, c)
}
