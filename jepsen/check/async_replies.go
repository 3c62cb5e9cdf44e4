package check

import (
	"slices"
	"strconv"

	"limitd/jepsen/history"
)

// checkSyncReplies verifies that only asynchronous calls see uncommitted state:
//
//   - Each early answer belongs to an asynchronous operation, and is no refund, reset or flush.
//   - Any other agreed decision reaches its client only after some node has applied its round's
//     entry or, for a read-only round, its base. A correct leader applies that before it replies.
//
// That a reply matches the committed state is left to checkWitness and checkLocalDenials.
func checkSyncReplies(e *evidence, r *result) {
	for _, d := range e.early {
		verifyTag(e, r, d.row, d.call)
		synchronous := d.op != nil && !d.op.invoke.Async
		freed := d.writes() && d.frees()
		if synchronous || freed {
			r.violation(d.example("%v; it must wait for the commit, and was answered early", d.op))
		}
	}
	firstApplied := e.earliestFirstApplied()
	for _, d := range e.agreed() {
		if d.call.Early || !d.opAnswered() {
			continue
		}
		if d.surplus || d.op.lost {
			continue // the reply came from another copy
		}
		ent := e.entryUpTo(d.round.index())
		if ent == nil {
			continue // decided on the empty state
		}
		tooSoon := firstApplied[ent.Chain] - d.op.end()
		if tooSoon > 0 {
			r.violation(d.example("%s, %d ns before any node had applied entry %d", d.op, tooSoon, ent.Index))
		}
	}
}

// earliestFirstApplied returns, by chain hash, a lower bound of the harness time at which each entry
// was first applied. It considers only the nodes whose clocks can be placed.
func (e *evidence) earliestFirstApplied() map[string]int64 {
	times := map[string]int64{}
	for applied, at := range e.appliedRows() {
		earliest, ok := times[applied.Chain]
		if !ok || at.lo < earliest {
			times[applied.Chain] = at.lo
		}
	}
	return times
}

// requestTimeout is the nodes' limits.request_timeout.
const requestTimeout = 1 * second

// checkAsyncBound verifies that an asynchronous call that cannot be answered early gets its answer
// after the commit, and not an error. It judges the calls that were sent to the leader itself, in a
// round that the leader saw applied, because nothing else can go wrong with those.
//
// It skips timeouts and broken connections. A leader that refuses such calls without deciding them
// fails checkAvailability.
func checkAsyncBound(e *evidence, r *result) {
	var waited int64
	for _, d := range e.agreed() {
		o := d.op
		if o == nil || o.done == nil {
			continue
		}
		outcome := d.round.outcome
		hadToWait := o.invoke.Async && !d.call.Early
		sentToLeader := o.invoke.Node == d.row.Node
		leaderSawCommit := outcome != nil && outcome.Outcome == "applied"
		if !hadToWait || !sentToLeader || !leaderSawCommit {
			continue
		}
		waited++
		timedOut := o.done.Time-o.start() >= requestTimeout
		if errorReply.MatchString(o.done.Error) && !timedOut {
			r.violation(d.example("%s; but the leader decided it and committed entry %d", o, outcome.Index))
		}
	}
	r.setFigure("waited", waited)
}

// checkAsyncWait verifies the replies of WAIT and WAITAOF, by which a client confirms its writes.
// The history lists the operations that each of them covers.
//
//   - A count above 0 confirms them. Each acknowledged write must then be in an entry that some node
//     had applied before the reply.
//   - A reply of zeros reports that they may be lost, which needs a reason (mayReportLoss).
//
// A correct node holds the reply until it knows the outcome of those writes, or until the timeout.
// Like checkAsyncLoss, this trusts the history's faults and health.jsonl.
func checkAsyncWait(e *evidence, r *result) {
	firstApplied := e.earliestFirstApplied()
	var confirmed, reportedLoss int64
	for _, wait := range e.ops {
		if len(wait.invoke.After) == 0 || len(wait.reply) == 0 {
			continue // it covers nothing, or was not answered
		}
		if slices.Max(wait.reply) == 0 {
			reportedLoss++
			if !e.mayReportLoss(wait) {
				first := e.opByTag[wait.invoke.After[0]]
				e.reportLoss(r, first.start(), wait.end(), example("%s, although nothing failed", wait).onNode(wait.invoke.Node).withOps(wait))
			}
			continue
		}
		for _, tag := range wait.invoke.After {
			write := e.opByTag[tag]
			if write.outcome == history.Info || !write.isWrite() {
				continue
			}
			confirmed++
			d := e.effectOf(write)
			switch {
			case d == nil && !e.repeatsCommittedCall(write):
				x := write.example("%s; but the earlier %s was lost", wait, write)
				r.violation(x.onNode(wait.invoke.Node).withOps(wait))
			case d != nil && firstApplied[d.round.entry.Chain] > wait.end():
				x := write.example("%s before the commit of the earlier %s", wait, write)
				r.violation(x.onNode(wait.invoke.Node).withOps(wait))
			}
		}
	}
	r.setFigure("confirmed", confirmed)
	r.setFigure("reported_loss", reportedLoss)
}

// mayReportLoss reports whether a WAIT or WAITAOF had a reason to reply with zeros.
func (e *evidence) mayReportLoss(wait *op) bool {
	const waitAOFReplyLen = 2
	if len(wait.reply) != waitAOFReplyLen {
		return true // the 0 of WAIT can also mean that there are no other voters
	}
	cmd := wait.invoke.Cmd
	timeout, _ := strconv.ParseInt(cmd[len(cmd)-1], 10, 64) // the node has accepted it as a number
	if wait.end()-wait.start() >= timeout*millisecond {
		return true
	}
	covered := wait.invoke.After
	if slices.ContainsFunc(covered, func(tag uint64) bool { return e.opByTag[tag].outcome == history.Info }) {
		return true // a call in doubt cannot be confirmed
	}
	return e.failureNear(e.opByTag[covered[0]].start(), wait.end())
}

// repeatsCommittedCall reports whether an operation was answered early as a repeat, and a call with
// its ID took effect. Nothing is missing then, even if the repeat's own round was lost.
func (e *evidence) repeatsCommittedCall(o *op) bool {
	repeated := slices.ContainsFunc(e.early, func(d *decision) bool { return d.op == o && d.call.Repeated })
	return repeated && slices.ContainsFunc(e.agreedByID[o.id()], (*decision).tookEffect)
}
