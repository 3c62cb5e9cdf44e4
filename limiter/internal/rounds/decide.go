package rounds

import (
	"math"
	"slices"
	"time"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/engine"
)

// roundCalls is the most calls that a round takes from the queue at once, unless tasks were left over.
const roundCalls = 8192

// decideQueued takes tasks from the queue and decides them into rd. If the scheduler has paused all of
// them, it returns the time at which to try again.
func (l *Loop) decideQueued(rd *round) (resume int64) {
	tasks, resume := l.nextTasks(l.taken[:0])
	if len(tasks) == 0 {
		return resume
	}
	l.began = l.clock.Now()
	n := l.decideTasks(rd.Round, tasks, l.began)
	l.q.putBack(l.shed(tasks[n:]))
	l.pace.round(tasks[:n])
	for _, t := range tasks[:n] {
		if l.answerOrAwaitCommit(rd, t) {
			t.complete()
		}
	}
	clear(tasks)
	l.taken = tasks
	return 0
}

// shed takes the tasks that a round had no time for, refuses those that have waited for half of the
// request timeout, and returns the others.
func (l *Loop) shed(left []*Task) []*Task {
	oldest := l.began - int64(l.cfg.RequestTimeout/2)
	return slices.DeleteFunc(left, func(t *Task) bool {
		old := t.queued < oldest
		if old {
			t.refuse(l.sched.refusal(t, l.began))
		}
		return old
	})
}

// nextTasks takes the tasks of the next round from the queue. If there are none, it returns
// the time until which those that wait are paused.
func (l *Loop) nextTasks(dst []*Task) (_ []*Task, resume int64) {
	most, now := roundCalls, l.clock.Now()
	if l.sched.crowded { // quick calls may be anywhere in the queue
		most = math.MaxInt
	}
	tasks := slices.DeleteFunc(l.q.take(dst, most), func(t *Task) bool {
		late := t.startBy <= now // checked here too, because runDeadlines sees only the tasks that are queued at its tick
		if late {
			t.fail(call.TryAgain, call.TryAgain)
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

// decideTasks decides calls until the round is full or its time is over. It moves the tasks
// that it has begun to the front, and returns their number.
func (l *Loop) decideTasks(r *engine.Round, tasks []*Task, now int64) (begun int) {
	timed, end := l.cfg.RoundTime > 0, now+int64(l.sched.roundTime(tasks, now, l.cfg.RoundTime))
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
				now = l.clock.Now()
				l.sched.ran(k, began, now)
				continue
			}
			// Reading the clock would cost as much as such a call, so a run of them is timed as a whole.
			n := 1
			for ; n < simpleRun && t.upTo+1 < len(t.calls) && !r.Full() && kindOf(&t.calls[t.upTo+1]) == k; n++ {
				t.upTo++
				r.Decide(&t.batch, &t.calls[t.upTo])
			}
			now = l.clock.Now()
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
