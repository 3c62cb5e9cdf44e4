//go:build e2e && slow

package failover

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// awaitMore waits until so many more calls were decided.
func awaitMore(t testing.TB, l *framework.Load, n int64, when string) {
	t.Helper()
	before := l.Decisions()
	framework.Eventually(t, 20*time.Second, "answers "+when, func() bool { return l.Decisions() >= before+n })
}

// TestRollingUpgradeUnderLoad takes three nodes from one release to the next, under
// load. The next one has another format of everything that nodes exchange. What the
// last old node does not read is not written while it is there; then it is. A node
// that goes back after that cannot read its log, and says so; the others go on.
func TestRollingUpgradeUnderLoad(t *testing.T) {
	t.Parallel()
	const limit = 1_000_000
	next := framework.BuildWithTag(t, "nextformat")
	c := framework.StartCluster(t, 3)
	began := time.Now()
	l := framework.StartLoad(t, "upgraded", limit, 4, c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr)
	first, last := c.Nodes[0], c.Nodes[2]
	for _, nd := range c.Nodes {
		awaitMore(t, l, 200, "before "+nd.ID+" is upgraded")
		if nd == last {
			wroteOld(c, l, first, last)
		}
		nd.Terminate()
		awaitMore(t, l, 200, "while "+nd.ID+" is upgraded")
		c.StartBuild(next, nd)
		c.AwaitReady(nd)
	}
	framework.Eventually(t, 10*time.Second, "the next version of the entry", func() bool { return c.Leader().Client.WritesEntry() == framework.NextEntry })
	awaitMore(t, l, 200, "after the upgrade")
	c.AwaitSameHash(c.Nodes...)

	victim := c.Others(c.Leader())[0]
	victim.Terminate()
	awaitMore(t, l, 200, "in the new format")
	unread := regexp.MustCompile(fmt.Sprintf(`this node has stopped itself: .*entry \d+ of the log: unknown entry version %d, this limitd reads versions up to %d: .*upgrade this node to match the others`,
		framework.NextEntry, framework.ThisEntry))
	refusesOld(c, victim, unread) // by what the leader sends, or by what is in its log
	refusesOld(c, victim, unread)
	awaitMore(t, l, 200, "after the downgraded node has stopped")
	for _, nd := range c.Others(victim) {
		if !nd.Running() {
			t.Errorf("%s has stopped too: %s", nd.ID, framework.Tail(nd.Out.String(), 5))
		}
	}
	c.StartBuild(next, victim)
	c.AwaitReady(victim)
	if !testing.Short() {
		checkSnapshotOfNextRelease(c, next, victim)
	}

	l.Stop()
	all := l.Sum()
	t.Log(all)
	framework.CheckNoneInDoubt(t, "after an upgrade", all, began)
	if all.Broken > 0 || len(all.Unexpected) > 0 || all.Denied > 0 {
		t.Errorf("an upgrade left calls without an answer: %v", all)
	}
	if left := victim.Client.MustThrottle("upgraded", limit-1, 1, 3600, 0)[2]; left > limit-all.Allowed || left < limit-all.Allowed-all.InDoubt {
		t.Errorf("%d left, want %d: calls were charged and not answered (%v)", left, limit-all.Allowed, all)
	}
	c.AwaitSameHash(c.Nodes...)
}

// wroteOld has an upgraded node lead, until it has heard what each node reads, and
// checks that it writes what the old one reads. If it did not, the old one would stop.
func wroteOld(c *framework.Cluster, l *framework.Load, upgraded, old *framework.Node) {
	c.T.Helper()
	framework.Eventually(c.T, 20*time.Second, upgraded.ID+" leads", func() bool {
		if upgraded.Client.InfoFields()["raft_role"] == "leader" {
			return true
		}
		upgraded.Client.Do(context.Background(), "RL.CLUSTER", "TRANSFER", upgraded.ID)
		return false
	})
	framework.Eventually(c.T, 10*time.Second, upgraded.ID+" has heard of all nodes", upgraded.Client.HasHeardAll)
	awaitMore(c.T, l, 500, "under an upgraded leader")
	if v := upgraded.Client.WritesEntry(); v != framework.ThisEntry {
		c.T.Errorf("the leader writes version %d while %s reads up to %d", v, old.ID, framework.ThisEntry)
	}
	if !old.Running() {
		c.T.Errorf("%s has stopped: %s", old.ID, framework.Tail(old.Out.String(), 5))
	}
}

// refusesOld starts a node with the release before the one that wrote its data, and wants it to stop with a message.
func refusesOld(c *framework.Cluster, nd *framework.Node, message *regexp.Regexp) {
	c.T.Helper()
	c.Start(nd)
	if code := nd.Wait(20 * time.Second); code != 3 || !message.MatchString(nd.Out.String()) {
		c.T.Errorf("the downgraded %s ended with code %d; it should say %q:\n%s", nd.ID, code, message, framework.Tail(nd.Out.String(), 5))
	}
}

// checkSnapshotOfNextRelease: a snapshot that was taken since all nodes read the new
// format, the node's own and a saved one, is refused by the old release too.
func checkSnapshotOfNextRelease(c *framework.Cluster, next string, nd *framework.Node) {
	c.T.Helper()
	framework.Eventually(c.T, 10*time.Second, nd.ID+" knows what all nodes read", nd.Client.HasHeardAll)
	saved, err := nd.Client.Do(context.Background(), "RL.SNAPSHOT", "SAVE").Text()
	if err != nil {
		c.T.Fatal(err)
	}
	if out, err := exec.Command(next, "snapshot", "inspect", saved).CombinedOutput(); err != nil {
		c.T.Errorf("the release that saved it: %v\n%s", err, out)
	}
	out, err := exec.Command(framework.Binary, "snapshot", "inspect", saved).CombinedOutput()
	if err == nil || !regexp.MustCompile(`snapshot stream: unknown format version 3, this limitd reads versions up to 2`).Match(out) {
		c.T.Errorf("the release before: %v\n%s", err, out)
	}
	nd.Terminate()
	refusesOld(c, nd, regexp.MustCompile(`this node has stopped itself: .*snapshot\.db: unknown format version 3, this limitd reads versions up to 2`))
	c.StartBuild(next, nd)
	c.AwaitReady(nd)
}
