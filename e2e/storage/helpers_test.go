//go:build e2e

package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// withBolt is the setting of nodes that keep their log in one bbolt file.
const withBolt = "[raft]\nlog_store = \"bolt\"\n"

// pickVictims are who a disk fails under, by role.
func pickVictims(c *framework.Cluster) map[string]func() *framework.Node {
	return map[string]func() *framework.Node{
		"leader":   c.Leader,
		"follower": func() *framework.Node { return c.Others(c.Leader())[0] },
	}
}

// decided checks that no call was refused or in doubt.
func decided(t testing.TB, what string, all framework.Tally, began time.Time) {
	t.Helper()
	framework.CheckNoneInDoubt(t, what, all, began)
	framework.CheckNoneRefused(t, what, all)
}

func termOf(t testing.TB, nd *framework.Node) int64 {
	return framework.InfoInt(t, nd.Client.InfoFields(), "raft_term")
}

func powerCuts(t *testing.T, settings string) {
	rounds := 5
	if testing.Short() {
		rounds = 2
	}
	d := newDisk(t, "")
	c := framework.NewClusterIn(t, d.Mount, 3, settings+"[limits]\nmin_free_disk = \"16MiB\"")
	endings(c, rounds, func(round int, answers func(int64)) {
		answers(int64(100 + 200*round))
		d.cut()
		for _, nd := range c.Nodes {
			nd.Kill() // one that met the dead disk may have stopped by itself
		}
		d.back()
	})
}

// endings does the sum over a load on three nodes, again and again. What end does, after
// so many answers as it waits for, ends all of them.
func endings(c *framework.Cluster, rounds int, end func(round int, answers func(least int64))) {
	const limit = int64(1_000_000)
	for round := range rounds {
		c.StartAll()
		key := fmt.Sprintf("round:%d", round)
		l := framework.StartLoad(c.T, key, limit, 8, c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr)
		end(round, func(least int64) {
			framework.Eventually(c.T, 20*time.Second, "answers before the end", func() bool { return l.Decisions() > least })
		})
		l.Stop()
		c.StartAll()
		all := l.Sum()
		c.T.Logf("round %d: %v", round, all)
		framework.CheckCount(c.T, c.Nodes[0].Client, key, limit, all)
		c.AwaitSameHash(c.Nodes...)
	}
}

// startLimited starts a node under a resource limit, given as arguments of ulimit.
func startLimited(c *framework.Cluster, nd *framework.Node, limit string) {
	args := append([]string{"-c", "ulimit " + limit + ` && exec "$@"`, "sh", framework.Binary}, nd.Args...)
	nd.Process = framework.LaunchProgram(c.T, "sh", nil, c.Dir, nd.ID, args...)
}

// keysOf is TwoKeys under names of their own, for traffic beside other traffic.
func keysOf(name string) framework.KeyPicker {
	return func(r *rand.Rand) (string, int64) {
		key, limit := framework.TwoKeys(r)
		return name + ":" + key, limit
	}
}

const (
	stall    = 5 * time.Second // shorter than raft.disk_stall
	replaced = 4 * time.Second // a leader is, within this time
)

// soonReplaced checks that clients were not without a leader for long.
func soonReplaced(t testing.TB, tr *framework.Traffic) {
	t.Helper()
	tr.CheckGaps(replaced)
}

// unhindered checks that clients were never held up.
func unhindered(t testing.TB, tr *framework.Traffic) {
	t.Helper()
	all := tr.Sum()
	t.Logf("a follower's disk stalls: longest time without an admission %v, slowest call %v", tr.LongestGap, all.Slowest)
	tr.CheckGaps(time.Second)
	framework.CheckSlowest(t, all, time.Second)
	decided(t, "with a follower whose disk stalls", all, tr.Began)
}
