package limiter

import (
	"math"
	"slices"
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/engine"
	"limitd/mutant"
	"limitd/trace"
)

const (
	roundCalls = 8192 // most calls of one round
	// deadlineStep is how often deadlines are looked at.
	deadlineStep = 10 * time.Millisecond
)

// runRounds decides what waits, one round after the other, until Close.
func (l *Limiter) runRounds() {
	defer l.stopped.Done()
	defer close(l.roundsOver)
	rd := l.engine.NewRound()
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
func (l *Limiter) runRound(rd *engine.Round, turn fsm.Turn, tasks []*task) {
	begun := l.now()
	l.round++
	rd.Begin(turn, l.round)
	taken := l.decideTasks(rd, tasks, begun)
	l.q.putBack(tasks[taken:])
	tasks, n := tasks[:taken], rd.Calls()
	l.pace.round(tasks)
	l.stats.rounds.Add(1)
	l.stats.roundCalls.Add(uint64(n))

	if !rd.NeedsEntry() {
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
	entry := rd.Entry()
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
func (l *Limiter) decideTasks(r *engine.Round, tasks []*task, now int64) (begun int) {
	timed, end := l.cfg.RoundTime > 0, now+int64(l.cfg.RoundTime)
	for i, t := range tasks {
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
			now = l.now()
			l.sched.ran(k, began, now)
		}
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
			engine.TraceEntry(t.calls[t.next:t.upTo], index)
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

// pacer holds a round back for a moment while the connections that were active
// lately have not queued again: with many connections that send one call at a
// time, fuller rounds raise the throughput more than the wait costs. It waits at
// most as long as the last round took that wrote something, never more than paceMax, and
// not at all when the last few rounds had nothing to write; chunks that are pipelined
// fill a round by themselves.
type pacer struct {
	n      uint64 // rounds so far
	active int    // tasks in the last two rounds, each counted once
	prev   int    // tasks in the last round
	calls  int    // calls of the last round
	last   int64  // ns the last proposed round took
	idle   int    // rounds since that had nothing to write
	timer  *time.Timer
}

const (
	paceMax   = 4 * time.Millisecond
	paceLeast = 4 // below this many active connections there is nothing to gather
	paceIdle  = 4 // after this many rounds without a write in a row, the next is likely to be one, too
)

// wait returns when enough tasks wait, or it has been long enough.
func (p *pacer) wait(q *queue) {
	want := p.active * 9 / 10
	if p.active < paceLeast || p.calls >= roundCalls/2 || p.idle >= paceIdle {
		return
	}
	q.mu.Lock()
	if len(q.tasks) >= want {
		q.mu.Unlock()
		return
	}
	q.want = want
	select {
	case <-q.wake: // from before
	default:
	}
	q.mu.Unlock()
	d := min(time.Duration(p.last), paceMax)
	if p.timer == nil {
		p.timer = time.NewTimer(d)
	} else {
		p.timer.Reset(d)
	}
	select {
	case <-q.wake:
		p.timer.Stop()
	case <-p.timer.C:
	}
	q.mu.Lock()
	q.want = 1
	q.mu.Unlock()
}

// round notes which tasks a round took.
func (p *pacer) round(tasks []*task) {
	p.n++
	again, calls := 0, 0
	for _, t := range tasks {
		if p.n > 1 && t.round == p.n-1 {
			again++
		}
		t.round = p.n
		calls += t.upTo - t.next
	}
	p.active = len(tasks) + p.prev - again
	p.prev, p.calls = len(tasks), calls
}

// took notes how long a round took that was proposed.
func (p *pacer) took(ns int64) { p.last, p.idle = ns, 0 }

// traceRound notes what a round has decided, before its entry is proposed. No entry:
// there is nothing to propose.
func (l *Limiter) traceRound(turn fsm.Turn, tasks []*task, entry []byte) {
	row := trace.Row{Kind: trace.Round, Term: turn.Term, Round: l.round, Base: turn.Base, At: turn.At}
	if entry != nil {
		row.Digest = trace.Digest(entry)
	}
	for _, t := range tasks {
		for i := t.next; i < t.upTo; i++ {
			row.Calls = engine.AppendTraced(row.Calls, &t.calls[i], max(1, turn.Version))
		}
	}
	l.cfg.Trace(row)
}

// traceOutcome notes what became of the round.
func (l *Limiter) traceOutcome(turn fsm.Turn, index uint64, outcome string) {
	l.cfg.Trace(trace.Row{Kind: trace.Outcome, Term: turn.Term, Round: l.round, Index: index, Outcome: outcome})
}

// traceLocal notes the calls with a tag that were answered here alone at now, while
// the applied index went from index to upto.
func (l *Limiter) traceLocal(calls []Call, now int64, index, upto uint64, leading bool) {
	row := trace.Row{Kind: trace.Local, At: now, Index: index, Upto: upto, Leading: leading}
	for i := range calls {
		if calls[i].Tag != 0 {
			row.Calls = engine.AppendTraced(row.Calls, &calls[i], 0)
		}
	}
	if len(row.Calls) > 0 {
		l.cfg.Trace(row)
	}
}
