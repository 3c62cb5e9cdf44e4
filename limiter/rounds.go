package limiter

import (
	"math"
	"slices"
	"time"

	"limitd/fsm"
	"limitd/mutant"
)

const (
	roundCalls = 8192           // most calls of one round
	roundMost  = 4 * roundCalls // the same, counting the calls inside transactions
	roundBytes = 256 << 10      // a round stops deciding when its effects have about this size
	roundWork  = 1 << 18        // or when it has done this much work, see round.work
	// deadlineStep is how often deadlines are looked at.
	deadlineStep = 10 * time.Millisecond
)

// runRounds decides what waits, one round after the other, until Close.
func (l *Limiter) runRounds() {
	defer l.stopped.Done()
	defer close(l.roundsOver)
	rd := l.newRound()
	var tasks []*task
	for {
		select {
		case <-l.stop:
			l.abandonAll()
			return
		case <-l.q.wake:
		}
		for l.q.len() > 0 {
			l.pace.wait(&l.q)
			turn, err := l.p.Begin()
			if err != nil {
				for _, t := range l.q.takeAll() {
					t.giveBack()
				}
				break
			}
			var resume int64
			tasks, resume = l.nextTasks(tasks[:0])
			if len(tasks) == 0 {
				l.p.Abort()
				l.awaitTasks(resume)
				continue
			}
			l.runRound(rd, turn, tasks)
			clear(tasks)
		}
	}
}

