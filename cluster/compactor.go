package cluster

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/replica"
)

// compactor schedules snapshots and decides how much of the log to keep behind them.
//
// Above 75% of limits.max_memory, a snapshot begins once 50,000 records have changed, or one record
// per 10 kB of that setting if that is fewer, because deleted records free their memory only then.
// If that many are deleted and calls are about to be refused, the long rest after a slow snapshot ends early.
type compactor struct {
	*env.Env
	replica *replica.Replica
	lease   *lease.Lease
	health  *health
	mend    func(error) error // adds repair instructions

	pacing pacing // of snapshots that are read or installed
	holds  holds
}

const (
	// A snapshot is due after Config.SnapshotRecords changed records, or this many bytes, because a start replays all
	// that follows it. Lower values would rewrite busy keys every few seconds, in competition with the log.
	snapshotBytes    = 64 << 20
	snapshotTight    = 50_000          // records, when the table is nearly full
	snapshotRest     = 2 * time.Second // between two, at least; or ten times what the last one took,
	snapshotRestMost = time.Minute     // but no longer: a large one rests by itself, and the log grows meanwhile

	nearlyRefusing = 88 // percent of limits.max_memory; new keys are refused at 90
)

// snapshotPace says when the next snapshot may begin.
type snapshotPace struct {
	notBefore time.Time
	earliest  time.Time          // takes the place of notBefore if a snapshot would make room for new keys
	running   chan time.Duration // how long it took
}

// rest puts the next snapshot off by d to 2d. All nodes apply the same entries,
// so without chance they would write their snapshots at the same moment, and a
// majority would be slow at once.
func (p *snapshotPace) rest(d time.Duration) {
	p.notBefore = time.Now().Add(d + rand.N(d))
	p.earliest = time.Now().Add(snapshotRest + rand.N(snapshotRest))
}

// restBetween is the least time between a snapshot that took so long and the next.
func restBetween(took time.Duration) time.Duration {
	return max(snapshotRest, min(10*took, snapshotRestMost))
}

// snapshotIfDue begins a snapshot if enough has changed since the last one.
func (cp *compactor) snapshotIfDue(p *snapshotPace) {
	if p.running != nil {
		select {
		case took := <-p.running:
			p.running = nil
			p.rest(restBetween(took))
		default:
		}
		return
	}
	r := cp.replica.Raft()
	if r == nil || !cp.snapshotDue() {
		return
	}
	endsEarly := cp.needsMemoryBack() && time.Now().After(p.earliest)
	if time.Now().Before(p.notBefore) && !endsEarly {
		return
	}
	p.running = make(chan time.Duration, 1)
	cp.Life.Go(func() {
		begun := time.Now()
		if err := cp.takeSnapshot(r); err != nil && !cp.Life.IsStopping() {
			cp.Log.Warn("snapshot failed", "error", cp.mend(err))
		}
		p.running <- time.Since(begun)
	})
}

// snapshotDue says that enough has changed since the last snapshot. What was removed
// takes memory until one has it, so a table that is nearly full needs one sooner.
func (cp *compactor) snapshotDue() bool {
	records, bytes := cp.replica.FSM.Pending()
	few := cp.Cfg.SnapshotRecords
	if most := cp.Cfg.MaxMemory; most > 0 && cp.replica.FSM.Table().Used() > most/4*3 {
		few = cp.tightRecords()
	}
	return records >= few || bytes >= snapshotBytes
}

// tightRecords is about 1% of a small table, or a purge would free nothing.
func (cp *compactor) tightRecords() int {
	return int(min(snapshotTight, max(1, cp.Cfg.MaxMemory/10_000)))
}

// needsMemoryBack reports whether new keys are about to be refused, and a snapshot would make room for them.
func (cp *compactor) needsMemoryBack() bool {
	table, most := cp.replica.FSM.Table(), cp.Cfg.MaxMemory
	return most > 0 && table.Used() > most/100*nearlyRefusing && table.Tombstones() >= cp.tightRecords()
}

// takeSnapshot has raft take a snapshot, if anything was applied since the last.
func (cp *compactor) takeSnapshot(r *raft.Raft) error {
	f := r.Snapshot()
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		if errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil
		}
		return err
	case <-cp.Life.Stopping():
		return env.ErrClosed
	}
}

// setTrailing keeps the log behind a snapshot within its bytes, and long enough
// that a follower that was away for a moment needs no snapshot, and that one which
// is being sent a snapshot needs no second one.
func (cp *compactor) setTrailing(r *raft.Raft) {
	cp.holds.setting.Lock()
	defer cp.holds.setting.Unlock()
	first, err := cp.replica.Logs.FirstIndex()
	if err != nil {
		return
	}
	last, err := cp.replica.Logs.LastIndex()
	if err != nil {
		return
	}
	c := r.ReloadableConfig()
	want := cp.replica.Logs.Trailing(cp.Cfg.TrailingBytes, cp.Cfg.TrailingFloor, first, last)
	want = max(want, cp.heldBack(r.CurrentTerm(), last, want))
	if diff := max(want, c.TrailingLogs) - min(want, c.TrailingLogs); diff*10 <= c.TrailingLogs {
		return
	}
	c.TrailingLogs = want
	if err := r.ReloadConfig(c); err != nil {
		cp.Log.Warn("failed to update log retention", "error", err)
	}
}

