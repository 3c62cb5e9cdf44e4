package rounds

import (
	"cmp"
	"slices"
	"time"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/regional"
)

// The leader decides one call at a time and cannot interrupt it, and replies leave only when
// their round has ended. The scheduler keeps expensive calls from delaying the others:
//
//   - A round ends after Config.RoundTime. Simple calls are timed in runs and do not count,
//     since a round has only so many and a commit costs more than they do.
//   - When tasks are left over, the next round takes them in the order in which they would
//     finish if the time were shared equally between users, and then between their connections.
//   - Calls that are predicted to be slow get rounds of their own, which alternate with the others.
//   - After a slow call has made another user's quick ones wait, its user's slow calls pause. The pause
//     grows with the square of the call's duration, as does the total delay that the call causes.
//   - A user's own quick calls start the pauses only in a flood: when more slow calls wait than could run
//     within the request timeout. Otherwise the leader would idle, and then refuse calls that it had time for.
const (
	slowCall    = 2 * time.Millisecond
	simpleCall  = 2 * time.Microsecond
	simpleRun   = 32
	cheapTask   = 50 * time.Microsecond
	pauseScale  = 4 * time.Millisecond // a call of this length is followed by an equal pause
	maxPause    = 500 * time.Millisecond
	contendedBy = time.Second // how long after such a wait the pauses stay in force
	maxStretch  = 4           // the longest round, as a multiple of Config.RoundTime
)

// scheduler is guarded by Loop.deciding. Its times are those of Loop.clock.
type scheduler struct {
	costs
	timeout time.Duration // Config.RequestTimeout
	commit  time.Duration // a moving average of the time that an entry is in flight; only runRounds uses it, without the lock
	crowded bool          // the last round left tasks waiting
	flooded bool          // the slow calls that waited for the last round need more than timeout

	slowRound      bool                 // the present round is one for slow calls
	slowEnded      int64                // when the last slow call ended
	slowOwner      call.Owner           // whose call that was
	contendedUntil int64                // until then, pauses apply
	pausedUntil    map[call.Owner]int64 // of the users who have made slow calls
}

// pick reorders tasks so that those for the next round come first, and returns their number.
// If that is 0, all are paused, and the first pause ends at resume.
func (s *scheduler) pick(tasks []*Task, now int64) (n int, resume int64) {
	quick, slow := 0, 0
	for _, t := range tasks {
		t.slow = s.predict(t.nextKind()) >= slowCall
	}
	s.flooded = s.isFlood(tasks)
	for _, t := range tasks {
		s.noteWait(t, now)
	}
	resume = s.contendedUntil
	for _, t := range tasks {
		switch until := s.pauseOf(t.owner()); {
		case !t.slow:
			quick++
		case until <= now:
			slow++
		default:
			resume = min(resume, until)
		}
	}
	s.slowRound = slow > 0 && (quick == 0 || !s.slowRound)
	if quick == len(tasks) && !s.crowded {
		return quick, 0
	}
	s.rank(tasks)
	for i, t := range tasks {
		if t.slow == s.slowRound && (!t.slow || s.pauseOf(t.owner()) <= now) {
			tasks[n], tasks[i] = t, tasks[n]
			n++
		}
	}
	return n, resume
}

// isFlood reports whether the slow calls at the front of the tasks need more than the request timeout.
func (s *scheduler) isFlood(tasks []*Task) bool {
	var work time.Duration
	for _, t := range tasks {
		for i := t.next; t.slow && i < len(t.calls); i++ {
			each := s.predict(kindOf(&t.calls[i]))
			if each < slowCall {
				break
			}
			work += each
			if work > s.timeout {
				return true
			}
		}
	}
	return false
}

// roundTime returns how long a round may decide these tasks. The leader idles during a commit. So once a
// task has waited for an eighth of the request timeout, a round may take as long as three commits.
func (s *scheduler) roundTime(tasks []*Task, now int64, usual time.Duration) time.Duration {
	behind := slices.ContainsFunc(tasks, func(t *Task) bool { return now-t.queued > int64(s.timeout/8) })
	if !behind {
		return usual
	}
	return min(max(usual, 3*s.commit), maxStretch*usual)
}

// refusal returns the error for a task that has waited too long.
func (s *scheduler) refusal(t *Task, now int64) error {
	const waited = "this call waited for half of limits.request_timeout; not charged, retry later"
	each := s.predict(t.nextKind()).Round(time.Microsecond)
	if t.slow && now < s.contendedUntil {
		return call.Errorf(call.Busy, "BUSY this user's slow calls (about %v each) are spaced out so that quick calls can run, and "+waited, each)
	}
	return call.Errorf(call.Busy, "BUSY calls arrive faster than the leader can run them (about %v for one like this, and %v for a commit), and "+waited,
		each, s.commit.Round(time.Microsecond))
}

