package check

import (
	"slices"
	"strings"

	"limitd/jepsen/history"
)

const (
	// A new healthy majority has the longer of these times to elect a leader and catch up.
	minGrace        = 3 * second
	graceHeartbeats = 10

	// After that, it must serve this share of the calls within this time.
	minServedPercent = 99
	serviceDeadline  = 1 * second

	// An outage is at least this many unserved calls in a row, sent over at least this long.
	outageCalls    = 5
	outageDuration = 2 * second

	// answerDeadline covers the nodes' request_timeout and leader_wait, with room for a busy machine.
	answerDeadline = 2500 * millisecond
)

// checkAvailability verifies that the cluster serves when it can, and says so when it cannot:
//
//   - Once a healthy majority has lasted for a grace period, its nodes serve 99% of their calls
//     within 1 s, and have no outage of 2 s.
//   - A node that runs and is reachable completes every call within 2.5 s, if only with an error,
//     whether or not there is a majority.
//   - After the faults were healed, all nodes came back.
//
// A correct system passes because an election takes a few heartbeat timeouts and every call has a
// timeout. stalls.go has the rules for a machine that is overloaded.
//
// It uses no traces, and trusts health.jsonl and run.json. It requires no service from rings, bridges
// and other partial partitions, which have no healthy majority.
func checkAvailability(e *evidence, r *result) {
	for _, says := range e.run.Unsettled {
		r.violation(example("after all was healed: %s", says))
	}
	if len(e.health) == 0 {
		r.undecided(example("there is no health.jsonl, so nothing says when service was due"))
		return
	}
	verifyMachineKeptUp(e, r)
	verifyService(e, r)
	verifyAnswerDeadline(e, r)
}

// grace returns how long a healthy majority may take to elect a leader and catch up.
func (e *evidence) grace() int64 { return max(minGrace, graceHeartbeats*e.run.HeartbeatNS) }

// servicePeriod says that the calls sent to some nodes during [from, to] must be served.
type servicePeriod struct {
	from, to int64
	nodes    []string
}

// servicePeriods returns a period for each healthy majority that lasted long enough. It starts after
// the grace, and ends so early that the deadline of its last call passes before the majority changes.
func (e *evidence) servicePeriods() (periods []servicePeriod) {
	var majority []string
	var since int64
	endMajority := func(at int64) {
		p := servicePeriod{from: since + e.grace(), to: at - healthDelay - serviceDeadline, nodes: majority}
		if majority != nil && p.from < p.to {
			periods = append(periods, p)
		}
	}
	for _, h := range e.health {
		next := healthyMajority(h)
		if !slices.Equal(next, majority) {
			endMajority(h.Time)
			majority = next
			since = h.Time
		}
	}
	endMajority(e.lastClientEvent())
	return periods
}

// lastClientEvent returns the harness time of the last invocation or completion.
func (e *evidence) lastClientEvent() (last int64) {
	for _, o := range e.ops {
		last = max(last, o.start())
		if o.done != nil {
			last = max(last, o.done.Time)
		}
	}
	return last
}

// opsDue returns the operations that must be served in a period.
func (e *evidence) opsDue(p servicePeriod) (due []*op) {
	for _, o := range e.ops {
		if o.start() < p.from || o.start() > p.to {
			continue
		}
		node := o.invoke.Node
		if slices.Contains(p.nodes, node) && e.reachable(node, o.start(), o.start()+serviceDeadline) {
			due = append(due, o)
		}
	}
	return due
}

// verifyService judges the calls that were due, except the unserved ones that a stall overlaps. If
// they fail only because of those that were sent within the grace after a stall, the run is noisy.
func verifyService(e *evidence, r *result) {
	overlapped := func(o *op) bool { return e.stalled(o.start(), o.waitedUntil(o.start()+serviceDeadline)) > 0 }
	s := e.judgeService(overlapped)
	r.Checked += s.due
	r.setFigure("due", s.due)
	r.setFigure("served", s.served)
	r.setFigure("excused", s.excused)
	if s.excused*100 > (s.due+s.excused)*maxExcusedPercent {
		r.noise(example("stalls of the machine excuse %d of %d calls", s.excused, s.due+s.excused))
	}
	certain := e.judgeService(func(o *op) bool { return overlapped(o) || e.stalled(o.start()-e.grace(), o.start()) > 0 })
	for _, x := range certain.failures {
		r.violation(x)
	}
	if len(certain.failures) > 0 {
		return
	}
	for _, x := range s.failures {
		x.Says = "after a stall of the machine: " + x.Says
		r.noise(x)
	}
}

