//go:build e2e && slow

package storage

import (
	"net"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestDiskThatDoesNotComeBackEndsTheNode: of five nodes a follower's disk and then
// the leader's stall for good, nearly. Nobody is held up by the first, nor for long by
// the second. What either has in flight must not land later, so both stop when
// raft.disk_stall is over; then nobody waits for a process that the disk still holds.
func TestDiskThatDoesNotComeBackEndsTheNode(t *testing.T) {
	t.Parallel()
	const longStall, diskStall = 40 * time.Second, 20 * time.Second // longer than any other limit of time
	c, disks := newClusterOnDisks(t, 5, "[raft]\ndisk_stall = \"20s\"")
	c.StartAll()
	leader := c.Leader()
	follower := c.Others(leader)[0]
	var others []*framework.Node
	for _, nd := range c.Others(leader) {
		if nd != follower {
			others = append(others, nd)
		}
	}

	tr := framework.StartTraffic(t, 1, keysOf("follower"), c.Nodes...)
	followerOver := time.After(longStall)
	thawFollower := disks[follower].freeze()
	<-time.After(2 * stall)
	tr.Check(leader)
	unhindered(t, tr)

	tr = framework.StartTraffic(t, 1, keysOf("leader"), others...)
	beside := framework.StartTraffic(t, 1, keysOf("stalled"), leader, follower)
	leaderOver, began := time.After(longStall), time.Now()
	leader.Client.MustThrottle("before the stall", 9, 1, 3600, 1) // writes come one after the other: the one that hangs began later
	thawLeader := disks[leader].freeze()
	tr.AwaitAdmissions("while two disks stall")
	for _, nd := range []*framework.Node{follower, leader} {
		framework.Eventually(t, diskStall+15*time.Second, nd.ID+" lets its clients go", func() bool {
			conn, err := net.Dial("tcp", nd.Addr)
			if err == nil {
				conn.Close()
			}
			return err != nil
		})
	}
	if waited := time.Since(began); waited < diskStall {
		t.Errorf("%s stopped after %v, raft.disk_stall is %v", leader.ID, waited, diskStall)
	}
	tr.AwaitAdmissions("without the two nodes")
	<-followerOver
	thawFollower()
	<-leaderOver
	thawLeader()
	for _, nd := range []*framework.Node{follower, leader} {
		stopsItself(t, nd, "raft.disk_stall", framework.WALDir)
	}
	c.StartAll()
	beside.AwaitAdmissions("through the nodes whose disks had stalled")
	beside.Check(others[0])
	tr.Check(leader)
	c.AwaitSameHash(c.Nodes...)
	soonReplaced(t, tr)
}
