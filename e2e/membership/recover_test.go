//go:build e2e

package membership

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// recoverNode looks at the data of a stopped node, then recovers it.
func recoverNode(c *framework.Cluster, nd *framework.Node) map[string]string {
	c.T.Helper()
	args := []string{"recover", "--data-dir", nd.DataDir, "--peers", c.ConfigFile}
	out, stderr, code := framework.RunCLI(c.T, args...)
	looked := printed(out)
	if code != 0 || looked["node"] != nd.ID || !strings.Contains(out, "Nothing was changed.") {
		c.T.Fatalf("limitd recover without --yes: code %d\n%s%s", code, out, stderr)
	}
	out, stderr, code = framework.RunCLI(c.T, append(args, "--yes")...)
	did := printed(out)
	if code != 0 {
		c.T.Fatalf("limitd recover --yes: code %d: %s", code, stderr)
	}
	c.T.Logf("limitd recover printed:\n%s", out)
	for name, value := range looked {
		if did[name] != value {
			c.T.Errorf("%s was %q, with --yes %q", name, value, did[name])
		}
	}
	for _, line := range []string{"Kept: ", "Lost: ", "limitd serve --config " + c.ConfigFile + " --node " + nd.ID + "\n"} {
		if !strings.Contains(out, line) {
			c.T.Errorf("limitd recover does not print %q", line)
		}
	}
	return did
}

// rolesAt are the raft roles of the members, by id, as the node sees them.
func rolesAt(nd *framework.Node) map[string]string {
	roles := map[string]string{}
	rows, err := nd.Client.Do(context.Background(), "RL.CLUSTER", "NODES").Slice()
	if err != nil {
		return roles
	}
	for _, row := range rows {
		fields := map[any]any{}
		for i, flat := 0, row.([]any); i+1 < len(flat); i += 2 {
			fields[flat[i]] = flat[i+1]
		}
		if fields["raft_id"] != "" {
			roles[fmt.Sprint(fields["id"])] = fmt.Sprint(fields["role"])
		}
	}
	return roles
}

// joinEmpty starts a node with an empty directory and waits until it has its vote.
func joinEmpty(c *framework.Cluster, nd, through *framework.Node) {
	c.T.Helper()
	if err := os.RemoveAll(nd.DataDir); err != nil {
		c.T.Fatal(err)
	}
	nd.Process = framework.Launch(c.T, c.Dir, nd.ID, append(nd.Args, "--join", through.Addr)...)
	framework.Eventually(c.T, 30*time.Second, nd.ID+" is a voter", func() bool {
		if !nd.Running() {
			c.T.Fatalf("%s has ended:\n%s", nd.ID, framework.Tail(nd.Out.String(), 10))
		}
		role := rolesAt(through)[nd.ID]
		return role == "voter" || role == "leader"
	})
}

// TestASurvivorIsRecoveredAndNothingMixes loses two of three nodes under load for
// good, recovers the third, lets the two come back with their old data, and then
// with none.
func TestASurvivorIsRecoveredAndNothingMixes(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			recoverUnderLoad(t, role)
		})
	}
}

func recoverUnderLoad(t *testing.T, role string) {
	const limit = 1_000_000
	c := framework.StartCluster(t, 3)
	survivor := c.Leader()
	if role == "follower" {
		survivor = c.Others(survivor)[0]
	}
	lost := c.Others(survivor)
	all := []string{c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr}

	// What all three have, and what is under way when the two die.
	l := framework.StartLoad(t, "k", limit, 2, all...)
	framework.Eventually(t, 20*time.Second, "answers", func() bool { return l.Decisions() > 300 })
	l.Stop()
	before := l.Sum()
	c.AwaitSameHash(c.Nodes...)
	l = framework.StartLoad(t, "k", limit, 4, all...)
	framework.Eventually(t, 20*time.Second, "answers", func() bool { return l.Decisions() > 300 })
	for _, nd := range lost {
		nd.Kill()
	}
	l.Stop()
	during := l.Sum()
	survivor.Kill()
	old := map[*framework.Node]string{}
	for _, nd := range lost {
		old[nd] = filepath.Join(t.TempDir(), nd.ID)
		if err := os.Rename(nd.DataDir, old[nd]); err != nil {
			t.Fatal(err)
		}
	}

	did := recoverNode(c, survivor)
	if did["generation"] != "1" || did["new_generation"] != "2" || did["raft_id"] == did["new_raft_id"] {
		t.Errorf("it printed %v", did)
	}
	c.Start(survivor)
	c.AwaitReady(survivor)
	count := before
	count.Add(during)
	left := survivor.Client.MustThrottle("k", limit-1, 1, 3600, 0)[2]
	if role == "leader" { // it had all that was answered
		framework.CheckCount(t, survivor.Client, "k", limit, count)
	} else if used := limit - left; used < before.Allowed || used > count.Allowed+count.InDoubt+count.Broken {
		t.Errorf("%d are used; %d were allowed when all had them, then %v", used, before.Allowed, during)
	}

	// The old ones come back, a majority of the old members. They stop, and the survivor counts on.
	l = framework.StartLoad(t, "k", limit, 2, survivor.Addr)
	for _, nd := range lost {
		if err := os.CopyFS(nd.DataDir, os.DirFS(old[nd])); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // the second start meets the file
		for _, nd := range lost {
			c.Start(nd)
		}
		for _, nd := range lost {
			if code := nd.Wait(20 * time.Second); code != 3 || !strings.Contains(framework.Tail(nd.Out.String(), 2), "the data directory is superseded") {
				t.Fatalf("%s ended with %d:\n%s", nd.ID, code, framework.Tail(nd.Out.String(), 10))
			}
		}
	}
	if _, stderr, code := framework.RunCLI(t, "recover", "--data-dir", lost[0].DataDir, "--peers", c.ConfigFile, "--yes", "--force"); code != 2 || !strings.Contains(stderr, "superseded") {
		t.Errorf("recover of a superseded node: code %d: %s", code, stderr)
	}
	framework.Eventually(t, 20*time.Second, "answers of the survivor", func() bool { return l.Decisions() > 100 })
	l.Stop()
	after := l.Sum()
	if r := survivor.Client.MustThrottle("k", limit-1, 1, 3600, 0); r[2] != left-after.Allowed || after.InDoubt+after.Broken > 0 {
		t.Errorf("%d left, want %d minus what was allowed: %v", r[2], left, after)
	}
	if roles := rolesAt(survivor); len(roles) != 1 || roles[survivor.ID] != "leader" {
		t.Errorf("the members are %v", roles)
	}

	// They join with nothing, under load.
	left = survivor.Client.MustThrottle("k", limit-1, 1, 3600, 0)[2]
	l = framework.StartLoad(t, "k", limit, 1, survivor.Addr)
	for _, nd := range lost {
		joinEmpty(c, nd, survivor)
	}
	for _, nd := range lost {
		c.AwaitReady(nd)
	}
	l.Stop()
	joined := l.Sum()
	if len(joined.Unexpected) > 0 {
		t.Errorf("%v", joined)
	}
	most := left - joined.Allowed
	for _, nd := range c.Nodes {
		if r := nd.Client.MustThrottle("k", limit-1, 1, 3600, 0); r[2] > most || r[2] < most-joined.InDoubt-joined.Broken {
			t.Errorf("%s: %d left, want %d: %v", nd.ID, r[2], most, joined)
		}
	}
	c.AwaitSameHash(c.Nodes...)

	// And it is a cluster like any other: it loses one and goes on.
	survivor.Kill()
	c.AwaitReady(lost[0])
}