// waitedUntil returns when the client got a reply or gave up, or limit if that is earlier.
func (o *op) waitedUntil(limit int64) int64 {
	if o.done == nil {
		return limit
	}
	return min(o.done.Time, limit)
}

// service is what became of the calls of all service periods. Excused calls do not count as due.
type service struct {
	due, served, excused int64
	failures             []Example
}

// judgeService looks for outages in each period, and verifies the share served over all of them.
func (e *evidence) judgeService(excused func(*op) bool) (s service) {
	var unserved []*op
	for _, p := range e.servicePeriods() {
		all := e.opsDue(p)
		ops := slices.DeleteFunc(all, func(o *op) bool { return !o.servedInTime() && excused(o) })
		s.failures = append(s.failures, outages(p, ops)...)
		s.due += int64(len(ops))
		s.excused += int64(len(all) - len(ops))
		unserved = append(unserved, slices.DeleteFunc(ops, (*op).servedInTime)...)
	}
	s.served = s.due - int64(len(unserved))
	if len(unserved) <= 1 {
		return s // one call is tolerated, even among fewer than 100
	}
	if s.served*100 < s.due*minServedPercent {
		x := example("of %d calls to a healthy majority %d were not answered ok within a second, more than 1 in 100; the first: %s",
			s.due, len(unserved), unserved[0])
		s.failures = append(s.failures, x.withOps(unserved[:min(len(unserved), maxExamples)]...))
	}
	return s
}

func outages(p servicePeriod, ops []*op) (found []Example) {
	var streak []*op // unserved in a row
	for _, o := range ops {
		if o.servedInTime() {
			streak = nil
			continue
		}
		streak = append(streak, o)
		first := streak[0]
		if len(streak) >= outageCalls && o.start()-first.start() >= outageDuration {
			x := example("no service from %d to %d ns of the run, %d calls, though %s were a healthy majority from %d on; the last call: %s",
				first.start(), o.start(), len(streak), strings.Join(p.nodes, ", "), p.from, o)
			found = append(found, x.onNode(o.invoke.Node).withOps(first, o))
			streak = nil
		}
	}
	return found
}

// servedInTime reports whether the operation got a proper answer within serviceDeadline. Some errors
// are proper answers: the refusal of an ID, and that of a command which not all nodes know yet.
func (o *op) servedInTime() bool {
	switch {
	case o.end()-o.start() > serviceDeadline:
		return false
	case o.outcome != history.Fail:
		return o.outcome == history.OK
	case o.usesExpressions():
		return strings.HasPrefix(o.done.Error, "ERR ")
	}
	return strings.HasPrefix(o.done.Error, "ERR unknown command 'WAITAOF'")
}

// verifyAnswerDeadline verifies that each call completes within answerDeadline, with any outcome.
// The time for which the machine stalled meanwhile does not count.
func verifyAnswerDeadline(e *evidence, r *result) {
	var slowest int64
	runEnd := e.lastClientEvent()
	for _, o := range e.ops {
		node := o.invoke.Node
		deadline := o.start() + answerDeadline
		if deadline > runEnd {
			continue // the history ends too soon to tell
		}
		if !e.reachable(node, o.start(), deadline) || e.diskChanged(node, o.start(), deadline) {
			continue // a fault hit the node itself
		}
		r.Checked++
		end := o.waitedUntil(plusInfinity)
		slowest = max(slowest, end-o.start())
		excess := end - deadline
		if e.stalled(o.start(), deadline) > 0 { // a later stall cannot have made it late
			excess -= e.stalled(o.start(), end)
		}
		if excess <= 0 {
			continue
		}
		x := o.example("%s; not answered within %d ns, though the node ran and was reached", o, answerDeadline)
		if excess > e.grace() {
			r.violation(x)
			continue
		}
		e.reportUnlessStalled(r, o.start(), deadline, x)
	}
	r.setFigure("slowest_answer_ns", slowest)
}
