//go:build e2e

package storage

import (
	"context"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestOneFailedSyncStopsTheNode: a second sync would succeed, and what the first one
// failed to write would be lost. The others go on, and the node is back when it is
// started again.
func TestOneFailedSyncStopsTheNode(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	for _, file := range []string{framework.WALDir, framework.SnapshotFile} {
		for who, pick := range pickVictims(c) {
			t.Run(file+" of the "+who, func(t *testing.T) {
				victim := pick()
				tr := framework.StartTraffic(t, 2, keysOf(file+":"+who), c.Others(victim)...)
				written := file
				if file == framework.WALDir {
					written = logPath(t, victim)
				}
				inject(t, victim, written, "fdatasync:error=EIO:when=1")
				if file == framework.SnapshotFile {
					victim.Client.Do(context.Background(), "RL.SNAPSHOT", "SAVE") // its answer may get lost with the node
				}
				stopsItself(t, victim, file, "input/output error", "dmesg")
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

// TestLogWithoutRoomStopsTheNode: between two looks at the free space a disk can
// fill up to the last byte.
func TestLogWithoutRoomStopsTheNode(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	for who, pick := range pickVictims(c) {
		t.Run(who, func(t *testing.T) {
			victim := pick()
			tr := framework.StartTraffic(t, 2, keysOf(who), c.Others(victim)...)
			inject(t, victim, logPath(t, victim), "pwrite64:error=ENOSPC")
			stopsItself(t, victim, framework.WALDir, "no space left on device", "free disk space")
			tr.AwaitAdmissions("without the node whose disk is full")
			c.Start(victim)
			c.AwaitReady(victim)
			tr.Check(victim)
			c.AwaitSameHash(c.Nodes...)
			soonReplaced(t, tr)
		})
	}
	t.Run("all", func(t *testing.T) {
		tr := framework.StartTraffic(t, 2, keysOf("all"), c.Nodes...)
		var undo []func()
		for _, nd := range c.Nodes {
			undo = append(undo, inject(t, nd, logPath(t, nd), "pwrite64:error=ENOSPC"))
		}
		stopped := func() (stopped []*framework.Node) {
			for _, nd := range c.Nodes {
				if !nd.Running() {
					stopped = append(stopped, nd)
				}
			}
			return stopped
		}
		framework.Eventually(t, 20*time.Second, "the majority to stop", func() bool { return len(stopped()) >= 2 }) // the last one has nothing to write
		for _, nd := range stopped() {
			stopsItself(t, nd, framework.WALDir, "no space left on device", "free disk space")
		}
		for _, f := range undo {
			f()
		}
		for _, nd := range c.Nodes { // the last one may be on its way out
			if nd.Running() && strings.Contains(nd.Out.String(), "fatal error; stopping node") {
				stopsItself(t, nd, framework.WALDir, "no space left on device", "free disk space")
			}
			if nd.Running() {
				nd.Kill()
			}
		}
		c.StartAll()
		tr.AwaitAdmissions("when there is room again")
		tr.Check(c.Nodes[0])
		c.AwaitSameHash(c.Nodes...)
	})
}

// TestSnapshotWithoutRoomStopsNothing: a snapshot can wait until there is room.
func TestSnapshotWithoutRoomStopsNothing(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	for who, pick := range pickVictims(c) {
		t.Run(who, func(t *testing.T) {
			victim := pick()
			tr := framework.StartTraffic(t, 2, keysOf(who), c.Nodes...)
			undo := inject(t, victim, framework.SnapshotFile, "pwrite64:error=ENOSPC")
			save := func() error { return victim.Client.Do(context.Background(), "RL.SNAPSHOT", "SAVE").Err() }
			if err := save(); err == nil || !strings.Contains(err.Error(), "snapshot.db: no space left on device") {
				t.Errorf("a snapshot on a full disk: %v", err)
			}
			tr.AwaitAdmissions("while the snapshot finds no room")
			undo()
			if err := save(); err != nil {
				t.Errorf("a snapshot when there is room again: %v", err)
			}
			tr.Check(victim)
			c.AwaitSameHash(c.Nodes...)
			if !victim.Running() {
				t.Errorf("%s has stopped: %s", victim.ID, framework.Tail(victim.Out.String(), 3))
			}
		})
	}
}
