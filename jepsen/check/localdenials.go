package check

import (
	"math"
	"slices"

	"limitd/jepsen/check/model"
	"limitd/trace"
)

// checkLocalDenials verifies each local answer against P3:
//
//   - The node may answer such a call locally (mayAnswerLocally).
//   - The cluster time that it used is not ahead of the leader's (verifyTime).
//   - At that time, the answer is the model's for a state that the node may have read
//     (localdenials_state.go). So a wait is exact for a time that is not ahead, and never too short.
//   - That state is recent enough (localdenials_staleness.go).
//
// A correct system passes because a node answers locally only while it has its read lease, and a
// follower uses a lower bound of cluster time.
//
// It trusts the traces and their effects, which checkReplicas and checkWitness verify. A follower's
// time may lag, so it can deny a call whose wait had just ended. No guarantee bounds that, and such
// denials are only counted, in the figure late. A leader's peeks and reads are allowed the same
// staleness as denials here, although P3 allows them none; checkPorcupine is stricter on its keys.
func checkLocalDenials(e *evidence, r *result) {
	if e.run.HeartbeatNS <= 0 {
		r.undecided(example("run.json does not say heartbeat_ns, so there is no bound to judge by"))
		return
	}
	c := localChecker{e: e, r: r, appliedBy: e.latestFirstApplied(), ownFrees: e.freesByProcess()}
	for _, d := range e.decisions {
		if d.local == nil {
			continue
		}
		r.Checked++
		if !mayAnswerLocally(d) {
			r.violation(d.example("%s answered %s of %d alone, allowed %v, wait %d ns, leading %v",
				d.row.Node, d.call.Op, d.call.Cost, d.call.Allowed, d.call.Retry, d.local.Leading))
		}
		c.verifyTime(d)
		c.verifyState(d)
	}
	r.setFigure("late", c.late)
}

type localChecker struct {
	e         *evidence
	r         *result
	appliedBy map[uint64]int64           // see latestFirstApplied
	ownFrees  map[processKey][]*decision // see freesByProcess
	late      int64
}

// minFollowerWait is the shortest wait with which a follower may deny. Its time is only a lower
// bound, so it must leave closer cases to the leader.
const minFollowerWait = 20 * millisecond

// mayAnswerLocally reports whether the node was allowed to answer without a round. A leader may
// answer denials, peeks and reads, and a follower only denials.
func mayAnswerLocally(d *decision) bool {
	c := d.call
	switch {
	case slices.Contains([]string{"exists", "type", "ttl", "list"}, c.Op):
		return d.local.Leading
	case !namesLimits(c):
		return false // a reset or a flush needs an entry
	case c.ID != "":
		return false // the call may be a retry of one that was admitted
	}
	denial := !c.Allowed && !d.isRefund()
	peek := c.Peek || (c.Op == "take" && c.Cost == 0)
	if d.local.Leading {
		return denial || peek || isFreeTakeAll(c)
	}
	longWait := c.Retry == model.Never || c.Retry >= minFollowerWait
	return denial && !peek && longWait
}

// isFreeTakeAll reports whether a call is an RL.TAKEALL whose costs are all 0.
func isFreeTakeAll(c *trace.Call) bool {
	return c.Op == "takeall" && !slices.ContainsFunc(c.Parts, func(p trace.Part) bool { return p.Cost != 0 })
}

// verifyTime verifies that the time of a local answer was not ahead of the leader's.
func (c *localChecker) verifyTime(d *decision) {
	latest, known := c.e.latestLeaderTime(d.local)
	switch {
	case d.row.At <= latest:
	case !known:
		c.r.Skipped++
	default:
		c.r.violation(d.example("%s answered alone at %d, and the leader's time was %d at most, %d ns less",
			d.row.Node, d.row.At, latest, d.row.At-latest))
	}
}

// latestLeaderTime returns an upper bound of cluster time when a local row was written: the highest
// over all terms that the node may have taken its time from. It returns false if there is no bound,
// as for a term with a single round. An answer up to the returned time is correct even then.
func (e *evidence) latestLeaderTime(local *localRow) (int64, bool) {
	writtenAt, known := e.clocks.harnessTime(local.row)
	if !known {
		return math.MinInt64, false
	}
	appliedTerm := local.appliedTerm()
	latest := int64(math.MinInt64)
	for number, term := range e.clocks.terms {
		bootOffset := e.clocks.bootOffset[term.leader] // taken as 0 if the clock cannot be placed
		leaderBoot := writtenAt.hi + bootOffset.hi
		switch {
		case number < appliedTerm: // the node had moved on to a later leader
		case !bootOffset.bounded(): // leaderBoot is no bound
		case term.firstRound > leaderBoot: // the term had not begun
		case term.offset.hi == plusInfinity:
			known = false
			latest = max(latest, leaderBoot+term.offset.lo)
		default:
			latest = max(latest, leaderBoot+term.offset.hi)
		}
	}
	if latest == math.MinInt64 {
		return e.clocks.firstLeaderTime(writtenAt.hi), false
	}
	return latest, known
}

// appliedTerm returns the term of the last entry that the process had applied before the row, or 0.
func (l *localRow) appliedTerm() uint64 {
	for i := l.pos; i >= 0; i-- {
		r := &l.node.rows[i]
		if r.Kind == trace.Start {
			break
		}
		if r.Kind == trace.Applied && r.Term != 0 {
			return r.Term
		}
	}
	return 0
}

// isLate reports whether d, a take that was answered from the version read, denied a call that the
// leader's clock would have allowed. The result only feeds a figure, so an estimate is good enough.
func (c *localChecker) isLate(d *decision, read version) bool {
	p := d.parts[0]
	deniedForNow := !p.allowed && p.retry != model.Never
	if d.op == nil || !deniedForNow {
		return false
	}
	sentAt, known := c.e.clocks.estimateClusterTime(d.row.Node, d.op.start())
	if !known {
		return false
	}
	for _, v := range c.e.versions().between(p.record, read.index(), math.MaxUint64) {
		if !p.limit.Peek(v.state, sentAt, p.cost).Allowed {
			return false // this version justifies the denial
		}
		if v.index() > read.index() && c.appliedBy[v.index()] > d.op.end() {
			break // the remaining versions came after the reply
		}
	}
	return true
}
