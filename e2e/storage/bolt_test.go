//go:build e2e && bolt

package storage

import (
	"testing"

	"limitd/e2e/framework"
)

// Three nodes with bolt, killed one after the other and all at once, again and again,
// under load: no admission that was answered is forgotten.
func TestKilledNodesWithBolt(t *testing.T) {
	t.Parallel()
	rounds := 6
	if testing.Short() {
		rounds = 2
	}
	c := framework.NewCluster(t, 3, withBolt)
	endings(c, rounds, func(round int, answers func(int64)) {
		answers(200)
		victim := c.Nodes[round%3]
		victim.Kill()
		c.Start(victim)
		answers(400)
		for _, nd := range c.Nodes {
			nd.Kill()
		}
	})
}

// A sync of raft.db that fails once stops the node, and so does a disk without room; started
// again, it goes on.
func TestFailedWriteWithBoltStopsTheNode(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, withBolt)
	c.StartAll()
	for fault, words := range map[string][]string{
		"fdatasync:error=EIO:when=1": {"input/output error", "dmesg"},
		"pwrite64:error=ENOSPC":      {"no space left on device", "free disk space"},
	} {
		for who, pick := range pickVictims(c) {
			t.Run(fault+" "+who, func(t *testing.T) {
				victim := pick()
				tr := framework.StartTraffic(t, 2, keysOf(fault+who), c.Others(victim)...)
				inject(t, victim, framework.BoltLogFile, fault)
				stopsItself(t, victim, append(words, framework.BoltLogFile)...)
				tr.AwaitAdmissions("without the node whose disk failed")
				c.Start(victim)
				c.AwaitReady(victim)
				tr.AwaitAdmissions("with it again")
				tr.Check(victim)
				c.AwaitSameHash(c.Nodes...)
				soonReplaced(t, tr)
			})
		}
	}
}

func TestDamagedNodeWithBoltUnderLoad(t *testing.T) {
	t.Parallel()
	damageUnderLoad(t, logStores["bolt"])
}

// TestPowerCutOfAllNodesWithBolt is the same with the other log store.
func TestPowerCutOfAllNodesWithBolt(t *testing.T) {
	t.Parallel()
	powerCuts(t, withBolt)
}
