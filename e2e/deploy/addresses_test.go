//go:build deploy

package deploy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/base/peertls"
)

func awaitRefusal(p *framework.Process, texts ...string) {
	p.T.Helper()
	if code := p.Wait(time.Minute); code != 2 {
		p.T.Fatalf("%s exited with code %d, want 2", p.Name, code)
	}
	for _, text := range texts {
		p.AwaitLog(text)
	}
}

func TestDeploySharedFileWithWildcardsAndLateDNS(t *testing.T) {
	l, a, b, c := netns.ThreeHosts(t)
	text := "[peers]\ninsecure = true\n"
	for _, id := range []string{"a", "b", "c"} {
		text += fmt.Sprintf("[[node]]\nid = %q\nresp = '0.0.0.0:6380'\npeer = '%[1]s.test:7380'\n", id)
	}
	shared := l.Hub.WriteFile("shared.toml", text)
	wildcard := a.WriteFile("wildcard.toml", strings.Replace(text, "a.test", "0.0.0.0", 1))
	awaitRefusal(a.Serve("--node a --config "+wildcard), "wildcard", "advertise")

	l.Names.Delete(b.Name)
	l.Names.Store(c.Name, a.IP) // a stale record
	stopped := b.Serve("--node b --config " + shared)
	stopped.AwaitLog("does not resolve")
	stopped.Terminate()
	b.Serve("--node b --config " + shared).AwaitLog("does not resolve")
	c.Serve("--node c --config " + shared).AwaitLog("does not resolve")
	l.Names.Store(b.Name, b.IP)
	l.Names.Store(c.Name, c.IP)
	a.Serve("--node a --advertise a.test --config " + wildcard)
	l.ChargeEach(100, a, b, c)
}

func TestDeployGrowsFromLoopback(t *testing.T) {
	l, a, b, c := netns.ThreeHosts(t)
	first := a.Serve("--node a --listen 0.0.0.0:6380")
	l.Hub.AwaitCLI("take k 100/365d --json --id first --addr a.test:6380", `"remaining": 99\b`)
	const join = "--node b --listen b.test:6380 --peer-listen b.test:7380 --join a.test:6380"
	awaitRefusal(b.Serve(join), "--cluster-secret-file", "--peer-insecure")
	awaitRefusal(b.Serve(join+" --peer-insecure"), "start the members with")

	first.Terminate()
	first = a.Serve("--listen 0.0.0.0:6380 --peer-listen 0.0.0.0:7380 --peer-insecure")
	awaitRefusal(b.Serve(join+" --peer-insecure"), "the leader advertises", "--advertise")

	first.Terminate()
	a.Serve("--advertise a.test --peer-insecure")
	b.Serve(join + " --peer-insecure")
	awaitRefusal(c.Serve("--node c --join a.test:6380"), "--advertise")
	c.Serve("--node c --advertise c.test --peer-insecure --join a.test:6380")
	l.ChargeEach(99, b, c, a)
	l.Hub.AwaitCLI("cluster nodes --addr c.test:6380", `a\.test:7380`)
}

func TestDeployOneCommandLine(t *testing.T) {
	l, a, b, c := netns.ThreeHosts(t)
	line := "--peers a.test,b.test,c.test --cluster-secret-file " + l.Hub.WriteFile("secret", peertls.NewSecret())
	first, second := a.Serve(line), b.Serve(line)
	c.Serve(line)
	l.ChargeEach(100, a, b, c)

	// The node that bootstraps loses its volume, and comes back where it can find nobody.
	first.Kill()
	l.Hub.AwaitCLI("cluster nodes --addr b.test:6380", `(?m)^a .* unreachable\nb .* ok\nc .* ok$`)
	a = l.Add("a.test")
	a.Shell("ip link set eth0 down")
	a.Serve(line).AwaitLog("waiting for the cluster")
	a.AwaitCLI("cluster status", `role +waiting`)
	a.Shell("ip link set eth0 up")
	l.ChargeEach(97, a)

	d := l.Add("d.test")
	d.Serve(line + " --advertise d.test")
	second.Kill()
	b.Serve(line)
	l.ChargeEach(96, d, b)
}
