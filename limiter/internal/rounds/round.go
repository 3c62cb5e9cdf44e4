package rounds

import (
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/engine"
	"limitd/trace"
)

// round is an engine round on its way to the log. The goroutine of runRounds opens it and
// proposes it. In between, any goroutine that holds Loop.deciding may decide calls into it.
type round struct {
	*engine.Round
	number  uint64
	due     int64 // by Loop.clock: when it is to be proposed at the latest
	waiting int   // tasks that wait for its entry

	traced, recalled []trace.Call

	firstWrite int64 // the cluster time of its first write; 0: it has none
	shown      bool  // an early answer has seen or made one of its writes
	early      earlyWrites
}

// runRounds decides the queued tasks, one round after the other, until Close.
func (l *Loop) runRounds() {
	defer close(l.roundsOver)
	rounds := [2]*round{{Round: l.engine.NewRound()}, {Round: l.engine.NewRound()}}
	for {
		select {
		case <-l.stop:
			l.abandonAll()
			return
		case <-l.q.wake:
		}
		for l.q.len() > 0 {
			l.pace.wait(&l.q)
			turn, err := l.node.Begin()
			if err != nil {
				for _, t := range l.q.takeAll() {
					t.reroute()
				}
				break
			}
			l.runUnderProposalLock(turn, rounds[0], rounds[1])
		}
	}
}

// runUnderProposalLock decides and proposes one round, with the proposal lock held. turn is the header of its entry.
//
// If asynchronous calls are decided into spare while that entry is in flight, spare is proposed next,
// and so on. The lock is kept meanwhile, so no other entry can come between these rounds, and a
// leadership transfer waits for the last.
func (l *Loop) runUnderProposalLock(turn fsm.Turn, rd, spare *round) {
	l.deciding.Lock()
	l.openRound(rd)
	rd.Begin(turn, rd.number)
	resume := l.decideQueued(rd)
	if rd.Calls() == 0 {
		l.open.Store(nil)
		l.deciding.Unlock()
		l.node.Abort()
		l.awaitTasks(resume)
		return
	}
	for {
		l.keepOpen(rd, resume)
		if !l.closeRound(rd, spare) {
			return
		}
		rd, spare = spare, rd
		if l.q.len() > 0 {
			l.pace.wait(&l.q)
		}
		l.deciding.Lock()
		resume = l.resume(rd)
	}
}

// openRound makes rd the round that calls are decided into. The caller then calls Begin or BeginAbove.
func (l *Loop) openRound(rd *round) {
	l.round++
	*rd = round{Round: rd.Round, number: l.round, due: l.clock.After(l.cfg.AsyncFlush)}
	l.open.Store(rd)
}

// keepOpen lets a round collect further calls until it has to be proposed. It returns at once if a
// task waits for its entry, as every synchronous call does. resume is when the scheduler will let paused
// tasks go on. l.deciding is held before and after.
func (l *Loop) keepOpen(rd *round, resume int64) {
	for rd.waiting == 0 && !rd.HalfFull() && l.clock.Now() < rd.due {
		news := l.node.LeaderNews() // a transfer waits for this round, and all calls wait with it
		if !l.mayContinue() {
			return
		}
		until := rd.due
		if l.q.len() > 0 {
			until = min(until, resume)
		}
		l.deciding.Unlock()
		l.sleepUntil(until, news)
		l.deciding.Lock()
		resume = l.resume(rd)
	}
}

// resume decides queued calls into a round that has been open for a while.
func (l *Loop) resume(rd *round) (resume int64) {
	now, _ := l.node.Touch()
	rd.Advance(now)
	if !l.mayContinue() {
		return 0
	}
	return l.decideQueued(rd)
}

// mayContinue reports whether this node still leads and is not about to stop, hand over or lose its quorum.
func (l *Loop) mayContinue() bool {
	select {
	case <-l.stop:
		return false
	default:
		return l.node.Leading() && !l.node.LosingQuorum()
	}
}

// awaitTasks waits until resume, or until a task arrives. It returns at once if the queue is empty.
func (l *Loop) awaitTasks(resume int64) {
	if l.q.len() > 0 {
		l.sleepUntil(resume, nil)
	}
}

