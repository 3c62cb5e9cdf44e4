//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testcert"
)

// As on ECS, nodes, the proxy and the command line get all their secrets as variables.
func TestSecretsComeAsVariables(t *testing.T) {
	t.Parallel()
	text := func(file string) string {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	c := newCluster(t, 3, patientLimits)
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	env := []string{
		"LIMITD_PASSWORDS=s3cret-old\ns3cret-new", "LIMITD_PASSWORD=s3cret-new",
		"LIMITD_TLS_CERT=" + text(cert.CertFile), "LIMITD_TLS_KEY=" + text(cert.KeyFile), "LIMITD_TLS_CLIENT_CA=" + text(ca.CertFile),
		"LIMITD_CERT=" + text(cert.CertFile), "LIMITD_KEY=" + text(cert.KeyFile), "LIMITD_CACERT=" + text(ca.CertFile),
		"LIMITD_LOG_LEVEL=debug",
	}
	var all []*process
	start := func(secrets string, args ...string) *process {
		p := launchBinary(t, tools.limitd, append(env, "LIMITD_CLUSTER_SECRET="+secrets), c.dir, args[0], args...)
		all = append(all, p)
		return p
	}
	awaitHealthy := func(nd *node) {
		t.Helper()
		eventually(t, time.Minute, nd.id+" is healthy", func() bool { return start("", "health", "--addr", nd.resp).wait(time.Minute) == 0 })
	}
	awaitOutput := func(p *process, want string) {
		t.Helper()
		eventually(t, time.Minute, want, func() bool { return strings.Contains(p.out.String(), want) })
	}

	old := peertls.NewSecret()
	next := peertls.NewSecret()
	for i, secrets := range []string{old + " " + next, next + "\n" + old, old} {
		c.nodes[i].process = start(secrets, c.nodes[i].args...)
	}
	for _, nd := range c.nodes {
		awaitHealthy(nd)
	}
	last := c.nodes[2]
	last.kill()
	awaitHealthy(c.nodes[0])
	recoverArgs := []string{"recover", "--data-dir", last.data, "--peers", c.file}
	awaitOutput(start(next, recoverArgs...), "reports a leader")
	awaitOutput(start("", recoverArgs...), "could not be asked")
	last.process = start(next, last.args...)
	awaitHealthy(last)

	proxy := addr(reservePorts(t, 1)[0])
	awaitOutput(start("", "proxy", "--addr", last.resp, "--listen", proxy, "--timeout", "30s"), "proxying")
	for password, want := range map[string]int{"s3cret-old": 0, "": 2} {
		if _, stderr, code := limitd(t, "take", "k", "9/1h", "--addr", proxy, "--password", password); code != want {
			t.Errorf("with the password %q: code %d, %s", password, code, stderr)
		}
	}
	for _, p := range all {
		for _, private := range []string{old, next, "s3cret", "-----BEGIN"} {
			if strings.Contains(p.out.String(), private) {
				t.Errorf("%s printed %s", p.name, private)
			}
		}
	}
}
