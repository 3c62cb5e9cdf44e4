//go:build linux && deploy

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/internal/base/peertls"
)

func (p *process) awaitRefusal(texts ...string) {
	p.t.Helper()
	if code := p.wait(time.Minute); code != 2 {
		p.t.Fatalf("%s exited with code %d, want 2", p.name, code)
	}
	for _, text := range texts {
		p.awaitLog(text)
	}
}

func TestDeploySharedFileWithWildcardsAndLateDNS(t *testing.T) {
	l, a, b, c := threeHosts(t)
	text := "[peers]\ninsecure = true\n"
	for _, id := range []string{"a", "b", "c"} {
		text += fmt.Sprintf("[[node]]\nid = %q\nresp = '0.0.0.0:6380'\npeer = '%[1]s.test:7380'\n", id)
	}
	shared := l.hub.write("shared.toml", text)
	wildcard := a.write("wildcard.toml", strings.Replace(text, "a.test", "0.0.0.0", 1))
	a.serve("--node a --config "+wildcard).awaitRefusal("wildcard", "advertise")

	l.names.Delete(b.name)
	l.names.Store(c.name, a.ip) // a stale record
	stopped := b.serve("--node b --config " + shared)
	stopped.awaitLog("does not resolve")
	stopped.terminate()
	b.serve("--node b --config " + shared).awaitLog("does not resolve")
	c.serve("--node c --config " + shared).awaitLog("does not resolve")
	l.names.Store(b.name, b.ip)
	l.names.Store(c.name, c.ip)
	a.serve("--node a --advertise a.test --config " + wildcard)
	l.chargeEach(100, a, b, c)
}

func TestDeployGrowsFromLoopback(t *testing.T) {
	l, a, b, c := threeHosts(t)
	first := a.serve("--node a --listen 0.0.0.0:6380")
	l.hub.awaitCLI("take k 100/365d --json --id first --addr a.test:6380", `"remaining": 99\b`)
	const join = "--node b --listen b.test:6380 --peer-listen b.test:7380 --join a.test:6380"
	b.serve(join).awaitRefusal("--cluster-secret-file", "--peer-insecure")
	b.serve(join + " --peer-insecure").awaitRefusal("start the members with")

	first.terminate()
	first = a.serve("--listen 0.0.0.0:6380 --peer-listen 0.0.0.0:7380 --peer-insecure")
	b.serve(join+" --peer-insecure").awaitRefusal("the leader advertises", "--advertise")

	first.terminate()
	a.serve("--advertise a.test --peer-insecure")
	b.serve(join + " --peer-insecure")
	c.serve("--node c --join a.test:6380").awaitRefusal("--advertise")
	c.serve("--node c --advertise c.test --peer-insecure --join a.test:6380")
	l.chargeEach(99, b, c, a)
	l.hub.awaitCLI("cluster nodes --addr c.test:6380", `a\.test:7380`)
}

func TestDeployOneCommandLine(t *testing.T) {
	l, a, b, c := threeHosts(t)
	line := "--peers a.test,b.test,c.test --cluster-secret-file " + l.hub.write("secret", peertls.NewSecret())
	first, second := a.serve(line), b.serve(line)
	c.serve(line)
	l.chargeEach(100, a, b, c)

	// The node that bootstraps loses its volume, and comes back where it can find nobody.
	first.kill()
	l.hub.awaitCLI("cluster nodes --addr b.test:6380", `(?m)^a .* unreachable\nb .* ok\nc .* ok$`)
	a = l.add("a.test")
	a.sh("ip link set eth0 down")
	a.serve(line).awaitLog("waiting for the cluster")
	a.awaitCLI("cluster status", `role +waiting`)
	a.sh("ip link set eth0 up")
	l.chargeEach(97, a)

	d := l.add("d.test")
	d.serve(line + " --advertise d.test")
	second.kill()
	b.serve(line)
	l.chargeEach(96, d, b)
}