// nextTasks takes the tasks of the next round from the queue. If there are none, it returns
// the time until which those that wait are paused.
func (l *Limiter) nextTasks(dst []*task) (_ []*task, resume int64) {
	most, now := roundCalls, l.now()
	if l.sched.crowded { // quick calls may be anywhere in the queue
		most = math.MaxInt
	}
	tasks := slices.DeleteFunc(l.q.take(dst, most), func(t *task) bool {
		late := t.deadline <= now // runDeadlines does not see a task that goes from round to round
		if late {
			t.state.Store(settled)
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

// awaitTasks returns at resume, or when a task arrives.
func (l *Limiter) awaitTasks(resume int64) {
	if wait := time.Duration(resume - l.now()); wait > 0 && l.q.len() > 0 {
		select {
		case <-l.q.wake:
		case <-time.After(wait):
		}
	}
}

// runRound decides the tasks at turn, proposes what they change, and answers.
func (l *Limiter) runRound(rd *round, turn fsm.Turn, tasks []*task) {
	begun := l.now()
	l.round++
	rd.begin(l.f, turn)
	taken := l.decideTasks(rd, tasks, begun)
	l.q.putBack(tasks[taken:])
	tasks, n := tasks[:taken], rd.seq
	l.pace.round(tasks)
	l.stats.rounds.Add(1)
	l.stats.roundCalls.Add(uint64(n))

	effects := append(rd.tx.Effects(), rd.final...)
	if len(effects) == 0 && !rd.must {
		if _, ok := l.r.Touch(); ok && l.r.Leading() && l.confirmLeader(tasks) {
			l.p.Abort()
			if l.cfg.Trace != nil {
				l.traceRound(turn, tasks, nil)
				l.traceOutcome(turn, 0, "none")
			}
			l.pace.idle++
			l.finish(tasks, 0)
			return
		}
		// Out of touch: only a committed entry shows that the state was current.
	}
	entry := fsm.AppendEntry(make([]byte, 0, rd.tx.Size()+64), turn, effects) // raft keeps it
	if l.cfg.Trace != nil {
		l.traceRound(turn, tasks, entry)
	}
	l.propose(tasks)
	if mutant.On("ack-before-commit") {
		l.finish(tasks, l.f.Applied()+1)
	}
	index, outcome := l.p.Commit(entry)
	if l.cfg.Trace != nil {
		l.traceOutcome(turn, index, outcome.String())
	}
	l.pace.took(l.now() - begun)
	l.inFlight.Lock()
	l.inFlight.tasks = l.inFlight.tasks[:0]
	l.inFlight.Unlock()
	switch outcome {
	case fsm.Applied:
		l.finish(tasks, index)
	case fsm.Void, fsm.Refused:
		for _, t := range tasks {
			if t.state.CompareAndSwap(proposed, settled) {
				t.giveBack()
			}
		}
	default:
		for _, t := range tasks {
			if t.state.CompareAndSwap(proposed, settled) {
				t.fail(TryAgain, InDoubt)
			}
		}
	}
}

// decideTasks decides calls until the round is full or its time is over. It moves the tasks
// that it has begun to the front, and returns their number.
func (l *Limiter) decideTasks(r *round, tasks []*task, now int64) (begun int) {
	timed, end := l.cfg.RoundTime > 0, now+int64(l.cfg.RoundTime)
	for i, t := range tasks {
		if t.tab != r.tab {
			r.rehash(t)
		}
		r.replied = t.replied
		for ; t.upTo < len(t.calls) && !r.full(); t.upTo++ {
			c := &t.calls[t.upTo]
			if !timed {
				r.decide(c)
				continue
			}
			k, began := kindOf(c), now
			if now >= end || !l.sched.admits(k, now) {
				break
			}
			r.decide(c)
			now = l.now()
			l.sched.ran(k, began, now)
		}
		t.replied = r.replied
		if t.upTo < len(t.calls) {
			l.sched.crowded = true
		}
		if t.upTo > t.next {
			t.queued = now
			tasks[begun], tasks[i] = t, tasks[begun]
			begun++
		}
	}
	return begun
}

// rehash is for tasks that were hashed by a table that has been replaced.
func (r *round) rehash(t *task) {
	t.tab = r.tab
	for i := range t.calls {
		t.calls[i].place(r.tab)
	}
}

// propose publishes the tasks, so that their owners can be told at their
// deadline, whatever the entry does.
func (l *Limiter) propose(tasks []*task) {
	l.inFlight.Lock()
	l.inFlight.tasks = append(l.inFlight.tasks[:0], tasks...)
	for _, t := range tasks {
		t.state.Store(proposed)
	}
	l.inFlight.Unlock()
}

// finish answers what the round decided. Tasks with calls left go back to the queue.
func (l *Limiter) finish(tasks []*task, index uint64) {
	var more []*task
	for _, t := range tasks {
		if index > 0 && !t.state.CompareAndSwap(proposed, deciding) {
			continue // its owner was told at its deadline
		}
		if index > 0 {
			t.index = index
			traceEntry(t.calls[t.next:t.upTo], index)
		}
		t.next = t.upTo
		if t.next < len(t.calls) {
			more = append(more, t)
			continue
		}
		t.state.Store(settled)
		t.settle()
	}
	l.q.putBack(more)
}

// runDeadlines answers tasks that are over their deadline: those that wait are
// certainly not charged, those that are proposed are in doubt. What waits on a node
// that has ceased to lead, perhaps behind a batch that is stuck, has another leader
// to go to.
func (l *Limiter) runDeadlines() {
	defer l.stopped.Done()
	tick := time.NewTicker(deadlineStep)
	defer tick.Stop()
	var late []*task
	for {
		select {
		case <-l.roundsOver: // until then a round may be in flight
			return
		case <-tick.C:
		}
		now := l.now()
		late = l.q.expired(now, late[:0])
		for _, t := range late {
			t.fail(TryAgain, TryAgain)
		}
		clear(late)
		if l.q.len() > 0 && !l.r.Leading() {
			for _, t := range l.q.takeAll() {
				t.giveBack()
			}
		}
		l.inFlight.Lock()
		for _, t := range l.inFlight.tasks {
			if t.state.Load() == proposed && t.deadline <= now && t.state.CompareAndSwap(proposed, settled) {
				t.fail(TryAgain, InDoubt)
			}
		}
		l.inFlight.Unlock()
	}
}

// abandonAll ends what waits at Close.
func (l *Limiter) abandonAll() {
	for _, t := range l.q.takeAll() {
		t.fail(TryAgain, TryAgain)
	}
}
