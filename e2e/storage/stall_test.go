//go:build e2e

package storage

import (
	"fmt"
	"slices"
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
	var gaps []time.Duration
	began := time.Now()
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
		gaps = append(gaps, tr.LongestGap)
		if beside.LongestGap >= stall {
			framework.FailUnlessStalled(t, beside.Began, "the clients of %s were served by nobody while its disk stalled", stalled.ID)
		}
	}
	slices.Sort(gaps)
	median := gaps[len(gaps)/2]
	t.Logf("the leader's disk stalls for %v: longest time without an admission: median %v of %v", stall, median, gaps)
	framework.CheckLatency(t, "the median", replaced, median, began)
}

// TestFollowerWhoseDiskStallsForSecondsHoldsNobodyUp: neither the others' clients
// nor its own.
func TestFollowerWhoseDiskStallsForSecondsHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	c, disks := newClusterOnDisks(t, 3, "")
	c.StartAll()
	leader := c.Leader()
	stalled := c.Others(leader)[0]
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
	if c.Leader() != leader {
		framework.FailUnlessStalled(t, tr.Began, "%s leads now, and not %s: a follower's disk is no reason", c.Leader().ID, leader.ID)
	}
}
