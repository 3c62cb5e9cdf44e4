//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestAMistakenRecoveryStopsNobodyAndAlertsBothSides recovers a node of a cluster that serves. No
// node lists the others' client addresses, and the recovered one does not list the others at all.
func TestAMistakenRecoveryStopsNobodyAndAlertsBothSides(t *testing.T) {
	t.Parallel()
	const limit = 1000
	c := newCluster(t, 3, "")
	newSecret := func(name string) string {
		text, _, _ := limitd(t, "secret", "new")
		if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(c.dir, name)
	}
	secret := newSecret("secret")
	var peers []string
	for _, nd := range c.nodes {
		peers = append(peers, nd.id+"="+nd.peer)
		nd.args = []string{"serve", "--node", nd.id, "--listen", nd.resp, "--peer-listen", nd.peer, "--data-dir", nd.data, "--cluster-secret-file", secret}
	}
	urls := c.withHTTP()
	n1, mistake, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	unlisted := mistake.args
	for _, nd := range c.nodes {
		nd.args = append(nd.args, "--peers", strings.Join(peers, ","))
	}
	c.startAll()
	c.awaitSameHash(c.nodes...)
	mistake.terminate()
	c.awaitDecides(n1)
	c.awaitDecides(n3)

	recoverArgs := []string{"recover", "--data-dir", mistake.data, "--peer-advertise", mistake.peer}
	if out, _, code := limitd(t, recoverArgs...); code != 0 || printed(out)["members_not_asked"] != "n1 n3" || !strings.Contains(out, "WARNING: n1 is running") {
		t.Errorf("without the secret: code %d\n%s", code, out)
	}
	for _, credentials := range [][]string{{"--yes"}, {"--yes", "--cluster-secret-file", newSecret("wrong")}} {
		if _, stderr, code := limitd(t, append(recoverArgs, credentials...)...); code != 2 || !strings.Contains(stderr, "not accepted by n1 n3") {
			t.Fatalf("with %s: code %d: %s", credentials, code, stderr)
		}
	}
	recoverArgs = append(recoverArgs, "--cluster-secret-file", secret, "--yes")
	if _, stderr, code := limitd(t, recoverArgs...); code != 2 || !strings.Contains(stderr, "still serving") || !strings.Contains(stderr, "--force") {
		t.Fatalf("without --force: code %d: %s", code, stderr)
	}
	if out, stderr, code := limitd(t, append(recoverArgs, "--force")...); code != 0 || printed(out)["new_generation"] != "2" || !strings.Contains(out, "leave them as they are") {
		t.Fatalf("with --force: code %d\n%s%s", code, out, stderr)
	}
	mistake.args = unlisted
	c.start(mistake)
	for _, nd := range c.nodes {
		eventually(t, 20*time.Second, nd.id+" reports the conflict", func() bool {
			status, metrics := fetch(urls[nd] + "/metrics")
			return status == 200 && strings.Contains(metrics, "\nlimitd_conflicting_nodes ") && !strings.Contains(metrics, "\nlimitd_conflicting_nodes 0") &&
				strings.Contains(nd.out.String(), "nodes with another history")
		})
	}

	awaitNodes(t, n1, "ok foreign ok", true, "keep all data directories")
	awaitNodes(t, mistake, "ok", true, "keep all data directories")
	for _, addrs := range []string{n1.resp, mistake.resp + "," + n1.resp + "," + n3.resp} {
		_, stderr, _ := limitd(t, "cluster", "nodes", "--addr", addrs)
		for _, want := range []string{"\n  n1, n3: cluster ", "generation 1, has a leader", "\n  n2: cluster ", "generation 2, has a leader"} {
			if !strings.Contains(stderr, want) || strings.Contains(stderr, "Replace") {
				t.Errorf("cluster nodes --addr %s: want %q and no replacement in%s", addrs, want, stderr)
			}
		}
		if _, stderr, code := limitd(t, "cluster", "wait", "--timeout", "2s", "--addr", addrs); code != 2 || !strings.Contains(stderr, "another history") {
			t.Errorf("cluster wait --addr %s: code %d: %s", addrs, code, stderr)
		}
	}

	backups := t.TempDir()
	for _, command := range [][]string{{"take", "other", "5/1d"}, {"cluster", "remove", "n3"}, {"snapshot", "save"}, {"backup", "--dir", backups, "--keep", "1"}} {
		for _, addrs := range []string{mistake.resp + "," + n1.resp, addr(reservePorts(t, 1)[0]) + "," + mistake.resp} {
			if _, stderr, code := limitd(t, append(command, "--addr", addrs)...); code != 2 || !strings.Contains(stderr, "another history") || strings.Contains(stderr, "may have been made") {
				t.Errorf("%s --addr %s: code %d: %s", command, addrs, code, stderr)
			}
		}
	}
	if saved, _ := filepath.Glob(filepath.Join(backups, "*.snapshot")); len(saved) != 2 {
		t.Errorf("two backups during the conflict have left %q", saved)
	}
	for _, command := range [][]string{{"top", "--once"}, {"cluster", "status"}} {
		if out, stderr, code := limitd(t, append(command, "--addr", n1.resp+","+n3.resp)...); code != 0 || !strings.Contains(strings.ToLower(out), "conflict") {
			t.Errorf("%s: code %d: %s%s", command, code, out, stderr)
		}
	}
	if _, stderr, code := limitd(t, "snapshot", "save", "--addr", n1.resp); code != 0 {
		t.Errorf("snapshot save at one address: %s", stderr)
	}

	// The cluster has served throughout, and the way out keeps its counts.
	var count tally
	for range 20 {
		count.call(n1.r, "k", limit)
	}
	mistake.terminate()
	if err := os.Rename(mistake.data, mistake.data+".mistake"); err != nil {
		t.Fatal(err)
	}
	mistake.args = append(unlisted, "--peers", strings.Join(peers, ","))
	c.start(mistake)
	if _, stderr, code := limitd(t, "cluster", "wait", "n1", "n2", "n3", "--addr", n1.resp); code != 0 {
		t.Fatalf("cluster wait: %s", stderr)
	}
	if checkCount(t, mistake.r, "k", limit, count); count.allowed == 0 {
		t.Errorf("the cluster did not serve: %v", count)
	}
	for _, nd := range c.nodes {
		awaitHTTP(t, urls[nd]+"/metrics", 200, "\nlimitd_conflicting_nodes 0")
	}
}

func TestRecoverWithASecretNoticesAClusterWithoutOne(t *testing.T) {
	t.Parallel()
	c := startPatientCluster(t, 3)
	c.awaitSameHash(c.nodes...)
	stopped := c.nodes[1]
	stopped.terminate()
	secret := filepath.Join(c.dir, "secret")
	text, _, _ := limitd(t, "secret", "new")
	if err := os.WriteFile(secret, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, stderr, code := limitd(t, "recover", "--data-dir", stopped.data, "--peer-advertise", stopped.peer, "--cluster-secret-file", secret, "--yes")
	if code != 2 || !strings.Contains(stderr, "not accepted by n1 n3") {
		t.Errorf("code %d: %s", code, stderr)
	}
}
