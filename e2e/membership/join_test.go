//go:build e2e

package membership

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	"limitd/internal/testutil/testenv"
)

// alone is a node that is started by flags, without an id, as a cluster of one.
func alone(t testing.TB) *framework.Cluster {
	t.Helper()
	c := &framework.Cluster{T: t, Dir: t.TempDir()}
	ports := framework.ReservePorts(t, 2)
	nd := &framework.Node{Addr: framework.Addr(ports[0]), PeerAddr: framework.Addr(ports[1]), Client: framework.Dial(t, framework.Addr(ports[0])), DataDir: filepath.Join(c.Dir, "first")}
	nd.Args = []string{"serve", "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--data-dir", nd.DataDir}
	c.Nodes = []*framework.Node{nd}
	return c
}

// without is the arguments up to a flag.
func without(args []string, flag string) []string {
	for i, a := range args {
		if a == flag {
			return args[:i:i]
		}
	}
	return args
}

// TestASingleNodeGrowsToThree: the first node was started by flags as a cluster of
// one, and must behave as one of three from the moment that it is.
func TestASingleNodeGrowsToThree(t *testing.T) {
	t.Parallel()
	c := alone(t)
	first := c.Nodes[0]
	c.Start(first)
	c.AwaitReady(first)
	first.ID, _ = first.Client.Status()["id"].(string)
	n2, n3 := c.NewJoiner("n2", first), c.NewJoiner("n3", first)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	c.Start(n2)
	c.Start(n3)
	c.AwaitVoters(30*time.Second, c.Nodes...)
	tr.AwaitAdmissions("with three nodes")

	// The leader that stops hands over, though its flags tell of nobody to hand over to.
	before := tr.Sum()
	began := time.Now()
	first.Terminate()
	if took := time.Since(began); took < 1500*time.Millisecond {
		t.Errorf("it stopped after %v and did not answer until the others lead:\n%s", took, framework.Tail(first.Out.String(), 5))
	}
	tr.AwaitAdmissions("without the first node")
	after := tr.Sum()
	after.InDoubt -= before.InDoubt
	framework.CheckNoneInDoubt(t, "after an orderly stop", after, began)

	// Each of them starts again from its directory, with --join or without.
	c.Start(first)
	c.AwaitReady(first)
	n2.Terminate()
	n2.Args = without(n2.Args, "--join")
	c.Start(n2)
	c.AwaitReady(n2)
	n3.Terminate()
	c.Start(n3)
	c.AwaitReady(n3)
	c.AwaitVoters(10*time.Second, c.Nodes...)
	tr.Check(n2)
	c.AwaitSameHash(c.Nodes...)
}

// A new node has started once without --join. With it, the node must not serve as a second cluster.
func TestNodeThatFoundedItsOwnClusterRefusesToJoin(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 1)
	first := c.Nodes[0]
	first.Client.MustThrottle("k", 0, 1, 3600, 1)
	stray := c.NewJoiner("n2", first)
	joining := stray.Args
	start := func(args []string) {
		t.Helper()
		stray.Args = args
		c.Start(stray)
		c.AwaitReady(stray)
	}
	start(without(joining, "--join"))
	backup := filepath.Join(t.TempDir(), "backup.snapshot")
	if _, stderr, code := framework.RunCLI(t, "snapshot", "save", "--output", backup, "--addr", stray.Addr); code != 0 {
		t.Fatal(stderr)
	}
	stray.Terminate()

	// A restored node does not count as such a mistake, and nor does the source of the cluster at --join.
	restored := c.NewJoiner("n3", first)
	if _, stderr, code := framework.RunCLI(t, "snapshot", "restore", backup, "--data-dir", restored.DataDir, "--node", "n3", "--peer-listen", restored.PeerAddr); code != 0 {
		t.Fatal(stderr)
	}
	c.Start(restored)
	c.AwaitReady(restored)
	start(append(without(joining, "--join"), "--join", restored.Addr))
	stray.Terminate()
	restored.Terminate()
	start(stray.Args) // nothing answers there now
	stray.Terminate()

	stray.Args = joining
	c.Start(stray)
	code, last := stray.Wait(time.Minute), framework.Tail(stray.Out.String(), 1)
	if code != 3 || !strings.Contains(last, "move "+stray.DataDir+" aside") {
		t.Fatalf("the node has exited with code %d and %q", code, last)
	}
	testenv.Must(t, os.Rename(stray.DataDir, stray.DataDir+".old"))
	start(joining)
	if reply := stray.Client.MustThrottle("k", 0, 1, 3600, 1); reply[0] != 1 {
		t.Errorf("after the remedy, the spent key got %v", reply)
	}
}