// noteWait starts the pauses if a slow call has made a quick task wait, either another user's or in a flood.
func (s *scheduler) noteWait(t *Task, now int64) {
	delayed := !t.slow && t.queued < s.slowEnded && t.next == 0
	if delayed && (s.flooded || t.owner() != s.slowOwner) {
		s.contendedUntil = now + int64(contendedBy)
	}
}

// admitsAtOnce reports whether a task may be decided without queueing. The backlog is decided in
// order of arrival, so once that takes longer than a round, all but the cheapest must queue.
// So must all but the cheapest from another node.
func (s *scheduler) admitsAtOnce(t *Task, now int64, roundTime time.Duration) bool {
	each := s.predict(kindOf(&t.calls[0]))
	t.slow = each >= slowCall
	s.noteWait(t, now)
	return !t.slow && (now-t.queued < int64(roundTime) && !t.forwarded() || each*time.Duration(len(t.calls)) < cheapTask)
}

func (s *scheduler) pauseOf(o call.Owner) int64 { return min(s.pausedUntil[o], s.contendedUntil) }

// rank sorts tasks by when they would finish under fair sharing. The time that they have waited
// counts at a quarter, so that large ones get their turn, but a backlog of them does not hold up a small one.
func (s *scheduler) rank(tasks []*Task) {
	perOwner := map[call.Owner]int64{}
	for _, t := range tasks {
		perOwner[t.owner()]++
	}
	for _, t := range tasks {
		cost := int64(s.predict(t.nextKind())) * int64(len(t.calls)-t.next)
		if regional.IsReport(&t.calls[0]) { // one that overtakes another has to be sent again
			cost = 0
		}
		t.rank = t.queued/4 + cost*perOwner[t.owner()]*int64(len(perOwner))
	}
	slices.SortStableFunc(tasks, func(a, b *Task) int { return cmp.Compare(a.rank, b.rank) })
}

// admits reports whether a call that begins at now belongs in the present round.
func (s *scheduler) admits(k kind, now int64) bool {
	return s.predict(k) < slowCall || s.slowRound && s.pauseOf(k.owner) <= now
}

// simple reports whether calls of a kind charge one limit and have been quick.
func (s *scheduler) simple(k kind) bool {
	mean := s.find(k)
	return k.op == call.Take && mean != nil && *mean < 4*simpleCall
}

// ran records a call.
func (s *scheduler) ran(k kind, began, ended int64) {
	took := time.Duration(ended - began)
	s.record(k, took)
	if took < slowCall {
		return
	}
	took = min(took, s.predict(k), maxPause)
	if took < slowCall {
		return
	}
	if s.pausedUntil == nil {
		s.pausedUntil = map[call.Owner]int64{}
	}
	s.slowEnded = ended
	s.slowOwner = k.owner
	s.pausedUntil[k.owner] = ended + int64(min(took*took/pauseScale, maxPause))
}

// maxKinds bounds the kinds of call whose cost is remembered. Beyond it, all are forgotten.
const maxKinds = 10_000

// kind groups the calls of one user that can be expected to take about the same time.
type kind struct {
	owner call.Owner
	op    call.Op
	which uint64 // the algorithm, policy, command or script; 0 stands for those not seen yet
}

func kindOf(c *call.Call) kind { return kind{c.Owner, c.Op, call.Variant(c)<<1 | 1} }

// nextKind is the kind of calls[next]. It is remembered, because under overload each round asks for it.
func (t *Task) nextKind() kind {
	if t.kindOfNext != t.next+1 {
		t.kind, t.kindOfNext = kindOf(&t.calls[t.next]), t.next+1
	}
	return t.kind
}

// costs predicts how long a call takes, from a moving average for each kind.
type costs struct {
	mean map[kind]*time.Duration

	// Most calls are of the same kind as the one before, which spares the lookup.
	last     kind
	lastMean *time.Duration
}

func (s *costs) find(k kind) *time.Duration {
	if s.lastMean == nil || s.last != k {
		s.last, s.lastMean = k, s.mean[k]
	}
	return s.lastMean
}

// predict treats a new kind like the user's other new kinds, so that a flood of ever
// different scripts is recognised too.
func (s *costs) predict(k kind) time.Duration {
	if mean := s.find(k); mean != nil {
		return *mean
	}
	if mean := s.mean[kind{owner: k.owner, op: k.op}]; mean != nil {
		return *mean
	}
	return 0
}

func (s *costs) record(k kind, took time.Duration) {
	if mean := s.find(k); mean != nil {
		*mean = averaged(*mean, took)
		return
	}
	if s.mean == nil || len(s.mean) >= maxKinds {
		s.mean = map[kind]*time.Duration{}
	}
	mean := averaged(s.predict(k), took)
	s.mean[k], s.mean[kind{owner: k.owner, op: k.op}] = new(mean), new(mean)
}

// averaged adds a sample to a mean. It limits the sample, because any call can seem slow when
// the process is paused: it takes three in a row to make a quick kind slow.
func averaged(mean, took time.Duration) time.Duration {
	return mean + (min(took, 4*mean+slowCall)-mean)/4
}
