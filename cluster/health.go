package cluster

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/leadership"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// health watches the disk, Raft's main loop and the calendar. It warns, transfers
// leadership or stops the node.
type health struct {
	*env.Env
	replica   *replica.Replica
	peers     *peerview.View
	lead      *replica.LeaderState
	clocks    *peerview.Clocks
	lease     *lease.Lease
	proposer  *leadership.Proposer
	transfers *leadership.Transfers

	diskFree  atomic.Int64
	diskLow   atomic.Bool // of this node
	votersLow atomic.Bool // of so many voters that a majority would be lost
}

// watch looks for failures until Close. It does nothing else, and nothing that could
// wait for the disk.
func (hl *health) watch() {
	var writes writesUnderWay
	var ceded int64
	for range hl.Life.Ticks(clock.MaxTickInterval) {
		hl.watchFailures(&writes)
		hl.cede(&ceded)
	}
}

// watchFailures stops the node when its state machine has, or when a write has
// been waiting for the disk for too long. Such a write cannot be taken back, and
// may land at any time.
func (hl *health) watchFailures(w *writesUnderWay) {
	if err := hl.replica.FSM.Halted(); err != nil {
		hl.Life.Fatal(err)
		return
	}
	if err := hl.replica.Snapshots().Failed(); err != nil {
		hl.Life.Fatal(logstore.WithRemedy(err))
		return
	}
	if wait := w.look(hl.Disk, hl.Awake.Elapsed()); wait > hl.Cfg.DiskStall {
		hl.Life.Fatal(hl.unfinishedWrite(wait))
		return
	}
	if r := hl.replica.Raft(); r != nil && r.State() == raft.Shutdown && !hl.Life.IsStopping() {
		hl.Life.Fatal(fmt.Errorf("raft has stopped on %s", hl.replica.RaftID))
	}
}

// unfinishedWrite is the reason of a node whose disk hangs.
func (hl *health) unfinishedWrite(wait time.Duration) error {
	return fmt.Errorf("a write to %s has been stalled for %s (raft.disk_stall is %s): restart this node when the disk responds", hl.replica.Logs.Path, wait.Round(time.Second), hl.Cfg.DiskStall)
}

// writesUnderWay is the write and the truncation that wait for the disk.
type writesUnderWay struct{ write, truncation oneWrite }

// look tells for how long the older of the two has been under way, 0: there is none.
func (w *writesUnderWay) look(d *logstore.Disk, ran int64) time.Duration {
	return max(w.write.waits(&d.Writing, d.Clock, ran), w.truncation.waits(&d.Deleting, d.Clock, ran))
}

// oneWrite is a write by the boot time at which it began.
type oneWrite struct{ clock.Unchanged[int64] }

// waits tells for how long it has been under way. When a write is first seen, ran may be a
// step old, and would make the write as much older than it is.
func (w *oneWrite) waits(began *atomic.Int64, c logstore.BootClock, ran int64) time.Duration {
	at := began.Load()
	if at == logstore.Idle {
		return 0
	}
	return min(w.Observe(at, ran), time.Duration(c.Boot()-at))
}

// achieved is a reign and its newest batch that took effect.
type achieved struct {
	reign     *replica.Leadership
	committed int64
}

// writesDead is for how many tick intervals a leader may go without a commit.
const writesDead = 6

// watchWrites stops a node that leads and cannot write: its heartbeats would keep
// the others from electing one that can.
func (hl *health) watchWrites(w *clock.Unchanged[achieved]) {
	l := hl.lead.Active()
	if l == nil {
		*w = clock.Unchanged[achieved]{}
		return
	}
	quiet := w.Observe(achieved{l, hl.proposer.LastCommit()}, hl.Awake.Elapsed())
	if quiet > max(writesDead*clustertime.TickEvery, hl.Cfg.DiskStall) {
		hl.Life.Fatal(fmt.Errorf("no write has succeeded on this leader for %s", quiet.Round(time.Second)))
	}
}

// probe asks raft's main loop for an answer again and again. What it asks for, to
// bootstrap with nobody in it, every state refuses at once.
func (hl *health) probe(r *raft.Raft) {
	for range hl.Life.Ticks(env.CheckEvery) {
		answered := make(chan struct{})
		go func() {
			r.BootstrapCluster(raft.Configuration{}).Error()
			close(answered)
		}()
		if !hl.awaitProbe(answered) {
			return
		}
	}
}

// awaitProbe waits for the answer; false if the node is over. While a snapshot is
// being installed the loop answers nothing.
func (hl *health) awaitProbe(answered <-chan struct{}) bool {
	w := clock.Unchanged[int64]{Value: hl.newestStep(), Since: hl.Awake.Elapsed()}
	t := time.NewTicker(env.CheckEvery)
	defer t.Stop()
	for {
		select {
		case <-answered:
			return true
		case <-hl.Life.Stopping():
			return false
		case <-hl.Life.Halted():
			return false
		case <-t.C:
		}
		if err := hl.loopStuck(&w); err != nil {
			hl.Life.Fatal(err)
			return false
		}
	}
}

// loopStuck says that the loop has had the time in which it must answer; while a
// snapshot is being installed, from its newest step on.
func (hl *health) loopStuck(w *clock.Unchanged[int64]) error {
	wait := w.Observe(hl.newestStep(), hl.Awake.Elapsed())
	if wait <= hl.Cfg.DiskStall {
		return nil
	}
	if hl.Disk.Stalled(hl.Clock.Boot()) > hl.Cfg.DiskStall/2 { // it waits for that, whoever notices first
		return hl.unfinishedWrite(wait)
	}
	return fmt.Errorf("the Raft main loop has not responded for %s", wait.Round(time.Second))
}

// newestStep is the boot clock at the newest step of the installs that are under way;
// idle: none is.
func (hl *health) newestStep() int64 {
	installing, at := hl.replica.Transport.InstallProgress()
	if !installing {
		return logstore.Idle
	}
	if cut := hl.Disk.Deleting.Load(); cut != logstore.Idle {
		at = max(at, cut)
	}
	return at
}

// cede hands the leadership of a stuck node to another voter, once for each write
// that is stuck, and not while the newest hand-over may still be going on: voters on one
// slow disk would pass it round, a term each time. Should the message get lost, the silence of this node makes the others
// elect, two to four heartbeat timeouts later.
func (hl *health) cede(ceded *int64) {
	boot := hl.Clock.Boot()
	begun := hl.Disk.Writing.Load()
	if !hl.replica.Stuck(boot) || begun == *ceded || hl.Awake.PausedWithin(boot, int64(hl.Cfg.Heartbeat)) || !hl.replica.Leads() {
		return
	}
	if hl.transfers.Rest() > 0 {
		return
	}
	*ceded = begun
	hl.lead.News.Announce()
	to, answer, err := hl.transfers.Pass()
	if err != nil {
		hl.Log.Warn("disk stalled; no voter can take over leadership", "error", err)
		return
	}
	hl.Log.Warn("disk stalled; transferring leadership", "to", datadir.NodeID(string(to.ID)), "waiting", time.Duration(boot-begun))
	hl.Life.Go(func() {
		if err := <-answer; err != nil {
			hl.Log.Warn("leadership transfer failed; waiting for an election", "error", err)
		}
	})
}