// TestAListedNodeWaitsUntilItIsTakenIn: a node that was added to the file after the
// cluster was founded says what to type, and that is enough.
func TestAListedNodeWaitsUntilItIsTakenIn(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	n4 := listNode(c, "n4")
	c.Start(n4)
	line := "limitd cluster join n4 " + n4.PeerAddr + " --addr "
	awaitOutput(c, n4, line)
	if _, err := n4.Client.Throttle("k", 9, 1, 60, 1); framework.ErrorCode(err) != "CLUSTERDOWN" {
		t.Errorf("a client of a node that waits is told %v", err)
	}
	if role := n4.Client.Status()["role"]; role != "waiting" {
		t.Errorf("a node that waits has the role %v", role)
	}
	if _, ok := c.Nodes[0].Client.Members()["n4"]; ok {
		t.Error("it is a member before anybody has taken it in")
	}

	_, typed, _ := strings.Cut(n4.Out.String(), line)
	typed, _, _ = strings.Cut(typed, `"`)
	if stdout, stderr, code := framework.RunCLI(t, strings.Fields("cluster join n4 "+n4.PeerAddr+" --addr "+typed)...); code != 0 {
		t.Fatalf("%s%s: code %d %s%s", line, typed, code, stdout, stderr)
	}
	c.AwaitVoters(30*time.Second, c.Nodes...)
	c.Change(c.Nodes[1], "join", "n4", n4.PeerAddr) // done already, and no error

	n5 := listNode(c, "n5")
	plain := n5.Args
	n5.Args = append(plain[:len(plain):len(plain)], "--join", n4.Addr, "--non-voter")
	c.Start(n5)
	c.AwaitReady(n5)
	c.AwaitVoters(10*time.Second, c.Nodes[:4]...)
	framework.Eventually(t, 10*time.Second, "n5 knows that it has no vote", func() bool { return n5.Client.Status()["role"] == "nonvoter" })
	n4.Terminate()
	n5.Terminate()
	n5.Args = plain
	c.Start(n4)
	c.Start(n5)
	c.AwaitReady(n4)
	c.AwaitReady(n5)
	tr.Check(n5)
	c.AwaitSameHash(c.Nodes...)
}

// TestANodeThatJoinsThroughNobody waits, says so to its log and its clients, and
// can be stopped; it founds no cluster of its own whatever the flags are next time.
func TestANodeThatJoinsThroughNobody(t *testing.T) {
	t.Parallel()
	c := alone(t)
	first := c.Nodes[0]
	n2 := c.NewJoiner("n2", first) // which does not run
	c.Start(n2)
	awaitOutput(c, n2, "cannot join the cluster yet")
	began := time.Now()
	if _, err := n2.Client.Throttle("k", 9, 1, 60, 1); framework.ErrorCode(err) != "CLUSTERDOWN" {
		t.Errorf("a client is told %v", err)
	}
	framework.CheckLatency(t, "an answer of a node without a cluster", 2*time.Second, time.Since(began), began)
	if role := n2.Client.Status()["role"]; role != "joining" {
		t.Errorf("a node that asks to be taken in has the role %v", role)
	}
	began = time.Now()
	n2.Terminate()
	framework.CheckLatency(t, "its stop", 3*time.Second, time.Since(began), began)

	joining := n2.Args
	n2.Args = without(joining, "--join")
	c.Start(n2)
	fixture.AwaitExit(t, n2, 2, "--join")
	n2.Args = joining
	c.Start(n2)
	awaitOutput(c, n2, "cannot join the cluster yet")
	c.Start(first)
	c.AwaitReady(first)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, first, n2)
	framework.Eventually(t, 20*time.Second, "n2 has a vote", func() bool { return isVoter(first.Client, "n2") })
	c.AwaitReady(n2)
	tr.Check(n2)
	c.AwaitSameHash(first, n2)
}

