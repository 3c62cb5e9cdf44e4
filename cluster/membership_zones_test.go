package cluster

import (
	"testing"
	"time"
)

func inZone(zone string) func(*Config) { return func(c *Config) { c.Zone = zone } }

func TestVoteReturnsToTheZoneThatLostIt(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := newFleet(t, 0)
		a, b, c := f.launch(inZone("a")), f.launch(inZone("b")), f.launch(inZone("c"))
		if err := a.Init(nil); err != nil {
			t.Fatal(err)
		}
		put(t, f.leader(), "kept")
		secondA := f.launchSpare(inZone("a"))
		retire(b)()
		awaitOnlyVoters(t, a, secondA, c)
		eventually(t, "the warning", func() bool { return c.Status().CriticalZone == "a" })

		b = f.launch(inZone("b"))
		eventually(t, "the warning to end", func() bool { return c.Status().CriticalZone == "" && b.Status().Voters == 3 })
		time.Sleep(time.Second)
		a.Close()
		secondA.Close()
		put(t, f.leader(a, secondA), "without zone a")
	})
}

func TestDiscoveringNodesWaitUntilAListedClusterKeepsItsVoters(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := fleet{startTestCluster(t, 3, autoJoins)}
		put(t, f.leader(), "kept")
		old := f.nodes[:3]
		fresh := []*testNode{f.launch(), f.launch(), f.launch()}
		for _, tn := range old {
			time.Sleep(5 * time.Second)
			fresh[0].awaitWaiting("with --voters 3")
			if fresh[0].Status().WasReady || tn.Status().Voters != 3 {
				t.Fatal("a node has joined a cluster that would not move the old nodes' votes")
			}
			f.restart(tn, func(c *Config) { c.Voters = 3 })
		}
		for _, tn := range fresh {
			tn.awaitRole("spare")
		}
		for _, tn := range old { // the spares still count on the setting
			f.restart(tn, func(c *Config) { c.Voters = 0 })
			time.Sleep(5 * time.Second)
		}
		retire(old...)()
		awaitOnlyVoters(t, fresh...)
	})
}

func TestStoppingVotersWaitForTheStopTimeout(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFleet(t)
		for _, tn := range f.nodes {
			f.restart(tn, func(c *Config) { c.StopTimeout = 110 * time.Second })
		}
		awaitOnlyVoters(t, f.nodes...)
		stopped := retire(f.nodes...)
		time.Sleep(2 * DefaultStopTimeout)
		fresh := []*testNode{f.launch(), f.launch(), f.launch()}
		stopped()
		awaitOnlyVoters(t, fresh...)
	})
}
