package limiter

import (
	"math"
	"slices"
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/engine"
	"limitd/trace"
)

const (
	// roundCalls is the most calls that a round takes from the queue at once, unless tasks were left over.
	roundCalls = 8192
	// deadlineStep is how often runDeadlines looks for tasks whose time is over, while any wait.
	deadlineStep = 10 * time.Millisecond
)

// round is an engine round on its way to the log. The goroutine of runRounds opens it and
// proposes it. In between, any goroutine that holds Limiter.deciding may decide calls into it.
type round struct {
	*engine.Round
	number  uint64
	due     int64 // by Limiter.now: when it is to be proposed at the latest
	waiting int   // tasks that wait for its entry

	traced, recalled []trace.Call

	firstWrite int64 // the cluster time of its first write; 0: it has none
	shown      bool  // an early answer has seen or made one of its writes
	early      earlyWrites
}

// runRounds decides the queued tasks, one round after the other, until Close.
func (l *Limiter) runRounds() {
	defer l.stopped.Done()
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
					t.giveBack()
				}
				break
			}
			l.runTurn(turn, rounds[0], rounds[1])
		}
	}
}

// runTurn decides and proposes one round, with the proposal lock held. turn is the header of its entry.
//
// If asynchronous calls are decided into spare while that entry is in flight, spare is proposed next,
// and so on. The lock is kept meanwhile, so no other entry can come between these rounds, and a
// leadership transfer waits for the last.
func (l *Limiter) runTurn(turn fsm.Turn, rd, spare *round) {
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
func (l *Limiter) openRound(rd *round) {
	l.round++
	*rd = round{Round: rd.Round, number: l.round, due: l.now() + int64(l.cfg.AsyncFlush)}
	l.open.Store(rd)
}

// keepOpen lets a round collect further calls until it has to be proposed. It returns at once if a
// task waits for its entry, as every synchronous call does. resume is when the scheduler will let paused
// tasks go on. l.deciding is held before and after.
func (l *Limiter) keepOpen(rd *round, resume int64) {
	for rd.waiting == 0 && !rd.HalfFull() && l.now() < rd.due && l.mayContinue() {
		until := rd.due
		if l.q.len() > 0 {
			until = min(until, resume)
		}
		l.deciding.Unlock()
		l.sleepUntil(until)
		l.deciding.Lock()
		resume = l.resume(rd)
	}
}

// resume decides queued calls into a round that has been open for a while.
func (l *Limiter) resume(rd *round) (resume int64) {
	now, _ := l.node.Touch()
	if rd.Advance(now); !l.mayContinue() {
		return 0
	}
	return l.decideQueued(rd)
}

// mayContinue reports whether this node still leads and is not about to stop, hand over or lose its quorum.
func (l *Limiter) mayContinue() bool {
	select {
	case <-l.stop:
		return false
	default:
		return l.node.Leading() && !l.node.LosingQuorum()
	}
}

// decideQueued takes tasks from the queue and decides them into rd. If the scheduler has paused all of
// them, it returns the time at which to try again.
func (l *Limiter) decideQueued(rd *round) (resume int64) {
	tasks, resume := l.nextTasks(l.taken[:0])
	if len(tasks) == 0 {
		return resume
	}
	l.began = l.now()
	n := l.decideTasks(rd.Round, tasks, l.began)
	l.q.putBack(l.shed(tasks[n:]))
	l.pace.round(tasks[:n])
	for _, t := range tasks[:n] {
		if l.dispatch(rd, t) {
			t.settle()
		}
	}
	clear(tasks)
	l.taken = tasks
	return 0
}

// shed takes the tasks that a round had no time for, refuses those that have waited for half of the
// request timeout, and returns the others.
func (l *Limiter) shed(left []*task) []*task {
	oldest := l.began - int64(l.cfg.RequestTimeout/2)
	return slices.DeleteFunc(left, func(t *task) bool {
		old := t.queued < oldest
		if old {
			t.fail(Busy, Busy)
		}
		return old
	})
}

// nextTasks takes the tasks of the next round from the queue. If there are none, it returns
// the time until which those that wait are paused.
func (l *Limiter) nextTasks(dst []*task) (_ []*task, resume int64) {
	most, now := roundCalls, l.now()
	if l.sched.crowded { // quick calls may be anywhere in the queue
		most = math.MaxInt
	}
	tasks := slices.DeleteFunc(l.q.take(dst, most), func(t *task) bool {
		late := t.startBy <= now // checked here too, because runDeadlines sees only the tasks that are queued at its tick
		if late {
			t.fail(TryAgain, TryAgain)
		}
		return late
	})
	n := len(tasks)
	if l.cfg.RoundTime > 0 {
		n, resume = l.sched.pick(tasks, now)
	}
	if n == 0 && !l.sched.crowded {
		resume = now // look at the whole queue first
	}
	l.sched.crowded = n < len(tasks)
	l.q.putBack(tasks[n:])
	clear(tasks[n:])
	return tasks[:n], resume
}

// awaitTasks waits until resume, or until a task arrives. It returns at once if the queue is empty.
func (l *Limiter) awaitTasks(resume int64) {
	if l.q.len() > 0 {
		l.sleepUntil(resume)
	}
}

// sleepUntil returns at that time, or when the rounds are woken.
func (l *Limiter) sleepUntil(until int64) {
	if wait := time.Duration(until - l.now()); wait > 0 {
		select {
		case <-l.q.wake:
		case <-l.stop:
		case <-time.After(wait):
		}
	}
}

// closeRound releases l.deciding, proposes the entry of rd, waits until that is applied, and answers the
// round's tasks. Meanwhile asynchronous calls may be decided into next. If any were, the entry was
// applied and this node still leads, closeRound keeps the proposal lock and reports true.
func (l *Limiter) closeRound(rd, next *round) (continued bool) {
	l.open.Store(nil)
	l.stats.rounds.Add(1)
	l.stats.roundCalls.Add(uint64(rd.Calls()))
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
	l.async.below = rd
	l.deciding.Unlock()

	var index uint64
	var outcome fsm.Outcome
	var turn fsm.Turn
	if stacked {
		index, outcome, turn = l.node.Continuer.CommitAndContinue(entry)
	} else {
		index, outcome = l.node.Commit(entry)
		next = nil
	}
	l.traceOutcome(rd, index, outcome.String())
	if rd.waiting > 0 {
		l.pace.took(l.now() - l.began)
	}
	if continued = l.landed(rd, next, outcome, turn); stacked && !continued {
		l.node.Abort()
	}
	switch outcome {
	case fsm.Applied:
		l.finish(rd, index)
	case fsm.Void, fsm.Refused:
		l.giveBack(rd)
	default:
		for _, t := range l.pending.take(rd.number) {
			t.fail(TryAgain, InDoubt)
		}
	}
	return continued
}

// endWithoutEntry answers the tasks of a round that has written nothing, without proposing an entry. It
// reports false if this node cannot confirm that it still leads, because its state may then be stale.
func (l *Limiter) endWithoutEntry(rd *round) bool {
	if rd.waiting > 0 {
		if _, ok := l.node.Touch(); !ok || !l.node.Leading() || !l.confirmLeader(l.pending.firstDeadline()) {
			return false
		}
	}
	l.async.ahead.Store(false)
	l.node.Abort()
	l.traceRound(rd, nil)
	l.traceOutcome(rd, 0, "none")
	l.pace.idle++
	l.finish(rd, 0)
	return true
}

// decideTasks decides calls until the round is full or its time is over. It moves the tasks
// that it has begun to the front, and returns their number.
func (l *Limiter) decideTasks(r *engine.Round, tasks []*task, now int64) (begun int) {
	timed, end := l.cfg.RoundTime > 0, now+int64(l.cfg.RoundTime)
	for i, t := range tasks {
		numbered := t.id.Number != 0
		if numbered && !r.Full() {
			t.upTo = r.Recall(&t.batch, t.calls, t.upTo)
		}
		for ; t.upTo < len(t.calls) && !r.Full(); t.upTo++ {
			c := &t.calls[t.upTo]
			if !timed {
				r.Decide(&t.batch, c)
				continue
			}
			k, began := kindOf(c), now
			if now >= end || !l.sched.admits(k, now) {
				break
			}
			r.Decide(&t.batch, c)
			if !l.sched.simple(k) {
				now = l.now()
				l.sched.ran(k, began, now)
				continue
			}
			// Reading the clock would cost as much as such a call, so a run of them is timed as a whole.
			n := 1
			for ; n < simpleRun && t.upTo+1 < len(t.calls) && !r.Full() && kindOf(&t.calls[t.upTo+1]) == k; n++ {
				t.upTo++
				r.Decide(&t.batch, &t.calls[t.upTo])
			}
			now = l.now()
			each := time.Duration(now-began) / time.Duration(n)
			l.sched.record(k, each)
			end += int64(min(each, simpleCall)) * int64(n)
		}
		if t.upTo < len(t.calls) {
			l.sched.crowded = true
		}
		if t.upTo > t.next {
			if numbered {
				r.Remember(&t.batch, t.calls, t.next, t.upTo)
			}
			t.queued = now
			tasks[begun], tasks[i] = t, tasks[begun]
			begun++
		}
	}
	return begun
}

// finish answers the calls that a round has decided, once the entry with an index is applied. The
// index is 0 if it needed none. Tasks with calls left go back to the queue.
func (l *Limiter) finish(rd *round, index uint64) {
	var more []*task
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
		t.settle()
	}
	l.q.putBack(more)
}

