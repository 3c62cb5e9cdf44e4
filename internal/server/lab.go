package server

import (
	"time"

	"limitd/cluster"
)

// Lab holds the settings for fault tests and benchmarks. It is zero in production.
type Lab struct {
	Trace         string        // file that records every decision
	Profiles      string        // Unix socket for net/http/pprof
	SnapshotEvery uint64        // entries between snapshots
	Portion       int           // changed records that make a snapshot large
	Distance      time.Duration // a simulated round trip to all peers
}

// labSnapshotInterval is how often a node with --snapshot-every looks whether one is
// due.
const labSnapshotInterval = 500 * time.Millisecond

// labPortion is the part of the entries between two snapshots of --snapshot-every that
// makes the second one large, if as many records changed.
const labPortion = 8

// hurry makes snapshots, large ones and followers that need one a matter of seconds.
func (l Lab) hurry(c *cluster.Config) {
	c.SnapshotPortion = l.Portion
	if l.SnapshotEvery == 0 {
		return
	}
	if l.Portion == 0 {
		c.SnapshotPortion = int(max(1, l.SnapshotEvery/labPortion))
	}
	c.SnapshotInterval, c.SnapshotThreshold = labSnapshotInterval, l.SnapshotEvery
	c.TrailingBytes, c.TrailingFloor = 1, l.SnapshotEvery
}
