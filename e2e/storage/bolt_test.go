//go:build e2e && bolt

package e2e

import (
	"testing"
)

// Three nodes with bolt, killed one after the other and all at once, again and again,
// under load: no admission that was answered is forgotten.
func TestKilledNodesWithBolt(t *testing.T) {
	t.Parallel()
	rounds := 6
	if testing.Short() {
		rounds = 2
	}
	c := newCluster(t, 3, withBolt)
	c.endings(rounds, func(round int, answers func(int64)) {
		answers(200)
		victim := c.nodes[round%3]
		victim.kill()
		c.start(victim)
		answers(400)
		for _, nd := range c.nodes {
			nd.kill()
		}
	})
}

// A sync of raft.db that fails once stops the node, and so does a disk without room; started
// again, it goes on.
func TestFailedWriteWithBoltStopsTheNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, withBolt)
	c.startAll()
	for fault, words := range map[string][]string{
		"fdatasync:error=EIO:when=1": {"input/output error", "dmesg"},
		"pwrite64:error=ENOSPC":      {"no space left on device", "free disk space"},
	} {
		for who, pick := range c.victims() {
			t.Run(fault+" "+who, func(t *testing.T) {
				victim := pick()
				tr := startTraffic(t, 2, keysOf(fault+who), c.others(victim)...)
				inject(t, victim, logFile, fault)
				stopsItself(t, victim, append(words, logFile)...)
				tr.flows("without the node whose disk failed")
				c.start(victim)
				c.awaitDecides(victim)
				tr.flows("with it again")
				tr.check(victim)
				c.awaitSameHash(c.nodes...)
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
