package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"limitd/jepsen/history"
	"limitd/jepsen/invariant"
)

var proxyChecks = []check{
	{"proxy-answers", "P10", "a client of limitd proxy gets no error if a leader can decide its call in time", checkProxyAnswers},
}

const (
	proxyPatience = int64(2 * time.Second)         // its timeout, less the end in which any node must answer
	electedBefore = int64(1500 * time.Millisecond) // an error; an attempt at a node that is cut off may take 1 s of it
	serviceStep   = int64(250 * time.Millisecond)
)

// checkProxyAnswers: a session's command may go unanswered only if the cluster did not serve. With t the
// time of the error, it is wrong
//
//	sooner than 2 s after the command, if a node that clients reach committed a direct client's charge between t - 1.5 s and t - 0.25 s
//	at any time, if one healthy majority that clients reach did so in each quarter of a second of those
//
// The first allows for the quick errors of an outage that has outlasted the timeout. It trusts health.jsonl.
func checkProxyAnswers(e *evidence, r *result) {
	failed, longest := int64(0), int64(0)
	for _, o := range e.invariants {
		if !o.OfSession() || o.Sent == 0 {
			continue
		}
		r.Checked++
		if !unanswered(o) {
			longest = max(longest, o.Time-o.Sent)
			continue
		}
		failed++
		if e.sentInOutage(o) {
			continue
		}
		served, steps := e.servedSteps(o.Time-electedBefore, o.Time-serviceStep)
		if o.Time-o.Sent < proxyPatience && served > 0 || served == steps && e.steadyMajority(o.Time-electedBefore, o.Time) {
			r.bad(Example{Says: fmt.Sprintf("%v failed after %v, although the cluster served: %s", o, time.Duration(o.Time-o.Sent), o.Error)})
		}
	}
	r.figure("unanswered", failed)
	r.figure("longest_pause_ns", longest)
}

// sentInOutage reports whether an operation got the quick error of a long outage. The node that was asked
// may still have been waiting for a leader when the outage ended.
func (e *evidence) sentInOutage(o invariant.Op) bool {
	served, _ := e.servedSteps(o.Sent-proxyPatience, o.Sent)
	return served == 0 && o.Time-o.Sent <= 2*serviceStep
}

// unanswered reports whether an operation ended without a leader's answer. A refusal for a full disk is one.
func unanswered(o invariant.Op) bool {
	code, _, _ := strings.Cut(o.Error, " ")
	broken := o.Error != "" && !errorReply.MatchString(o.Error) && !strings.HasPrefix(o.Error, "[") // "[" begins the reply of EXEC
	return broken || slices.Contains([]string{"INDOUBT", "CLUSTERDOWN", "TRYAGAIN", "LOADING"}, code)
}

// servedSteps divides a time into steps, and counts those in which a synchronous charge was sent and admitted.
func (e *evidence) servedSteps(from, to int64) (served, steps int) {
	for t := from; t < to; t += serviceStep {
		steps++
		if slices.ContainsFunc(e.ops, func(o *op) bool {
			within := o.from() >= t && o.to() <= t+serviceStep
			return within && o.typ == history.OK && o.admitted() && !o.invoke.Async && e.reached(o.invoke.Node, o.from(), o.to(), false)
		}) {
			served++
		}
	}
	return served, steps
}

// steadyMajority reports whether the same healthy majority lasted for a time, and clients reached all of it.
func (e *evidence) steadyMajority(from, to int64) bool {
	var nodes []string
	for _, h := range e.health {
		if h.Time <= from {
			nodes = majority(h)
		} else if h.Time <= to && !slices.Equal(nodes, majority(h)) {
			return false
		}
	}
	return nodes != nil && !slices.ContainsFunc(nodes, func(n string) bool { return !e.reached(n, from+noticed, to-noticed, false) })
}
