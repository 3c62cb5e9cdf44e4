//go:build linux && deploy

package e2e

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// proxyOnHub starts a proxy, and returns a client of it that never retries.
func (l *lan) proxyOnHub(flags string) (*process, *redis.Client) {
	proxy := l.hub.start(nil, append([]string{tools.limitd, "proxy", "--listen", "127.0.0.1:6390"}, strings.Fields(flags)...)...)
	proxy.awaitLog("found the leader")
	l.names.Store("proxy", "127.0.0.1")
	client := redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:1", Password: "pw", Protocol: 2, MaxRetries: -1, ReadTimeout: time.Minute,
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return l.dial(ctx, network, "proxy:6390")
		},
	})
	l.t.Cleanup(func() { client.Close() })
	return proxy, client
}

func TestDeployLeaderDiesWhileDNSIsDown(t *testing.T) {
	t.Parallel()
	answer := func(code int32) func(*lan) { return func(l *lan) { l.dnsFault.Store(code) } }
	for name, breakDNS := range map[string]func(*lan){
		"SERVFAIL": answer(2), "NXDOMAIN": answer(3), "REFUSED": answer(5), "silent": answer(dropQueries),
		"closed": func(l *lan) { l.dns.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			l, a, b, c := threeHosts(t)
			const all = "a.test,b.test,c.test"
			var nodes []*process
			for _, h := range []*lanHost{a, b, c} {
				nodes = append(nodes, h.serve("--peer-insecure --peers "+all+" --advertise "+h.name))
			}
			l.chargeEach(100, a, b, c)
			proxy, client := l.proxyOnHub("--timeout 30s --addr " + all)
			eventually(t, time.Minute, "a leads", func() bool {
				l.hub.cli("cluster transfer a --addr " + all)
				out, _ := l.hub.cli("cluster status --json --addr a.test")
				return strings.Contains(out, `"role": "leader"`)
			})

			breakDNS(l)
			proxy.awaitLog("using its last addresses")
			nodes[0].kill()
			died := time.Now()
			reply, err := client.Do(t.Context(), "RL.TAKE", "k", "100/365d").Int64Slice()
			if err != nil || reply[2] != 96 {
				t.Fatalf("after the leader's death: %v, %v", reply, err)
			}
			t.Logf("admitted after %v", time.Since(died))
			for _, h := range []*lanHost{b, c} { // one of them forwards
				l.hub.awaitCLI("take k 100/365d --json --id last --addr "+h.ip, `"remaining": 95\b`)
			}
		})
	}
}

func TestDeployOneNameFollowsReplacedNodes(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	// These two have the lowest addresses, so they would be tried first.
	dead := l.add("dead.test")
	dead.sh("ip link set eth0 down")
	waiting := l.add("waiting.test")
	waiting.serve("--peer-insecure --advertise waiting.test --peers waiting.test,dead.test,absent.test")
	publish := func(hosts ...*lanHost) {
		var ips []string
		for _, h := range hosts {
			ips = append(ips, h.ip)
		}
		l.names.Store("limitd.test", strings.Join(ips, " "))
	}
	old := []*lanHost{l.add("a.test"), l.add("b.test"), l.add("c.test")}
	fresh := []*lanHost{l.add("d.test"), l.add("e.test"), l.add("f.test")}
	var leaving []*process
	for _, h := range old {
		leaving = append(leaving, h.serve("--peer-insecure --peers a.test,b.test,c.test --advertise "+h.name))
	}
	l.chargeEach(100, old...)
	for _, h := range fresh {
		h.serve("--peer-insecure --join a.test --advertise " + h.name + " --node " + h.name[:1])
	}
	l.chargeEach(97, fresh...)
	publish(old...)
	proxy, client := l.proxyOnHub("--timeout 10s --addr limitd.test")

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
		eventually(t, time.Minute, "100 more admissions", func() bool { return admitted.Load() >= goal })
	}

	publish(dead, waiting) // the old nodes have left DNS, and the new ones are not yet in it
	eventually(t, 5*time.Second, "the proxy sees the change while all its nodes are up", func() bool {
		return strings.Contains(proxy.out.String(), waiting.ip+":6380")
	})
	progress()
	publish(append(fresh, dead, waiting, old[0])...) // one record stays stale
	for i, h := range old {
		eventually(t, time.Minute, h.name+" leaves", func() bool {
			_, err := l.hub.cli("cluster leave --addr " + h.name)
			return err == nil || !leaving[i].running()
		})
	}
	for _, p := range leaving {
		p.wait(time.Minute)
	}
	progress()
	stop()
	load.Wait()

	if out, _ := l.hub.cli("cluster leave --addr limitd.test"); !strings.Contains(out, "must name only the node") {
		t.Errorf("cluster leave with the name of all nodes printed %q", out)
	}
	for command, want := range map[string]string{
		"take load " + deployLimit + " --json": fmt.Sprintf(`"remaining": %d,`, 100000-admitted.Load()-1),
		"cluster wait d e f":                   "caught up",
		"cluster nodes":                        "leader",
		"backup --dir . --keep 1":              ".snapshot",
	} {
		if out, err := l.hub.cli(command + " --addr limitd.test"); err != nil || !strings.Contains(out, want) {
			t.Errorf("limitd %s: %v, want %s in:\n%s", command, err, want, out)
		}
	}
}

func TestDeployOneNameIsVerifiedByTLS(t *testing.T) {
	l, a, b, _ := threeHosts(t)
	cert, key := selfSigned(t, "DNS:limitd.test")
	b.serve("--listen 0.0.0.0:6380 --tls-cert " + cert + " --tls-key " + key)
	l.names.Store("limitd.test", a.ip+" "+b.ip)
	l.names.Store("other.test", a.ip+" "+b.ip)
	l.hub.awaitCLI("take k 5/1d --json --addr limitd.test --cacert "+cert, `"remaining"`)
	l.hub.awaitCLI("backup --dir . --keep 1 --addr limitd.test --cacert "+cert, `\.snapshot`)
	l.hub.awaitCLI("take k 5/1d --addr other.test --cacert "+cert, "not other.test.*LIMITD_SNI")

	// The health check of docs/aws.md.
	env := append([]string{"LIMITD_CACERT=" + readText(t, cert), "LIMITD_SNI=limitd.test"}, lanPassword...)
	if out, err := b.run(env, tools.limitd, "health", "--sticky", "--addr", "127.0.0.1"); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
