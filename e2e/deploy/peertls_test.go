//go:build deploy

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testcert"
)

// TestDeployPeerCredentials makes each change of credentials in docs/security.md under load, by SIGHUP.
func TestDeployPeerCredentials(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	write := func(name, text string) string {
		path := filepath.Join(c.Dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	key := func(name, content string) string { return fmt.Sprintf("%s = %q\n", name, write(name, content)) }
	nodes, tr := framework.ReadText(t, c.ConfigFile), framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	step := func(want, settings string) {
		t.Helper()
		write("cluster.toml", nodes+"[peers]\n"+settings)
		for _, nd := range c.Nodes {
			before := strings.Count(nd.Out.String(), want)
			nd.Cmd.Process.Signal(syscall.SIGHUP)
			framework.Eventually(t, time.Minute, nd.ID+" logs "+want, func() bool { return strings.Count(nd.Out.String(), want) > before })
			c.AwaitAllReady()
			tr.AwaitAdmissions("after reloading " + nd.ID)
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

	oldCA, newCA := testcert.NewCA(c.Dir, "old"), testcert.NewCA(c.Dir, "new")
	oldPEM, newPEM := framework.ReadText(t, oldCA.CertFile), framework.ReadText(t, newCA.CertFile)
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
	t.Log(tr.Sum())

	// A restarted node has only the last credentials, so the others must have taken them too.
	c.Others(c.Leader())[0].Terminate()
	c.StartAll()
	tr.Check(c.Leader())
}
