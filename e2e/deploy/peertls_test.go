//go:build deploy

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testcert"
)

// TestDeployPeerCredentials makes each change of credentials in docs/security.md under load, by SIGHUP.
func TestDeployPeerCredentials(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	write := func(name, text string) string {
		path := filepath.Join(c.dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	key := func(name, content string) string { return fmt.Sprintf("%s = %q\n", name, write(name, content)) }
	nodes, tr := readText(t, c.file), startTraffic(t, 2, twoKeys, c.nodes...)
	step := func(want, settings string) {
		t.Helper()
		write("cluster.toml", nodes+"[peers]\n"+settings)
		for _, nd := range c.nodes {
			before := strings.Count(nd.out.String(), want)
			nd.cmd.Process.Signal(syscall.SIGHUP)
			eventually(t, time.Minute, nd.id+" logs "+want, func() bool { return strings.Count(nd.out.String(), want) > before })
			c.awaitAllDecide()
			tr.flows("after reloading " + nd.id)
		}
	}
	const ok = "reloaded configuration"
	first, second := peertls.NewSecret(), peertls.NewSecret()
	step(ok, key("secret_file", first)+"allow_plaintext = true")
	step(ok, key("secret_file", first))
	step("32 to 1024 characters", key("secret_file", "weak"))
	step("needs a restart", "")
	step(ok, key("secret_file", first+"\n"+second))
	step(ok, key("secret_file", second))

	oldCA, newCA := testcert.NewCA(c.dir, "old"), testcert.NewCA(c.dir, "new")
	oldPEM, newPEM := readText(t, oldCA.CertFile), readText(t, newCA.CertFile)
	issue := func(ca *testcert.Cert, valid time.Duration) string {
		cert := ca.Issue("node", time.Now().Add(valid), "127.0.0.1")
		return fmt.Sprintf("cert = %q\nkey = %q\n", cert.CertFile, cert.KeyFile)
	}
	step(ok, key("secret_file", second)+key("ca", oldPEM))
	step(ok, key("secret_file", second)+key("ca", oldPEM)+issue(oldCA, time.Hour))
	step(ok, key("ca", oldPEM)+issue(oldCA, time.Hour))
	step("has expired", key("ca", oldPEM)+issue(oldCA, -time.Hour))
	step(ok, key("ca", oldPEM+newPEM)+issue(oldCA, time.Hour))
	step(ok, key("ca", oldPEM+newPEM)+issue(newCA, time.Hour))
	step(ok, key("ca", newPEM)+issue(newCA, time.Hour))
	t.Log(tr.sum())

	// A restarted node has only the last credentials, so the others must have taken them too.
	c.others(c.leader())[0].terminate()
	c.startAll()
	tr.check(c.leader())
}
