package cluster

import (
	"slices"
	"testing"
	"time"
)

// wantOutage checks that the nodes notice an outage in time, and that nothing restarts their count.
func (c *sickCluster) wantOutage(within time.Duration, nodes ...*testNode) {
	c.t.Helper()
	const lasts = 6 * time.Second
	time.Sleep(within + lasts)
	for _, tn := range nodes {
		if got := tn.Leaderless(); got < lasts || got > within+lasts {
			c.t.Errorf("after %v, %s has had no leader for %v", within+lasts, tn.cfg.ID, got)
		}
	}
}

func (c *sickCluster) wantLed(within time.Duration, nodes ...*testNode) {
	c.t.Helper()
	c.within(within, "the end of the outage", func() bool {
		return !slices.ContainsFunc(nodes, func(tn *testNode) bool { return tn.Leaderless() > 0 })
	})
}

func TestOutageIsNoticedAndEnds(t *testing.T) {
	t.Parallel()
	runVirtual(t, "the followers stop", func(t *testing.T) {
		c := startSickCluster(t)
		others := c.others(c.old)
		others[0].Close()
		others[1].Close()
		c.wantOutage(1500*time.Millisecond, c.old)
		for range 5 {
			c.start(others[0])
			c.wantLed(1500*time.Millisecond, c.old)
			others[0].Close()
			c.wantOutage(2*time.Second, c.old)
		}
	})
	runVirtual(t, "the others fall silent", func(t *testing.T) {
		c := startSickCluster(t)
		alone := c.others(c.old)[0]
		c.drop(alone, c.others(alone)...)
		c.wantOutage(time.Second, alone)
	})
	runVirtual(t, "all disks hang", func(t *testing.T) {
		c := startSickCluster(t)
		c.setSyncs(time.Hour, c.nodes...)
		go tryPut(c.old, "k")
		c.wantOutage(1200*time.Millisecond, c.nodes...)
		c.setSyncs(0, c.nodes...)
		c.wantLed(5*time.Second, c.nodes...)
	})
	runVirtual(t, "the leader's disk hangs first", func(t *testing.T) {
		c := startSickCluster(t)
		c.setSyncs(time.Hour, c.old)
		go tryPut(c.old, "k")
		time.Sleep(100 * time.Millisecond)
		c.setSyncs(time.Hour, c.nodes...)
		c.wantOutage(1200*time.Millisecond, c.nodes...)
	})
	runVirtual(t, "one follower cannot dial", func(t *testing.T) {
		c := startSickCluster(t)
		alone := c.others(c.old)[0]
		c.dropCallsTo(c.old, alone)
		c.wantOutage(3500*time.Millisecond, alone)
		c.deliver()
		c.wantLed(2*time.Second, alone)
		c.wantElections(0)
	})
}

func TestFollowerWhoseDiskHangsHasALeader(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startSickCluster(t)
		c.setSyncs(time.Hour, c.others(c.old)[0])
		for range 100 {
			c.load(100 * time.Millisecond)
			c.wantLed(0, c.nodes...)
		}
	})
}