// holds are the followers for which this node, leading, keeps more of the log than
// it would: those that are being sent a snapshot, until they have caught up. On a busy
// leader the log behind a snapshot may be compacted away before the snapshot is
// installed; the follower would then need the next one, and perhaps never be done.
type holds struct {
	setting sync.Mutex // one setTrailing at a time
	mu      sync.Mutex
	of      map[raft.ServerID]*hold
}

// hold is what is kept for one follower.
type hold struct {
	from    uint64 // index of the snapshot: the follower goes on behind it
	written uint64 // bytes that had been written to the log when it began
	sending bool
	ended   int64 // boot clock: the sending
}

const (
	holdBytes = 1 << 30          // of log at most are kept for a follower
	holdQuiet = 10 * time.Second // one that has not answered for so long is not waited for
)

// HoldLog keeps the log from index on for a follower, until it has caught up after
// the end of the sending, which the caller tells.
func (cp *compactor) holdLog(id raft.ServerID, index uint64) (ended func()) {
	h := &hold{from: index, written: cp.replica.Logs.Written.Load(), sending: true}
	cp.holds.mu.Lock()
	if cp.holds.of == nil {
		cp.holds.of = map[raft.ServerID]*hold{}
	}
	cp.holds.of[id] = h
	cp.holds.mu.Unlock()
	if r := cp.replica.Raft(); r != nil {
		cp.setTrailing(r)
	}
	return func() {
		cp.holds.mu.Lock()
		defer cp.holds.mu.Unlock()
		h.sending, h.ended = false, cp.Clock.Boot()
	}
}

// heldBack is how many of the newest entries, up to last, stay for the followers that
// are waited for, 0 if none is; want stay without them. It is counted from the end of
// the log, which moves on until the next look: so it is more than they need now.
func (cp *compactor) heldBack(term, last, want uint64) (count uint64) {
	cp.holds.mu.Lock()
	defer cp.holds.mu.Unlock()
	for id, h := range cp.holds.of {
		if cp.holdIsOver(id, h, term, last, want) {
			delete(cp.holds.of, id)
			continue
		}
		count = max(count, 2*(last-min(last, h.from))+logstore.MaxTrailing)
	}
	return count
}

// holdIsOver says that a follower has caught up, or that it is not waited for.
func (cp *compactor) holdIsOver(id raft.ServerID, h *hold, term, last, want uint64) bool {
	if cp.health.diskLow.Load() || cp.replica.Logs.Written.Load()-h.written > holdBytes {
		return true
	}
	if h.sending {
		return false
	}
	ack, _ := cp.lease.LastAck(id, term)
	quiet := cp.Clock.Boot() - max(h.ended, ack.Heard)
	return ack.Match >= h.from && ack.Match+want >= last || quiet > int64(holdQuiet)
}

// pacing makes the reading and installing of a large snapshot take turns with what
// else runs on the machine. Work that never waits keeps a CPU for a time slice of the
// scheduler, some milliseconds, from a thread that would answer a client; many short
// rests give it up sooner. A node that joins 1,000,000 keys takes 4.7 s for it, without
// rests 1.7; the p99 of denials beside it is 1.5 times what it was, without rests 3.8 times.
type pacing struct {
	off   bool // there is nobody to give way to
	mu    sync.Mutex
	since time.Time // when the newest rest ended
}

const (
	paceWork = 200 * time.Microsecond // of work before a rest
	paceRest = time.Millisecond       // the longest rest
)

// step rests if enough was done since the last time.
func (p *pacing) step() {
	if p.off {
		return
	}
	p.mu.Lock()
	rest := restAfter(time.Since(p.since))
	p.mu.Unlock()
	if rest == 0 {
		return
	}
	time.Sleep(rest)
	p.mu.Lock()
	p.since = time.Now()
	p.mu.Unlock()
}

// restAfter is how long to rest after so much work.
func restAfter(work time.Duration) time.Duration {
	if work < paceWork {
		return 0
	}
	return min(work, paceRest)
}

// installMoved is the snapshot store's Progress. (It also tells of readers, which
// counts only while an install is under way.) A node that starts has nobody to give
// way to.
func (cp *compactor) installMoved() {
	if cp.replica.Raft() != nil { // before, there may be no transport
		cp.replica.Transport.Moved()
		cp.pacing.step()
	}
}
