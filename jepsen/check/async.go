package check

import (
	"slices"

	"limitd/jepsen/check/model"
)

// The checkers of asynchronous calls (P8). Those in this file bound what a leader may answer early
// and lose. Those in async_replies.go cover the replies that must wait for a commit. All of them
// trust the traces, and cover limits only, not data commands or scripts.
var allAsyncCheckers = []checker{
	{"sync-replies", "async", "only asynchronous calls are answered early, and no other reply precedes the commit of the state that it shows", checkSyncReplies},
	{"async-loss", "async", "without a failure no early answer is lost, also in transfers, restarts by SIGTERM and upgrades", checkAsyncLoss},
	{"async-order", "async", "a leader loses only a suffix of its early answers", checkAsyncOrder},
	{"async-lease", "async", "a leader answers nothing early once a later leader has begun to decide", checkAsyncLease},
	{"async-lag", "async", "a leader answers early only while its oldest uncommitted charge is younger than max_async_lag", checkAsyncLag},
	{"async-amount", "async", "the uncommitted early charges of a limit are one call, or at most 1% of the limit", checkAsyncAmount},
	{"async-bound", "async", "an asynchronous call that cannot be answered early waits for the commit and does not fail", checkAsyncBound},
	{"async-wait", "async", "WAIT and WAITAOF succeed only after the connection's writes are committed, and fail only after a failure", checkAsyncWait},
}

// asyncCheckers returns those checkers if the run has asynchronous calls or early answers.
//
// Each counts all asynchronous calls as checked, so that it can be valid without any early answer: a
// cluster that is being upgraded may give none. In other runs, the gate "early" requires some.
func (e *evidence) asyncCheckers() (all []checker) {
	var calls int64
	for _, o := range e.ops {
		calls += oneIf(o.invoke.Async)
	}
	if calls == 0 && len(e.early) == 0 {
		return nil
	}
	for _, c := range allAsyncCheckers {
		all = append(all, checker{c.name, c.promise, c.says, func(e *evidence, r *result) {
			r.Checked = calls
			c.run(e, r)
		}})
	}
	return all
}

// checkAsyncLoss verifies that no early charge is lost without a failure. A correct leader commits
// what it has answered, also before it hands over or stops. The general checkers leave out only
// what was lost, so together they show that counts are exact while nothing fails.
//
// It skips charges near a failure, for which it trusts the history's faults and health.jsonl, and
// those whose harness time is unknown.
func checkAsyncLoss(e *evidence, r *result) {
	var judged int64
	for _, d := range e.early {
		if !d.writes() || d.op == nil {
			continue
		}
		at, known := e.clocks.harnessTime(d.row)
		if !known {
			r.Skipped++
			continue
		}
		if e.failureNear(at.lo, at.hi) {
			continue
		}
		judged++
		if d.lost {
			e.reportLoss(r, at.lo, at.hi, d.example("%s; it was answered early and lost, although nothing failed", d.op))
		}
	}
	r.setFigure("charges_without_failure", judged)
}

// checkAsyncOrder verifies that a leader loses only its last decisions:
//
//   - An agreed round contains all of its early answers, and is of the term that they were given in.
//   - No early answer is kept if a write that was pending at it is lost.
//
// A correct leader proposes a round as a whole, and discards it if the previous round fails. That an
// entry has all effects of its calls, including their IDs, is left to checkWitness.
func checkAsyncOrder(e *evidence, r *result) {
	for d, pending := range e.earlyWithPending() {
		if !d.round.agreed() {
			continue // the whole round is lost
		}
		if d.lost || d.row.Term != d.round.row.Term {
			r.violation(d.example("%v; it was answered early in term %d, and %s does not have it so", d.op, d.row.Term, d.round.row))
			continue
		}
		i := slices.IndexFunc(pending, func(write *decision) bool { return write.lost })
		if i >= 0 {
			x := d.example("%v; it was kept, although it was decided after %v, which was lost", d.op, pending[i].op)
			r.violation(x.withDecision(pending[i]))
		}
	}
}

// checkAsyncLease verifies that no early answer is decided after the first round of a later term. A
// correct leader answers early only under its exclusive lease, and its successor waits for that to end.
//
// It compares the earliest harness time of the answer with the latest of that round, and skips a
// term whose leader's clock cannot be placed.
func checkAsyncLease(e *evidence, r *result) {
	for _, term := range e.clocks.terms {
		_, known := e.clocks.bootOffset[term.leader]
		r.Skipped += oneIf(!known)
	}
	for _, d := range e.early {
		if d.op == nil {
			continue
		}
		decided := e.earliestDecisionTime(d)
		for number, term := range e.clocks.terms {
			bootOffset, known := e.clocks.bootOffset[term.leader]
			if number <= d.row.Term || !known {
				continue
			}
			began := term.firstRound - bootOffset.lo
			if decided > began {
				r.violation(d.example("%s; it was answered early in term %d, %d ns after %s had decided in term %d",
					d.op, d.row.Term, decided-began, term.leader, number))
				break
			}
		}
	}
}

// earliestDecisionTime returns a lower bound of the harness time at which a leader decided d. It
// uses the start of the operation and the decision's cluster time. The row's boot time would not
// do, because a pause can delay the row.
func (e *evidence) earliestDecisionTime(d *decision) int64 {
	bootOffset, known := e.clocks.bootOffset[d.row.Node]
	if !known {
		return d.op.start()
	}
	bootTime := d.row.At
	if term := e.clocks.terms[d.row.Term]; term != nil { // nil only if d's round changed its term
		bootTime -= term.offset.hi
	}
	return max(d.op.start(), bootTime-bootOffset.hi)
}

// checkAsyncLag verifies that, at each early answer, the oldest pending write is younger than
// max_async_lag in cluster time. At that bound, a correct leader lets calls wait for the commit.
func checkAsyncLag(e *evidence, r *result) {
	var longest int64
	for d, pending := range e.earlyWithPending() {
		if len(pending) == 0 {
			continue
		}
		oldest := pending[0]
		lag := d.row.At - oldest.row.At
		longest = max(longest, lag)
		if lag >= e.run.MaxAsyncLagNS {
			x := d.example("%v; it was answered early, although a charge had been uncommitted for %d ns", d.op, lag)
			r.violation(x.withDecision(oldest))
		}
	}
	r.setFigure("longest_lag_ns", longest)
}

// checkAsyncAmount verifies that an early charge and the pending charges of its record add up to at
// most 1% of the limit. A charge may be larger if none is pending. At that bound too, a correct
// leader lets calls wait for the commit.
func checkAsyncAmount(e *evidence, r *result) {
	var judged int64
	for d, pending := range e.earlyWithPending() {
		for _, p := range d.chargedParts() {
			pendingUnits := unitsCharged(pending, p.record)
			if pendingUnits <= 0 {
				continue
			}
			judged++
			onePercent := p.limit.Burst / 100
			if pendingUnits+p.cost > onePercent {
				r.violation(d.example("%v; it was answered early with %d uncommitted units of %q, whose limit is %d",
					d.op, pendingUnits+p.cost, p.record.Key, p.limit.Burst))
			}
		}
	}
	r.setFigure("above_uncommitted_charges", judged)
}

// unitsCharged returns the sum of what the decisions charge to a record.
func unitsCharged(decisions []*decision, record model.Record) (units int64) {
	for _, d := range decisions {
		for _, p := range d.chargedParts() {
			if p.record == record {
				units += p.cost
			}
		}
	}
	return units
}