// TestASavedStateBecomesANewCluster restores a saved state at the address of a node
// of the old cluster, which goes on without it.
func TestASavedStateBecomesANewCluster(t *testing.T) {
	t.Parallel()
	const limit = 1_000_000
	c := framework.StartCluster(t, 3)
	saved := make([]framework.Tally, 20) // by key
	for i := range 200 {
		saved[i%20].Call(c.Nodes[i%3].Client, fmt.Sprint("key:", i%20), limit)
	}
	leader := c.Leader()
	file, stderr, code := framework.RunCLI(t, "snapshot", "save", "--addr", leader.Addr)
	if code != 0 {
		t.Fatal(stderr)
	}
	file = strings.TrimSpace(file)
	l := framework.StartLoad(t, "key:0", limit, 2, c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr)
	framework.Eventually(t, 20*time.Second, "answers", func() bool { return l.Decisions() > 100 })

	place := c.Others(leader)[0]
	place.Kill()
	fresh := *place
	fresh.DataDir = filepath.Join(t.TempDir(), "restored")
	fresh.Args = append(fresh.Args, "--data-dir", fresh.DataDir)
	out, stderr, code := framework.RunCLI(t, "snapshot", "restore", file, "--data-dir", fresh.DataDir, "--node", fresh.ID, "--config", c.ConfigFile)
	if code != 0 {
		t.Fatalf("restore: %s", stderr)
	}
	line := fmt.Sprintf("limitd serve --config %s --node %s --data-dir %s\n", c.ConfigFile, fresh.ID, fresh.DataDir)
	restored := printed(out)
	if inspected, _, _ := framework.RunCLI(t, "snapshot", "inspect", file); !strings.Contains(out, line) || restored["records"] != printed(inspected)["records"] ||
		restored["cluster_id"] == printed(inspected)["cluster_id"] || restored["cluster_time"] != printed(inspected)["cluster_time"] {
		t.Errorf("restore printed\n%sof\n%s", out, inspected)
	}
	c.Start(&fresh)
	c.AwaitReady(&fresh)
	for i := 1; i < 20; i++ { // the load calls key:0 here too
		framework.CheckCount(t, fresh.Client, fmt.Sprint("key:", i), limit, saved[i])
	}
	for _, nd := range append(c.Others(place), &fresh) {
		framework.Eventually(t, 20*time.Second, nd.ID+" refuses a node of another cluster", func() bool {
			return strings.Contains(nd.Out.String(), "belongs to cluster "+restored["cluster_id"])
		})
	}
	before := l.Decisions()
	framework.Eventually(t, 20*time.Second, "answers of the old cluster", func() bool { return l.Decisions() > before+100 })
	fresh.Kill()
	all := framework.Tally{}
	for address, one := range l.Stop() {
		if address != place.Addr { // there, the new cluster answered too
			all.Add(*one)
		} else {
			all.InDoubt += one.Allowed + one.InDoubt + one.Broken
			all.Refused = nil
		}
	}
	all.Add(saved[0])
	c.Start(place)
	c.AwaitReady(place)
	framework.CheckCount(t, leader.Client, "key:0", limit, all)
	c.AwaitSameHash(c.Nodes...)
}
