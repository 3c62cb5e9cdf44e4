//go:build e2e

package membership

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestAMistakenRecoveryStopsNobodyAndAlertsBothSides recovers a node of a cluster that serves. No
// node lists the others' client addresses, and the recovered one does not list the others at all.
func TestAMistakenRecoveryStopsNobodyAndAlertsBothSides(t *testing.T) {
	t.Parallel()
	const limit = 1000
	c := framework.NewCluster(t, 3, "")
	newSecret := func(name string) string {
		text, _, _ := framework.RunCLI(t, "secret", "new")
		if err := os.WriteFile(filepath.Join(c.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(c.Dir, name)
	}
	secret := newSecret("secret")
	var peers []string
	for _, nd := range c.Nodes {
		peers = append(peers, nd.ID+"="+nd.PeerAddr)
		nd.Args = []string{"serve", "--node", nd.ID, "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--data-dir", nd.DataDir, "--cluster-secret-file", secret}
	}
	urls := c.EnableHTTP()
	n1, mistake, n3 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	unlisted := mistake.Args
	for _, nd := range c.Nodes {
		nd.Args = append(nd.Args, "--peers", strings.Join(peers, ","))
	}
	c.StartAll()
	c.AwaitSameHash(c.Nodes...)
	mistake.Terminate()
	c.AwaitReady(n1)
	c.AwaitReady(n3)

	recoverArgs := []string{"recover", "--data-dir", mistake.DataDir, "--peer-advertise", mistake.PeerAddr}
	if out, _, code := framework.RunCLI(t, recoverArgs...); code != 0 || printed(out)["members_not_asked"] != "n1 n3" || !strings.Contains(out, "WARNING: n1 is running") {
		t.Errorf("without the secret: code %d\n%s", code, out)
	}
	for _, credentials := range [][]string{{"--yes"}, {"--yes", "--cluster-secret-file", newSecret("wrong")}} {
		if _, stderr, code := framework.RunCLI(t, append(recoverArgs, credentials...)...); code != 2 || !strings.Contains(stderr, "not accepted by n1 n3") {
			t.Fatalf("with %s: code %d: %s", credentials, code, stderr)
		}
	}
	recoverArgs = append(recoverArgs, "--cluster-secret-file", secret, "--yes")
	if _, stderr, code := framework.RunCLI(t, recoverArgs...); code != 2 || !strings.Contains(stderr, "still serving") || !strings.Contains(stderr, "--force") {
		t.Fatalf("without --force: code %d: %s", code, stderr)
	}
	if out, stderr, code := framework.RunCLI(t, append(recoverArgs, "--force")...); code != 0 || printed(out)["new_generation"] != "2" || !strings.Contains(out, "leave them as they are") {
		t.Fatalf("with --force: code %d\n%s%s", code, out, stderr)
	}
	mistake.Args = unlisted
	c.Start(mistake)
	for _, nd := range c.Nodes {
		framework.Eventually(t, 20*time.Second, nd.ID+" reports the conflict", func() bool {
			status, metrics := framework.Fetch(urls[nd] + "/metrics")
			return status == 200 && strings.Contains(metrics, "\nlimitd_conflicting_nodes ") && !strings.Contains(metrics, "\nlimitd_conflicting_nodes 0") &&
				strings.Contains(nd.Out.String(), "nodes with another history")
		})
	}

	awaitNodes(t, n1, "ok foreign ok", true, "keep all data directories")
	awaitNodes(t, mistake, "ok", true, "keep all data directories")
	for _, addrs := range []string{n1.Addr, mistake.Addr + "," + n1.Addr + "," + n3.Addr} {
		_, stderr, _ := framework.RunCLI(t, "cluster", "nodes", "--addr", addrs)
		for _, want := range []string{"\n  n1, n3: cluster ", "generation 1, has a leader", "\n  n2: cluster ", "generation 2, has a leader"} {
			if !strings.Contains(stderr, want) || strings.Contains(stderr, "Replace") {
				t.Errorf("cluster nodes --addr %s: want %q and no replacement in%s", addrs, want, stderr)
			}
		}
		if _, stderr, code := framework.RunCLI(t, "cluster", "wait", "--timeout", "2s", "--addr", addrs); code != 2 || !strings.Contains(stderr, "another history") {
			t.Errorf("cluster wait --addr %s: code %d: %s", addrs, code, stderr)
		}
	}

	backups := t.TempDir()
	for _, command := range [][]string{{"take", "other", "5/1d"}, {"cluster", "remove", "n3"}, {"snapshot", "save"}, {"backup", "--dir", backups, "--keep", "1"}} {
		for _, addrs := range []string{mistake.Addr + "," + n1.Addr, framework.Addr(framework.ReservePorts(t, 1)[0]) + "," + mistake.Addr} {
			if _, stderr, code := framework.RunCLI(t, append(command, "--addr", addrs)...); code != 2 || !strings.Contains(stderr, "another history") || strings.Contains(stderr, "may have been made") {
				t.Errorf("%s --addr %s: code %d: %s", command, addrs, code, stderr)
			}
		}
	}
	if saved, _ := filepath.Glob(filepath.Join(backups, "*.snapshot")); len(saved) != 2 {
		t.Errorf("two backups during the conflict have left %q", saved)
	}
	for _, command := range [][]string{{"top", "--once"}, {"cluster", "status"}} {
		if out, stderr, code := framework.RunCLI(t, append(command, "--addr", n1.Addr+","+n3.Addr)...); code != 0 || !strings.Contains(strings.ToLower(out), "conflict") {
			t.Errorf("%s: code %d: %s%s", command, code, out, stderr)
		}
	}
	if _, stderr, code := framework.RunCLI(t, "snapshot", "save", "--addr", n1.Addr); code != 0 {
		t.Errorf("snapshot save at one address: %s", stderr)
	}

	// The cluster has served throughout, and the way out keeps its counts.
	var count framework.Tally
	for range 20 {
		count.Call(n1.Client, "k", limit)
	}
	mistake.Terminate()
	if err := os.Rename(mistake.DataDir, mistake.DataDir+".mistake"); err != nil {
		t.Fatal(err)
	}
	mistake.Args = append(unlisted, "--peers", strings.Join(peers, ","))
	c.Start(mistake)
	if _, stderr, code := framework.RunCLI(t, "cluster", "wait", "n1", "n2", "n3", "--addr", n1.Addr); code != 0 {
		t.Fatalf("cluster wait: %s", stderr)
	}
	if framework.CheckCount(t, mistake.Client, "k", limit, count); count.Allowed == 0 {
		t.Errorf("the cluster did not serve: %v", count)
	}
	for _, nd := range c.Nodes {
		framework.AwaitHTTP(t, urls[nd]+"/metrics", 200, "\nlimitd_conflicting_nodes 0")
	}
}

func TestRecoverWithASecretNoticesAClusterWithoutOne(t *testing.T) {
	t.Parallel()
	c := framework.StartPatientCluster(t, 3)
	c.AwaitSameHash(c.Nodes...)
	stopped := c.Nodes[1]
	stopped.Terminate()
	secret := filepath.Join(c.Dir, "secret")
	text, _, _ := framework.RunCLI(t, "secret", "new")
	if err := os.WriteFile(secret, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, stderr, code := framework.RunCLI(t, "recover", "--data-dir", stopped.DataDir, "--peer-advertise", stopped.PeerAddr, "--cluster-secret-file", secret, "--yes")
	if code != 2 || !strings.Contains(stderr, "not accepted by n1 n3") {
		t.Errorf("code %d: %s", code, stderr)
	}
}
