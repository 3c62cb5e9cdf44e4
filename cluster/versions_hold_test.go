package cluster

import (
	"strings"
	"testing"

	"limitd/cluster/internal/peerview"
	"limitd/fsm"
)

func wantLevelTooHigh(t *testing.T, err error) {
	t.Helper()
	if err == nil || !strings.HasSuffix(err.Error(), "start without --feature-level and LIMITD_FEATURE_LEVEL") {
		t.Errorf("got %v, want the advice to drop the hold", err)
	}
}

func TestHeldNodeStopsIfTheLevelRoseWhileItWasDown(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		held := c.nodes[2]
		held.cfg.FeatureLevel = fsm.VersionBill
		for _, tn := range c.nodes {
			c.start(tn)
		}
		put(t, c.leader(), "held")
		for _, tn := range c.nodes {
			eventually(t, "the batch", func() bool { return has(tn, "held") })
		}
		if got := turnVersion(c); got != fsm.VersionBill {
			t.Fatalf("a turn has version %d while a member is held", got)
		}
		held.Close()
		for _, tn := range c.nodes[:2] { // it was seen without the hold
			tn.pollOnce()
			tn.peers.NotePolled(peerview.Status{RaftID: held.replica.RaftID, ReadsEntry: fsm.ReadsEntry})
		}
		put(t, c.leader(held), "risen")
		c.start(held)
		eventually(t, "the stop", func() bool { return held.fatalReason() != nil })
		wantLevelTooHigh(t, held.fatalReason())

		held.Close()
		held.cfg.FeatureLevel = 0
		c.start(held)
		eventually(t, "the batch", func() bool { return has(held, "risen") })
		dropLog(t, held)
		held.Close()
		held.cfg.FeatureLevel = fsm.VersionBill
		_, err := Open(held.cfg, nil)
		wantLevelTooHigh(t, err)
	})
}
