//go:build e2e

package frontend

import (
	"os"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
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
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	env := []string{
		"LIMITD_PASSWORDS=s3cret-old\ns3cret-new", "LIMITD_PASSWORD=s3cret-new",
		"LIMITD_TLS_CERT=" + text(cert.CertFile), "LIMITD_TLS_KEY=" + text(cert.KeyFile), "LIMITD_TLS_CLIENT_CA=" + text(ca.CertFile),
		"LIMITD_CERT=" + text(cert.CertFile), "LIMITD_KEY=" + text(cert.KeyFile), "LIMITD_CACERT=" + text(ca.CertFile),
		"LIMITD_LOG_LEVEL=debug",
	}
	var all []*framework.Process
	start := func(secrets string, args ...string) *framework.Process {
		p := framework.LaunchProgram(t, framework.Binary, append(env, "LIMITD_CLUSTER_SECRET="+secrets), c.Dir, args[0], args...)
		all = append(all, p)
		return p
	}
	awaitHealthy := func(nd *framework.Node) {
		t.Helper()
		framework.Eventually(t, time.Minute, nd.ID+" is healthy", func() bool { return start("", "health", "--addr", nd.Addr).Wait(time.Minute) == 0 })
	}
	awaitOutput := func(p *framework.Process, want string) {
		t.Helper()
		framework.Eventually(t, time.Minute, want, func() bool { return strings.Contains(p.Out.String(), want) })
	}

	old := peertls.NewSecret()
	next := peertls.NewSecret()
	for i, secrets := range []string{old + " " + next, next + "\n" + old, old} {
		c.Nodes[i].Process = start(secrets, c.Nodes[i].Args...)
	}
	for _, nd := range c.Nodes {
		awaitHealthy(nd)
	}
	last := c.Nodes[2]
	last.Kill()
	awaitHealthy(c.Nodes[0])
	recoverArgs := []string{"recover", "--data-dir", last.DataDir, "--peers", c.ConfigFile}
	awaitOutput(start(next, recoverArgs...), "reports a leader")
	awaitOutput(start("", recoverArgs...), "could not be asked")
	last.Process = start(next, last.Args...)
	awaitHealthy(last)

	proxy := framework.Addr(framework.ReservePorts(t, 1)[0])
	awaitOutput(start("", "proxy", "--addr", last.Addr, "--listen", proxy, "--timeout", "30s"), "proxying")
	for password, want := range map[string]int{"s3cret-old": 0, "": 2} {
		if _, stderr, code := framework.RunCLI(t, "take", "k", "9/1h", "--addr", proxy, "--password", password); code != want {
			t.Errorf("with the password %q: code %d, %s", password, code, stderr)
		}
	}
	for _, p := range all {
		for _, private := range []string{old, next, "s3cret", "-----BEGIN"} {
			if strings.Contains(p.Out.String(), private) {
				t.Errorf("%s printed %s", p.Name, private)
			}
		}
	}
}
