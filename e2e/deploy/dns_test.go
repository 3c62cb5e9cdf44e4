//go:build deploy

package deploy

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
)

func TestDeployLeaderDiesWhileDNSIsDown(t *testing.T) {
	t.Parallel()
	answer := func(code int32) func(*netns.LAN) { return func(l *netns.LAN) { l.DNSFault.Store(code) } }
	for name, breakDNS := range map[string]func(*netns.LAN){
		"SERVFAIL": answer(2), "NXDOMAIN": answer(3), "REFUSED": answer(5), "silent": answer(netns.DropQueries),
		"closed": func(l *netns.LAN) { l.DNS.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			l, a, b, c := netns.ThreeHosts(t)
			const all = "a.test,b.test,c.test"
			var nodes []*framework.Process
			for _, h := range []*netns.Host{a, b, c} {
				nodes = append(nodes, h.Serve("--peer-insecure --peers "+all+" --advertise "+h.Name))
			}
			l.ChargeEach(100, a, b, c)
			proxy, client := proxyOnHub(l, "--timeout 30s --addr "+all)
			framework.Eventually(t, time.Minute, "a leads", func() bool {
				l.Hub.CLI("cluster transfer a --addr " + all)
				out, _ := l.Hub.CLI("cluster status --json --addr a.test")
				return strings.Contains(out, `"role": "leader"`)
			})

			breakDNS(l)
			proxy.AwaitLog("using its last addresses")
			nodes[0].Kill()
			died := time.Now()
			reply, err := client.Do(t.Context(), "RL.TAKE", "k", "100/365d").Int64Slice()
			if err != nil || reply[2] != 96 {
				t.Fatalf("after the leader's death: %v, %v", reply, err)
			}
			t.Logf("admitted after %v", time.Since(died))
			for _, h := range []*netns.Host{b, c} { // one of them forwards
				l.Hub.AwaitCLI("take k 100/365d --json --id last --addr "+h.IP, `"remaining": 95\b`)
			}
		})
	}
}

func TestDeployOneNameFollowsReplacedNodes(t *testing.T) {
	t.Parallel()
	l := netns.NewLAN(t)
	// These two have the lowest addresses, so they would be tried first.
	dead := l.Add("dead.test")
	dead.Shell("ip link set eth0 down")
	waiting := l.Add("waiting.test")
	waiting.Serve("--peer-insecure --advertise waiting.test --peers waiting.test,dead.test,absent.test")
	publish := func(hosts ...*netns.Host) {
		var ips []string
		for _, h := range hosts {
			ips = append(ips, h.IP)
		}
		l.Names.Store("limitd.test", strings.Join(ips, " "))
	}
	old := []*netns.Host{l.Add("a.test"), l.Add("b.test"), l.Add("c.test")}
	fresh := []*netns.Host{l.Add("d.test"), l.Add("e.test"), l.Add("f.test")}
	var leaving []*framework.Process
	for _, h := range old {
		leaving = append(leaving, h.Serve("--peer-insecure --peers a.test,b.test,c.test --advertise "+h.Name))
	}
	l.ChargeEach(100, old...)
	for _, h := range fresh {
		h.Serve("--peer-insecure --join a.test --advertise " + h.Name + " --node " + h.Name[:1])
	}
	l.ChargeEach(97, fresh...)
	publish(old...)
	proxy, client := proxyOnHub(l, "--timeout 10s --addr limitd.test")

	var admitted atomic.Int64
	var load sync.WaitGroup
	loading, stop := context.WithTimeout(t.Context(), 3*time.Minute)
	defer load.Wait()
	defer stop()
	for range 3 {
		load.Go(func() {
			for ; loading.Err() == nil; time.Sleep(10 * time.Millisecond) {
				if err := client.Do(t.Context(), "RL.TAKE", "load", deployLimit).Err(); err != nil {
					t.Errorf("a client got %v", err)
					return
				}
				admitted.Add(1)
			}
		})
	}
	progress := func() {
		goal := admitted.Load() + 100
		framework.Eventually(t, time.Minute, "100 more admissions", func() bool { return admitted.Load() >= goal })
	}

	publish(dead, waiting) // the old nodes have left DNS, and the new ones are not yet in it
	framework.Eventually(t, 5*time.Second, "the proxy sees the change while all its nodes are up", func() bool {
		return strings.Contains(proxy.Out.String(), waiting.IP+":6380")
	})
	progress()
	publish(append(fresh, dead, waiting, old[0])...) // one record stays stale
	for i, h := range old {
		framework.Eventually(t, time.Minute, h.Name+" leaves", func() bool {
			_, err := l.Hub.CLI("cluster leave --addr " + h.Name)
			return err == nil || !leaving[i].Running()
		})
	}
	for _, p := range leaving {
		p.Wait(time.Minute)
	}
	progress()
	stop()
	load.Wait()

	if out, _ := l.Hub.CLI("cluster leave --addr limitd.test"); !strings.Contains(out, "must name only the node") {
		t.Errorf("cluster leave with the name of all nodes printed %q", out)
	}
	for command, want := range map[string]string{
		"take load " + deployLimit + " --json": fmt.Sprintf(`"remaining": %d,`, 100000-admitted.Load()-1),
		"cluster wait d e f":                   "caught up",
		"cluster nodes":                        "leader",
		"backup --dir . --keep 1":              ".snapshot",
	} {
		if out, err := l.Hub.CLI(command + " --addr limitd.test"); err != nil || !strings.Contains(out, want) {
			t.Errorf("limitd %s: %v, want %s in:\n%s", command, err, want, out)
		}
	}
}

func TestDeployOneNameIsVerifiedByTLS(t *testing.T) {
	l, a, b, _ := netns.ThreeHosts(t)
	cert, key := selfSigned(t, "DNS:limitd.test")
	b.Serve("--listen 0.0.0.0:6380 --tls-cert " + cert + " --tls-key " + key)
	l.Names.Store("limitd.test", a.IP+" "+b.IP)
	l.Names.Store("other.test", a.IP+" "+b.IP)
	l.Hub.AwaitCLI("take k 5/1d --json --addr limitd.test --cacert "+cert, `"remaining"`)
	l.Hub.AwaitCLI("backup --dir . --keep 1 --addr limitd.test --cacert "+cert, `\.snapshot`)
	l.Hub.AwaitCLI("take k 5/1d --addr other.test --cacert "+cert, "not other.test.*LIMITD_SNI")
}
