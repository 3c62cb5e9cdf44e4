//go:build e2e

package storage

import (
	"fmt"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestLeaderWhoseDiskStallsForSecondsIsReplaced: its heartbeats would go on, so it
// must hand over; when the disk is back the node follows.
func TestLeaderWhoseDiskStallsForSecondsIsReplaced(t *testing.T) {
	t.Parallel()
	rounds := 5
	if testing.Short() {
		rounds = 1
	}
	c, disks := newClusterOnDisks(t, 3, "")
	c.StartAll()
	for round := range rounds {
		stalled := c.Leader()
		others := c.Others(stalled)
		tr := framework.StartTraffic(t, 3, keysOf(fmt.Sprint("others:", round)), others...)
		beside := framework.StartTraffic(t, 2, keysOf(fmt.Sprint("stalled:", round)), stalled)
		over := time.After(stall)
		thaw := disks[stalled].freeze()
		tr.AwaitAdmissions("while the leader's disk stalls")
		beside.AwaitAdmissions("through the node whose disk stalls")
		<-over
		thaw()
		c.AwaitFollower(stalled)
		beside.AwaitAdmissions("through the node whose disk has stalled")
		beside.Check(others[0])
		tr.Check(stalled)
		c.AwaitSameHash(c.Nodes...)
		soonReplaced(t, tr)
		beside.CheckGaps(stall)
	}
}

// TestFollowerWhoseDiskStallsForSecondsHoldsNobodyUp: neither the others' clients
// nor its own.
func TestFollowerWhoseDiskStallsForSecondsHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	c, disks := newClusterOnDisks(t, 3, "")
	c.StartAll()
	leader := c.Leader()
	stalled, term := c.Others(leader)[0], termOf(t, leader)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	over := time.After(stall)
	thaw := disks[stalled].freeze()
	<-over
	thaw()
	tr.AwaitAdmissions("after the stall")
	tr.Check(stalled)
	unhindered(t, tr)
	c.AwaitFollower(stalled)
	c.AwaitSameHash(c.Nodes...)
	framework.CheckElections(t, "with a follower whose disk stalls", termOf(t, c.Leader())-term, tr.Began)
}
