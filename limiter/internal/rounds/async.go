package rounds

import (
	"cmp"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
)

// An asynchronous call is decided into the open round, by its caller or from the backlog, and answered
// before that round is committed. The engine says which calls qualify and bounds their amount.
// This file adds the bounds in time, and keeps account of what is not committed yet.

// AsyncStats describe the asynchronous calls that this node has decided as the leader.
type AsyncStats struct {
	Calls uint64        // answered before their commit
	Lost  uint64        // of those, writes whose entry failed or was never proposed
	Lag   time.Duration // the age of the oldest such write that is not committed yet

	// Calls that waited for their commit instead, by the cause.
	WaitedForAmount uint64 // too much of a limit was uncommitted
	WaitedForLag    uint64 // a write had been uncommitted for Config.MaxAsyncLag
	WaitedForLease  uint64 // the leader did not have the exclusive lease, or its quorum was about to stop
	WaitedForBatch  uint64 // their pipeline had a synchronous call, or did not fit in the round
}

// Waited is the number of asynchronous calls that had to wait for their commit.
func (s AsyncStats) Waited() uint64 {
	return s.WaitedForAmount + s.WaitedForLag + s.WaitedForLease + s.WaitedForBatch
}

type asyncState struct {
	seen     bool   // an asynchronous call has been decided here
	inFlight *round // nil while no entry is in flight
	run      uint64 // see call.Receipt; 0: the next receipt starts one
	term     uint64 // of run

	// These may be read without the lock.
	since                     atomic.Int64 // cluster time of the oldest early write that is uncommitted; 0: none
	ahead                     atomic.Bool  // an early answer has seen or made an uncommitted write
	calls, lost               atomic.Uint64
	amount, lag, lease, batch atomic.Uint64
}

// earlyWrites are the calls of a round that have changed state and were answered early.
type earlyWrites struct {
	calls       uint64
	first, last int64 // cluster time
}

func (l *Loop) asyncStats() AsyncStats {
	a := &l.async
	s := AsyncStats{
		Calls: a.calls.Load(), Lost: a.lost.Load(),
		WaitedForAmount: a.amount.Load(), WaitedForLag: a.lag.Load(), WaitedForLease: a.lease.Load(), WaitedForBatch: a.batch.Load(),
	}
	if since := a.since.Load(); since != 0 {
		now, _ := l.node.Touch()
		s.Lag = time.Duration(max(0, now-since))
	}
	return s
}

// decideAtOnce decides an asynchronous task into the open round, and reports whether it has.
// It is called with l.deciding held, and releases it.
func (l *Loop) decideAtOnce(t *Task) bool {
	rd, now := l.open.Load(), l.clock.Now()
	if rd == nil || rd.HalfFull() || now >= t.startBy || !l.sched.admitsAtOnce(t, now, cmp.Or(l.cfg.RoundTime, l.cfg.RequestTimeout)) {
		l.deciding.Unlock()
		return false
	}
	at, _ := l.node.Touch()
	rd.Advance(at)
	t.upTo = t.next
	decided := l.decideTasks(rd.Round, []*Task{t}, now) > 0
	early := decided && l.answerOrAwaitCommit(rd, t)
	due := !early || rd.HalfFull()
	l.deciding.Unlock()
	if early {
		t.complete()
	}
	if due {
		l.q.signal()
	}
	return decided
}

// answerOrAwaitCommit decides when a task gets the answers that the round has just given it. If it reports true,
// they leave early, and the caller completes the task. Otherwise the task waits for the round's entry.
func (l *Loop) answerOrAwaitCommit(rd *round, t *Task) (early bool) {
	if rd.firstWrite == 0 && rd.NeedsEntry() {
		rd.firstWrite = rd.Turn().At
	}
	early = l.answerEarly(rd, t)
	l.traceTask(rd, t, early)
	if early {
		t.next = t.upTo
		return true
	}
	rd.waiting++
	l.pending.add(t, rd.number)
	return false
}