// giveBack returns the tasks of a round whose entry was rejected, so that they are routed again.
func (l *Limiter) giveBack(rd *round) {
	for _, t := range l.pending.take(rd.number) {
		t.giveBack()
	}
}

// runDeadlines watches the queued and pending tasks, until no round can be in flight any more.
func (l *Limiter) runDeadlines() {
	defer l.stopped.Done()
	l.deadlines.Run(deadlineStep, l.roundsOver, l.expireTasks)
}

// expireTasks fails the tasks whose time is over. Those in the queue are certainly not charged, and
// those whose entry was proposed are in doubt. If this node no longer leads, it also returns the queued
// tasks to their submitters, who route them to the new leader. It reports whether tasks still wait.
func (l *Limiter) expireTasks() (left bool) {
	now := l.now()
	for _, t := range l.q.expired(now) {
		t.fail(TryAgain, TryAgain)
	}
	if l.q.len() > 0 && !l.node.Leading() {
		for _, t := range l.q.takeAll() {
			t.giveBack()
		}
	}
	for _, t := range l.pending.expired(now) {
		t.fail(TryAgain, InDoubt)
	}
	return l.q.len() > 0 || l.pending.len() > 0
}

// abandonAll fails the tasks that are still queued at Close.
func (l *Limiter) abandonAll() {
	for _, t := range l.q.takeAll() {
		t.fail(TryAgain, TryAgain)
	}
}
