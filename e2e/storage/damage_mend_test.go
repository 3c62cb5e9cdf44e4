//go:build e2e

package storage

import (
	"context"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// mend types what a refusal tells the operator to: what stands in `backquotes` between
// from and to. It returns the flags with which the node is to be started.
func mend(c *framework.Cluster, nd *framework.Node, from, to string) (flags []string) {
	c.T.Helper()
	last := framework.Tail(nd.Out.String(), 1)
	_, text, found := strings.Cut(last, from)
	text, _, ends := strings.Cut(text, to)
	if !found || !ends {
		c.T.Fatalf("%s does not say what to do between %q and %q:\n%s", nd.ID, from, to, last)
	}
	lines := regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(text, -1)
	if len(lines) == 0 {
		c.T.Fatalf("%s has no line to type:\n%s", nd.ID, text)
	}
	for _, l := range lines {
		c.T.Logf("typed: %s", l[1])
		words := strings.Fields(l[1])
		switch words[0] {
		case "limitd":
			if out, stderr, code := framework.RunCLI(c.T, words[1:]...); code != 0 {
				c.T.Fatalf("%s: code %d: %s%s", l[1], code, out, stderr)
			}
		case "mv":
			if out, err := exec.Command("mv", words[1:]...).CombinedOutput(); err != nil {
				c.T.Fatalf("%s: %v: %s", l[1], err, out)
			}
		default:
			flags = append(flags, words...)
		}
	}
	return flags
}

// joinAs starts a node with the flags that it was told, and waits until it is level.
func joinAs(c *framework.Cluster, nd *framework.Node, through *framework.Node, flags ...string) {
	c.T.Helper()
	nd.Process = framework.Launch(c.T, c.Dir, nd.ID, append(nd.Args, flags...)...)
	if _, stderr, code := framework.RunCLI(c.T, "cluster", "wait", nd.ID, "--addr", through.Addr); code != 0 {
		c.T.Fatalf("cluster wait %s: %s", nd.ID, stderr)
	}
}

// What a damaged node of three tells to type brings it back, under load.
func TestRefusalOfOneNodeSaysWhatMendsIt(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	tr := framework.StartTraffic(t, 1, framework.TwoKeys, c.Nodes...)
	victim := c.Others(c.Leader())[0]
	victim.Kill()
	ruin(t, c, victim)
	tr.AwaitAdmissions("without the damaged node")
	flags := mend(c, victim, "To replace this node: ", "If the cluster has lost")
	joinAs(c, victim, c.Leader(), flags...)
	tr.AwaitAdmissions("with the new node")
	c.AwaitSameHash(c.Nodes...)
	tr.Check(victim)
}

// Two of three are damaged: the one that is whole is recovered, and the others come
// back to it. What it had when it was stopped is kept.
func TestTwoDamagedNodesOfThree(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	tr := framework.StartTraffic(t, 1, framework.TwoKeys, c.Nodes...)
	tr.Stop()
	c.AwaitSameHash(c.Nodes...)
	whole := c.Leader()
	damaged := c.Others(whole)
	for _, nd := range c.Nodes {
		nd.Terminate()
	}
	c.Start(whole)
	ruin(t, c, damaged...)
	if r, err := whole.Client.Throttle("wide", 999_999, 1, 3600, 1); err == nil {
		t.Errorf("one node of three decided: %v", r)
	}
	if last := framework.Tail(damaged[0].Out.String(), 1); !strings.Contains(last, "`limitd cluster recover`") {
		t.Errorf("the refusal does not speak of a recovery:\n%s", last)
	}
	whole.Terminate()
	if _, stderr, code := framework.RunCLI(t, "recover", "--data-dir", whole.DataDir, "--peers", c.ConfigFile, "--yes"); code != 0 {
		t.Fatalf("limitd recover: %s", stderr)
	}
	c.Start(whole)
	c.AwaitReady(whole)
	for _, nd := range damaged {
		if out, err := exec.Command("mv", nd.DataDir, nd.DataDir+".damaged").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		joinAs(c, nd, whole, "--join", whole.Addr)
	}
	c.AwaitSameHash(c.Nodes...)
	tr.Check(damaged[0])
}

// All are damaged: a saved snapshot, which lies in one of the directories, becomes a
// new cluster.
func TestAllNodesAreDamagedAndASavedSnapshotIsThere(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 3} {
		c := framework.StartCluster(t, n)
		var all framework.Tally
		for range 20 {
			all.Call(c.Nodes[0].Client, "k", 100)
		}
		if _, stderr, code := framework.RunCLI(t, "snapshot", "save", "--addr", c.Nodes[0].Addr); code != 0 {
			t.Fatalf("snapshot save: %s", stderr)
		}
		for _, nd := range c.Nodes {
			nd.Kill()
		}
		ruin(t, c, c.Nodes...)
		first, from := c.Nodes[0], "If no node is healthy: "
		if n == 1 {
			from = "If this node is the only one: "
		}
		to := map[int]string{1: "Otherwise, using", 3: ", then join the others"}[n]
		if flags := mend(c, first, from, to); len(flags) > 0 {
			t.Errorf("flags %v for the first node", flags)
		}
		c.Start(first)
		c.AwaitReady(first)
		for _, nd := range c.Others(first) {
			if out, err := exec.Command("mv", nd.DataDir, nd.DataDir+".damaged").CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			joinAs(c, nd, first, "--join", first.Addr)
		}
		framework.CheckCount(t, c.Nodes[n-1].Client, "k", 100, all)
		if err := c.Nodes[n-1].Client.Do(context.Background(), "CL.THROTTLE", "other", 9, 1, 60).Err(); err != nil {
			t.Error(err)
		}
	}
}

func TestRefusalOfAListedNodeSaysWhatMendsIt(t *testing.T) {
	t.Parallel()
	c := framework.NewListedCluster(t, 3)
	c.Serve()
	victim := c.Nodes[2]
	victim.Kill()
	ruin(t, c.Cluster, victim)
	if flags := mend(c.Cluster, victim, "To replace this node: ", "If the cluster has lost"); len(flags) > 0 {
		t.Fatalf("it asks for the flags %q", flags)
	}
	c.Serve()
}