// answerEarly checks all the conditions for an early answer, and accounts for the result.
func (l *Loop) answerEarly(rd *round, t *Task) bool {
	var calls, writes uint64
	overAmount := false
	for i := t.next; i < t.upTo; i++ {
		timing := call.MetaOf(&t.calls[i]).Timing
		if timing != state.AfterCommit {
			calls++
		}
		if call.Changes(&t.calls[i]) {
			writes++
		}
		overAmount = overAmount || timing == state.OverAmount
	}
	if calls == 0 {
		return false
	}
	a := &l.async
	a.seen = true
	l.node.KeepLease() // or else sparse calls would always wait for their commit
	switch {
	case overAmount:
		a.amount.Add(calls)
	case calls < uint64(len(t.calls)-t.next):
		a.batch.Add(calls)
	case l.lagging(rd):
		a.lag.Add(calls)
	case !l.node.ConfirmLeader(0), l.node.LosingQuorum():
		a.lease.Add(calls)
	case writes > 0 && !l.issueReceipt(rd, t, writes):
		a.batch.Add(calls)
	default:
		a.calls.Add(calls)
		rd.shown = rd.firstWrite != 0
		if !a.ahead.Load() && l.oldestWrite(rd) != 0 {
			a.ahead.Store(true)
		}
		return true
	}
	return false
}

// oldestWrite is the cluster time of the first write that is not committed, or 0.
func (l *Loop) oldestWrite(rd *round) int64 {
	if inFlight := l.async.inFlight; inFlight != nil {
		return cmp.Or(inFlight.firstWrite, rd.firstWrite)
	}
	return rd.firstWrite
}

// lagging reports whether a write has been uncommitted for too long.
func (l *Loop) lagging(rd *round) bool {
	oldest := l.oldestWrite(rd)
	now, _ := l.node.Touch()
	return oldest != 0 && now-oldest >= int64(l.cfg.MaxAsyncLag)
}

// issueReceipt records that writes of the task are answered early. It fails if the round is full.
func (l *Loop) issueReceipt(rd *round, t *Task, writes uint64) bool {
	a, turn := &l.async, rd.Turn()
	if a.run == 0 || a.term != turn.Term {
		a.run, a.term = (rand.Uint64()|1)<<8|turn.Term&0xff, turn.Term
	}
	receipt := call.Receipt{Run: a.run, Round: rd.number}
	if rd.early.calls == 0 {
		if !rd.Sign(receipt) {
			return false
		}
		rd.early.first, rd.firstWrite = turn.At, cmp.Or(rd.firstWrite, turn.At)
		a.since.CompareAndSwap(0, turn.At)
	}
	rd.early.calls += writes
	rd.early.last = turn.At
	t.at.Receipt = receipt
	return true
}

// afterCommit updates the asynchronous state with the outcome of rd's entry. next is the round that was open
// meanwhile, or nil. afterCommit reports whether that round goes on, under the given header. It is discarded
// unless the entry was applied and this node still leads, and closed if it has no calls.
func (l *Loop) afterCommit(rd, next *round, outcome fsm.Outcome, header fsm.Turn) (continued bool) {
	var lost earlyWrites
	if outcome != fsm.Applied {
		lost = rd.early
	}
	used := false
	l.deciding.Lock()
	a := &l.async
	a.inFlight = nil
	if next != nil {
		used = next.Calls() > 0
		continued = used && header != fsm.Turn{}
	}
	if continued {
		next.Rebase(rd.Round, header)
		a.since.Store(next.early.first)
	} else {
		l.open.Store(nil)
		a.since.Store(0)
	}
	a.ahead.Store(continued && next.shown)
	discarded := used && !continued
	if discarded {
		lost = earlyWrites{lost.calls + next.early.calls, cmp.Or(lost.first, next.early.first), max(lost.last, next.early.last)}
	}
	if lost.calls > 0 {
		a.run = 0
	}
	l.deciding.Unlock()

	if discarded {
		l.traceOutcome(next, 0, "discarded")
		l.reroute(next)
	}
	a.lost.Add(lost.calls)
	if lost.calls > 0 && l.cfg.Log != nil {
		l.cfg.Log.Warn("asynchronous calls may have been lost", "calls", lost.calls, "term", rd.Turn().Term,
			"from", time.Unix(0, lost.first).UTC(), "span", time.Duration(lost.last-lost.first))
	}
	return continued
}
