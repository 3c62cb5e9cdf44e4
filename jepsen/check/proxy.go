package check

import (
	"slices"
	"strings"
	"time"

	"limitd/jepsen/invariant"
)

var proxyCheckers = []checker{
	{"proxy-answers", "P10", "a client of limitd proxy gets no error if a leader can decide its call in time", checkProxyAnswers},
}

const (
	// proxyRetryTime is how long the proxy must keep trying: its timeout, less the last part, in
	// which it accepts an error from any node.
	proxyRetryTime = 2 * second

	// proxyLookback is how long the proxy may need to find a cluster that serves. An attempt at a
	// node that is cut off can take 1 s of that.
	proxyLookback = 1500 * millisecond

	// quickErrorTime is the most that an error takes once an outage has outlasted the timeout.
	quickErrorTime = 500 * millisecond

	// serviceStep is the resolution at which the cluster's service is measured.
	serviceStep = 250 * millisecond
)

// checkProxyAnswers verifies that a command sent through limitd proxy goes unanswered only during an
// outage. It judges the sessions of package invariant, which are clients behind the proxy. The
// clients that call nodes directly show whether the cluster served from 1.5 s to 0.25 s before the
// error. The error is a violation if:
//
//   - it came less than 2 s after the command, and the cluster served at some point in that time; or
//   - one healthy majority, which clients could reach, served throughout that time.
//
// A correct proxy passes because it resends a command to other nodes until its timeout. It gives up
// sooner only after an outage has outlasted that timeout, and those quick errors are skipped.
//
// It trusts the clients and health.jsonl.
func checkProxyAnswers(e *evidence, r *result) {
	var failed, longestPause int64
	for _, o := range e.invariants {
		if !o.OfSession() || o.Sent == 0 {
			continue
		}
		r.Checked++
		took := o.Time - o.Sent
		if answeredByLeader(o) {
			longestPause = max(longestPause, took)
			continue
		}
		failed++
		if e.isQuickErrorOfOutage(o) {
			continue
		}
		served, steps := e.servedSteps(o.Time-proxyLookback, o.Time-serviceStep)
		gaveUpEarly := took < proxyRetryTime && served > 0
		missedService := served == steps && e.steadyMajority(o.Time-proxyLookback, o.Time)
		x := example("%v failed after %v, although the cluster served: %s", o, time.Duration(took), o.Error)
		switch {
		case gaveUpEarly:
			r.violation(x)
		case missedService:
			e.reportUnlessStalled(r, o.Time-proxyLookback, o.Time, x)
		}
	}
	r.setFigure("unanswered", failed)
	r.setFigure("longest_pause_ns", longestPause)
}

// answeredByLeader reports whether an operation ended with a leader's answer. That may be an error,
// such as the refusal of a write on a full disk.
func answeredByLeader(o invariant.Op) bool {
	switch {
	case o.Error == "":
		return true
	case strings.HasPrefix(o.Error, "["):
		return true // the array that EXEC replied with
	case !errorReply.MatchString(o.Error):
		return false // the connection broke
	}
	code, _, _ := strings.Cut(o.Error, " ")
	return !slices.Contains([]string{"INDOUBT", "CLUSTERDOWN", "TRYAGAIN", "LOADING"}, code)
}

// isQuickErrorOfOutage reports whether an operation was sent during a long outage and failed quickly.
// That is excused even if the outage ended meanwhile, because the node that was asked may still have
// been waiting for a leader.
func (e *evidence) isQuickErrorOfOutage(o invariant.Op) bool {
	served, _ := e.servedSteps(o.Sent-proxyRetryTime, o.Sent)
	return served == 0 && o.Time-o.Sent <= quickErrorTime
}

// servedSteps divides [from, to] into steps, and counts those in which the cluster served.
func (e *evidence) servedSteps(from, to int64) (served, steps int) {
	for t := from; t < to; t += serviceStep {
		steps++
		if e.servedWithin(t, t+serviceStep) {
			served++
		}
	}
	return served, steps
}

// servedWithin reports whether a reachable node received and admitted a charge within [from, to].
// Only a synchronous one counts, because an asynchronous one does not prove a commit.
func (e *evidence) servedWithin(from, to int64) bool {
	return slices.ContainsFunc(e.ops, func(o *op) bool {
		if o.start() < from || o.end() > to {
			return false
		}
		return o.admitted() && !o.invoke.Async && e.reachable(o.invoke.Node, o.start(), o.end())
	})
}

// steadyMajority reports whether one healthy majority lasted throughout [from, to], and clients
// could reach all of its nodes.
func (e *evidence) steadyMajority(from, to int64) bool {
	var majority []string
	for _, h := range e.health {
		switch {
		case h.Time <= from:
			majority = healthyMajority(h)
		case h.Time <= to && !slices.Equal(majority, healthyMajority(h)):
			return false
		}
	}
	for _, node := range majority {
		if !e.reachable(node, from+healthDelay, to-healthDelay) { // reachable widens this to [from, to]
			return false
		}
	}
	return majority != nil
}