// TestANodeThatIsNotTakenInSaysWhy: the reason is final, so it ends with an error,
// which is no fail-stop.
func TestANodeThatIsNotTakenInSaysWhy(t *testing.T) {
	t.Parallel()
	c := alone(t)
	first := c.Nodes[0]
	c.Start(first)
	c.AwaitReady(first)
	first.ID, _ = first.Client.Status()["id"].(string)
	x := c.NewJoiner(first.ID, first)
	x.DataDir = filepath.Join(c.Dir, "second")
	for i, a := range x.Args {
		if a == "--data-dir" {
			x.Args[i+1] = x.DataDir
		}
	}
	c.Start(x)
	fixture.AwaitExit(t, x, 2, "the cluster refused the join request", "limitd cluster remove "+first.ID)
	c.AwaitReady(first)
}

// TestALeaderThatLeavesAnswersFirst: what its clients have sent is answered, nothing
// is in doubt, and the code says that it went as it was asked to.
func TestALeaderThatLeavesAnswersFirst(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	leader := c.Leader()
	stay := c.Others(leader)
	tr := framework.StartTraffic(t, 4, framework.TwoKeys, c.Nodes...)
	c.Change(leader, "leave")
	fixture.AwaitExit(t, leader, 0, "left the cluster")
	tr.AwaitAdmissions("after the leader left")
	framework.CheckNoneInDoubt(t, "after an orderly leave", tr.Sum(), tr.Began)
	c.AwaitVoters(10*time.Second, stay...)
	tr.Check(stay[0])
	c.AwaitSameHash(stay...)
}

// TestTheLastOfThreeIsANodeOfItsOwn: its file still lists three, and it waits for
// nobody, when it starts and when it stops.
func TestTheLastOfThreeIsANodeOfItsOwn(t *testing.T) {
	t.Parallel()
	c := framework.StartPatientCluster(t, 3)
	last := c.Leader()
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	for _, goes := range c.Others(last) {
		c.Change(last, "remove", goes.ID)
		fixture.AwaitExit(t, goes, 3, "removed")
	}
	tr.AwaitAdmissions("at the only voter")

	tr.Stop() // a client that is answered until the end would hide how long it waits
	began := time.Now()
	if err := last.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := last.Wait(10 * time.Second); code != 0 {
		t.Errorf("code %d", code)
	}
	framework.CheckLatency(t, "a stop with nobody to hand over to", 1500*time.Millisecond, time.Since(began), began)
	began = time.Now()
	c.Start(last)
	framework.Eventually(t, 20*time.Second, "the first connection", func() bool {
		_, err := last.Client.Throttle("limitd:ready", 0, 1, 1, 0)
		if framework.ErrorCode(err) != "" {
			framework.FailUnlessStalled(t, began, "it accepted a connection before it could decide: %v", err)
		}
		return err == nil
	})
	tr.Check(last)
}

// awaitOutput waits until the node has printed the words.
func awaitOutput(c *framework.Cluster, nd *framework.Node, words string) {
	c.T.Helper()
	framework.Eventually(c.T, 20*time.Second, fmt.Sprintf("%s says %q", nd.ID, words), func() bool { return strings.Contains(nd.Out.String(), words) })
}