// sleepUntil returns at that time, when the rounds are woken, or when news is closed. news may be nil.
func (l *Loop) sleepUntil(until int64, news <-chan struct{}) {
	if wait := l.clock.Until(until); wait > 0 {
		select {
		case <-l.q.wake:
		case <-news:
		case <-l.stop:
		case <-time.After(wait):
		}
	}
}

// closeRound releases l.deciding, proposes the entry of rd, waits until that is applied, and answers the
// round's tasks. Meanwhile asynchronous calls may be decided into next. If any were, the entry was
// applied and this node still leads, closeRound keeps the proposal lock and reports true.
func (l *Loop) closeRound(rd, next *round) (continued bool) {
	l.open.Store(nil)
	l.closedRounds.Add(1)
	l.closedCalls.Add(uint64(rd.Calls()))
	if !rd.NeedsEntry() {
		l.deciding.Unlock()
		if l.endWithoutEntry(rd) {
			return false
		}
		l.deciding.Lock() // without a read lease, only a committed entry shows that the round's state was current
	}
	entry := rd.Entry()
	l.traceRound(rd, entry)
	stacked := l.node.Continuer != nil && l.async.seen && rd.Stackable() && l.mayContinue()
	if stacked {
		l.openRound(next)
		next.BeginAbove(rd.Round, next.number)
	}
	l.async.inFlight = rd
	l.deciding.Unlock()

	proposed := l.clock.Now()
	var index uint64
	var outcome fsm.Outcome
	var turn fsm.Turn
	if stacked {
		index, outcome, turn = l.node.Continuer.CommitAndContinue(entry)
	} else {
		index, outcome = l.node.Commit(entry)
		next = nil
	}
	l.sched.commit = averaged(l.sched.commit, time.Duration(l.clock.Now()-proposed))
	l.traceOutcome(rd, index, outcome.String())
	if rd.waiting > 0 {
		l.pace.took(l.clock.Now() - l.began)
	}
	continued = l.afterCommit(rd, next, outcome, turn)
	if stacked && !continued {
		l.node.Abort()
	}
	switch outcome {
	case fsm.Applied:
		l.finish(rd, index)
	case fsm.Void, fsm.Refused:
		l.reroute(rd)
	default:
		for _, t := range l.pending.take(rd.number) {
			t.fail(call.TryAgain, call.InDoubt)
		}
	}
	return continued
}

// endWithoutEntry answers the tasks of a round that has written nothing, without proposing an entry. It
// reports false if this node cannot confirm that it still leads, because its state may then be stale.
func (l *Loop) endWithoutEntry(rd *round) bool {
	if rd.waiting > 0 && !l.confirmLeader() {
		return false
	}
	l.async.ahead.Store(false)
	l.node.Abort()
	l.traceRound(rd, nil)
	l.traceOutcome(rd, 0, "none")
	l.pace.idle++
	l.finish(rd, 0)
	return true
}

// confirmLeader reports whether this node is still the only leader. It waits for the proof until the
// first deadline of the pending tasks.
func (l *Loop) confirmLeader() bool {
	_, leased := l.node.Touch()
	if !leased || !l.node.Leading() {
		return false
	}
	return l.node.ConfirmLeader(min(l.cfg.RequestTimeout, l.clock.Until(l.pending.firstDeadline())))
}

// finish answers the calls that a round has decided, once the entry with an index is applied. The
// index is 0 if it needed none. Tasks with calls left go back to the queue.
func (l *Loop) finish(rd *round, index uint64) {
	var more []*Task
	for _, t := range l.pending.take(rd.number) {
		if index > 0 {
			t.at.Index = index
			call.TraceEntry(t.calls[t.next:t.upTo], index)
		}
		t.next = t.upTo
		if t.next < len(t.calls) {
			more = append(more, t)
			continue
		}
		t.complete()
	}
	l.q.putBack(more)
}

// reroute returns the tasks of a round whose entry was rejected, so that they are routed again.
func (l *Loop) reroute(rd *round) {
	for _, t := range l.pending.take(rd.number) {
		t.reroute()
	}
}

// abandonAll fails the tasks that are still queued at Close.
func (l *Loop) abandonAll() {
	for _, t := range l.q.takeAll() {
		t.fail(call.TryAgain, call.TryAgain)
	}
}
