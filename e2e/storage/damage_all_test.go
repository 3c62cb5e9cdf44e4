//go:build e2e && slow

package storage

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"limitd/e2e/framework"
)

const narrow = 40 // a limit that is reached

// The same damage comes over all three nodes at once. Whoever comes back has
// forgotten nothing, and where no majority does, nothing is admitted.
func TestDamageOfAllNodes(t *testing.T) {
	t.Parallel()
	for name, store := range logStores {
		for how, stop := range map[string]func(*framework.Process){"stopped": (*framework.Process).Terminate, "killed": (*framework.Process).Kill} {
			t.Run(name+" "+how, func(t *testing.T) {
				t.Parallel()
				damageAllNodes(t, store, stop)
			})
		}
	}
}

func damageAllNodes(t *testing.T, store logStore, stop func(*framework.Process)) {
	c := framework.NewCluster(t, 3, cmp.Or(store.settings, "[raft]\n")+"heartbeat = \"400ms\"\nelection = \"400ms\"\nlease = \"400ms\"") // there will be many elections
	c.StartAll()
	tr := framework.StartTraffic(t, 1, func(r *rand.Rand) (string, int64) {
		if r.IntN(2) == 0 {
			return "narrow", narrow
		}
		return "wide", 1_000_000
	}, c.Nodes...)
	for _, nd := range c.Nodes { // so that there is a snapshot file to damage
		c.AwaitCaughtUp(nd)
		if _, stderr, code := framework.RunCLI(t, "snapshot", "save", "--addr", nd.Addr); code != 0 {
			t.Fatalf("snapshot save: %s", stderr)
		}
	}
	old := map[*framework.Node]framework.DataFiles{}
	for _, nd := range c.Nodes { // one after the other: the load goes on
		nd.Kill()
		old[nd] = framework.ReadDataFiles(t, nd.DataDir)
		c.Start(nd)
		c.AwaitReady(nd)
		tr.AwaitAdmissions("with " + nd.ID + " back")
		c.AwaitCaughtUp(nd) // so that the copy is outdated
	}
	framework.Eventually(t, 20*time.Second, "the narrow limit to be reached", func() bool {
		var one framework.Tally
		one.Call(c.Nodes[0].Client, "narrow", narrow)
		tr.Record("narrow", narrow, one)
		return one.Denied > 0
	})
	for _, nd := range c.Nodes {
		stop(nd.Process)
	}
	tr.Stop()
	whole := map[*framework.Node]framework.DataFiles{}
	for _, nd := range c.Nodes {
		whole[nd] = framework.ReadDataFiles(t, nd.DataDir)
	}

	outcomes := map[string]int{}
	for i, d := range store.damages(t, whole[c.Nodes[0]], old[c.Nodes[0]]) { // their files have the same names
		if testing.Short() && i%4 > 0 {
			continue
		}
		for _, nd := range c.Nodes {
			whole[nd].Restore(t, nd.DataDir)
			d.on(t, nd.DataDir, old[nd])
			c.Start(nd)
		}
		back := whoComesBack(c, d)
		outcomes[fmt.Sprintf("%s: %d of 3 back", d.file, len(back))]++
		if len(back) >= 2 {
			tr.CheckCounts(back[0])
			if d.refused {
				t.Errorf("%v: %d nodes were taken for whole", d, len(back))
			}
		}
		for _, nd := range c.Nodes {
			if nd.Running() {
				nd.Kill()
			}
		}
	}
	t.Log(outcomes)

	// The files are whole again, and so is the cluster.
	for _, nd := range c.Nodes {
		whole[nd].Restore(t, nd.DataDir)
		c.Start(nd)
	}
	c.AwaitAllReady()
	c.AwaitSameHash(c.Nodes...)
	tr.Check(c.Nodes[0])
}

// whoComesBack waits until every node has refused, or enough have that nobody can
// decide, and returns those that decide. A node that runs alone must not.
func whoComesBack(c *framework.Cluster, d damage) (back []*framework.Node) {
	c.T.Helper()
	framework.Eventually(c.T, 20*time.Second, fmt.Sprintf("%v: all nodes refuse or decide", d), func() bool {
		back = nil
		waiting := 0
		for _, nd := range c.Nodes {
			if !nd.Running() {
				continue
			}
			if r, err := nd.Client.Throttle("narrow", narrow-1, 1, 3600, 1); err == nil { // its limit is reached
				back = append(back, nd)
				if r[0] == 0 {
					c.T.Fatalf("%v: %s admits one too many", d, nd.ID)
				}
			} else {
				waiting++
			}
		}
		return waiting == 0 || waiting == 1 && len(back) == 0
	})
	for _, nd := range c.Nodes {
		if !nd.Running() {
			checkRefusal(nd, d)
		}
	}
	if len(back) == 1 {
		c.T.Errorf("%v: %s decides alone", d, back[0].ID)
	}
	return back
}
