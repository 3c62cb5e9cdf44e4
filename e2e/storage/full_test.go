//go:build e2e

package storage

import (
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// A floor that the disks of these tests can be filled below, and a node still runs.
const (
	floorSetting = "[limits]\nmin_free_disk = \"64MiB\""
	belowFloor   = 32 << 20
)

// TestFullDiskOfAFollowerStopsItAlone: the others go on without a pause, and the
// node is back when there is room and it is started again.
func TestFullDiskOfAFollowerStopsItAlone(t *testing.T) {
	t.Parallel()
	c, disks := newClusterOnDisks(t, 3, withBolt+floorSetting) // a wal has room ahead, and goes on
	c.StartAll()
	leader := c.Leader()
	term := termOf(t, leader)
	full := c.Others(leader)[0]
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Others(full)...)
	disks[full].fill(belowFloor)
	framework.Eventually(t, 10*time.Second, full.ID+" says that its disk is low", func() bool { return full.Client.InfoFields()["disk_low"] == "1" })
	tr.AwaitAdmissions("while one follower has little disk left")
	disks[full].fill(0)
	stopsItself(t, full, framework.BoltLogFile, "no space left on device", "free disk space")
	tr.AwaitAdmissions("without the node whose disk is full")
	c.Start(full) // too early
	full.Wait(20 * time.Second)
	if last := framework.Tail(full.Out.String(), 1); !strings.Contains(last, "no space left on device: free disk space") {
		t.Errorf("started while its disk is full, its last line is %q", last)
	}
	disks[full].drain()
	c.Start(full)
	c.AwaitReady(full)
	tr.AwaitAdmissions("with it again")
	tr.Check(full)
	c.AwaitSameHash(c.Nodes...)
	framework.CheckElections(t, "with one full follower", termOf(t, c.Leader())-term, tr.Began)
	decided(t, "with one full follower", tr.Sum(), tr.Began)
	tr.CheckGaps(time.Second)
}

// TestLeaderWithALowDiskHandsOver to a node that has room: charges go on, and no node
// stops.
func TestLeaderWithALowDiskHandsOver(t *testing.T) {
	t.Parallel()
	c, disks := newClusterOnDisks(t, 3, floorSetting)
	c.StartAll()
	leader := c.Leader()
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	disks[leader].fill(belowFloor)
	framework.Eventually(t, 20*time.Second, "another node leads", func() bool {
		return slices.ContainsFunc(c.Others(leader), func(nd *framework.Node) bool { return nd.Client.InfoFields()["raft_role"] == "leader" })
	})
	tr.AwaitAdmissions("while the disk of one node is low, which led")
	disks[leader].drain()
	tr.AwaitAdmissions("when there is room again")
	tr.Check(leader)
	c.AwaitSameHash(c.Nodes...)
	if !leader.Running() {
		t.Errorf("%s has stopped: %s", leader.ID, framework.Tail(leader.Out.String(), 3))
	}
}

// TestLowDisksRefuseChargesUntilThereIsRoom: on both followers, on all, of the leader
// and a follower. Nothing else is refused, and no node stops.
func TestLowDisksRefuseChargesUntilThereIsRoom(t *testing.T) {
	t.Parallel()
	c, disks := newClusterOnDisks(t, 3, floorSetting)
	c.StartAll()
	for _, tt := range []struct {
		name string
		low  func(leader *framework.Node) []*framework.Node
	}{
		{"the leader's and a follower's", func(leader *framework.Node) []*framework.Node { return []*framework.Node{leader, c.Others(leader)[0]} }},
		{"the followers'", func(leader *framework.Node) []*framework.Node { return c.Others(leader) }},
		{"all", func(*framework.Node) []*framework.Node { return c.Nodes }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			leader := c.Leader()
			low := tt.low(leader)
			for _, nd := range c.Nodes {
				framework.Eventually(t, 20*time.Second, "a limit that is used up, at "+nd.ID, func() bool {
					r, err := nd.Client.Throttle("used:"+tt.name, 0, 1, 3600, 1)
					return err == nil && r[0] == 1
				})
			}
			tr := framework.StartTraffic(t, 2, keysOf(tt.name), c.Nodes...)
			for _, nd := range low {
				disks[nd].fill(belowFloor)
			}
			// Each node looks at the disks once a second. Until it has, it may take over from a leader that refuses, and admit.
			for _, nd := range c.Nodes {
				framework.Eventually(t, 15*time.Second, nd.ID+" knows of the low disks", func() bool { return nd.Client.InfoFields()["disk_low"] == "1" })
			}
			for _, nd := range c.Nodes {
				framework.Eventually(t, 15*time.Second, nd.ID+" refuses charges", func() bool {
					_, err := nd.Client.Throttle("new:"+tt.name, 1_000_000, 1, 3600, 1)
					return framework.ErrorCode(err) == "OOM"
				})
			}
			var before framework.Tally
			for range 2 { // the first lets clients report calls that were admitted earlier
				before = tr.Sum()
				framework.Eventually(t, 20*time.Second, "refusals", func() bool { return tr.Sum().Refused["OOM"] > before.Refused["OOM"]+50 })
			}
			if after := tr.Sum(); after.Allowed > before.Allowed {
				t.Errorf("%d calls were charged meanwhile", after.Allowed-before.Allowed)
			}
			for _, nd := range c.Nodes {
				if r, err := nd.Client.Throttle("used:"+tt.name, 0, 1, 3600, 1); err != nil || r[0] != 1 {
					t.Errorf("%s: a call over its limit is denied as ever, and not %v, %v", nd.ID, r, err)
				}
			}
			if n, err := c.Nodes[1].Client.Del(t.Context(), "used:"+tt.name).Result(); framework.ErrorCode(err) != "INDOUBT" && (err != nil || n != 1) {
				t.Errorf("a reset, which makes room: %d, %v", n, err)
			}
			for _, nd := range low {
				disks[nd].drain()
			}
			tr.AwaitAdmissions("when there is room again")
			tr.Check(c.Nodes[2])
			c.AwaitSameHash(c.Nodes...)
			for _, nd := range c.Nodes {
				if !nd.Running() {
					t.Errorf("%s has stopped: %s", nd.ID, framework.Tail(nd.Out.String(), 3))
				}
			}
		})
	}
}

// TestDisksOfAllFillUpAtOnce, to the last byte and before anybody looks: whether a
// node stops or only refuses depends on who writes first; what was answered stands.
func TestDisksOfAllFillUpAtOnce(t *testing.T) {
	t.Parallel()
	c, disks := newClusterOnDisks(t, 3, "[limits]\nmin_free_disk = \"1MiB\"")
	c.StartAll()
	tr := framework.StartTraffic(t, 3, framework.TwoKeys, c.Nodes...)
	for _, nd := range c.Nodes {
		disks[nd].fill(0)
	}
	framework.Eventually(t, 20*time.Second, "an end of the admissions", func() bool {
		all := tr.Sum()
		return all.Refused["OOM"] > 0 || all.Refused["CLUSTERDOWN"] > 0 || all.Refused["no connection"] > 0
	})
	for _, nd := range c.Nodes {
		disks[nd].drain()
	}
	before := tr.Sum().Allowed
	framework.Eventually(t, 20*time.Second, "admissions when there is room again", func() bool {
		for _, nd := range c.Nodes {
			if !nd.Running() {
				stopsItself(t, nd, "no space left on device", "free disk space")
				c.Start(nd)
			}
		}
		return tr.Sum().Allowed > before+30
	})
	c.StartAll()
	tr.Check(c.Nodes[0])
	c.AwaitSameHash(c.Nodes...)
}
