package check

import (
	"slices"
	"time"

	"limitd/jepsen/history"
)

// In a recovery run, each fault kills all nodes, and recovers or restores one as a new cluster. The
// former members, which are the fault's targets, then return with their old data and must not serve.

var recoveryOnlyCheckers = []checker{
	{"recovery-counts", "P1, P2", "each key that does not refill shows what clients saw admitted, plus at most what is in doubt", checkRecoveryCounts},
	{"recovery-steps", "P7", "former members refuse to start with old data; emptied, they rejoin, and all nodes serve the same state", checkSettled},
}

// recoveryCheckers returns all checkers of such a run. None of them relies on the traces, because
// the successive clusters use the same log indexes for different entries.
func recoveryCheckers() []checker {
	return append(generalCheckersNamed("gates", "logs", "over-admission-wall"), recoveryOnlyCheckers...)
}

// checkSettled reports each step after a fault that did not end as it should. It trusts the harness,
// which watches those steps and lists the failures in run.json.
func checkSettled(e *evidence, r *result) {
	r.Checked++
	for _, says := range e.run.Unsettled {
		r.violation(Example{Says: says})
	}
}

// checkRecoveryCounts verifies that a recovery neither loses nor invents charges. For each peek with
// CL.THROTTLE, in units of its key:
//
//	admitted before the peek began <= limit - remaining <= admitted or in doubt, and sent before it ended
//
// A correct system passes because the harness recovers from the longest log, or restores a backup
// that it took while the clients paused.
//
// It trusts only the clients. It skips keys that can regain units by refill, refund or reset.
func checkRecoveryCounts(e *evidence, r *result) {
	byKey := map[key][]*op{}
	for _, o := range e.ops {
		for _, k := range o.keys {
			byKey[k] = append(byKey[k], o)
		}
	}
	noRefillInterval := max(2*e.run.Duration, int64(time.Hour)) // a T with which no unit returns in the run
	for _, peek := range e.ops {
		isPeek := peek.verb == verbThrottle && peek.throttle.Cost == 0
		if !isPeek || !peek.hasLimitReply() {
			continue
		}
		if peek.throttle.Interval < noRefillInterval {
			continue
		}
		ops := byKey[peek.keys[0]]
		if slices.ContainsFunc(ops, func(o *op) bool { return o.isRefund() || o.verb == verbReset }) {
			continue
		}
		r.Checked++
		used := peek.reply[throttleLimit] - peek.reply[throttleRemaining]
		want := expectedUnits(peek, ops)
		if used < want.lo || used > want.hi {
			r.violation(peek.example("%s: %d units are used, but clients account for %d to %d", peek, used, want.lo, want.hi))
		}
	}
}

// expectedUnits returns how many units a key's operations had charged when a peek was decided.
func expectedUnits(peek *op, ops []*op) (units span) {
	for _, o := range ops {
		if o.admitted() && o.end() < peek.start() {
			units.lo += o.throttle.Cost
		}
		mayBeCharged := o.admitted() || o.outcome == history.Info
		if mayBeCharged && o.start() < peek.end() {
			units.hi += o.throttle.Cost
		}
	}
	return units
}

// contestedFaults counts the faults in which a second cluster would have shown as over-admission.
// The faults of a recovery run do not overlap, so each start is followed by its stop.
func (e *evidence) contestedFaults() (n int64) {
	for i := 1; i < len(e.faults); i++ {
		start := e.faults[i-1]
		stop := e.faults[i]
		if start.Phase == "start" && stop.Phase == "stop" {
			n += oneIf(e.contested(start.Targets, start.Time, stop.Time))
		}
	}
	return n
}

// contested reports whether, during [from, to], the new cluster admitted all units of some key, and
// clients also tried to charge that key at every former member.
func (e *evidence) contested(formerMembers []string, from, to int64) bool {
	admitted := map[key]int64{}
	triedAt := map[key][]string{}
	var exhausted []key
	for _, o := range e.ops {
		isCharge := o.verb == verbThrottle && o.throttle.Cost > 0
		if !isCharge || o.start() < from || o.start() > to {
			continue
		}
		k := o.keys[0]
		switch node := o.invoke.Node; {
		case slices.Contains(formerMembers, node):
			if !slices.Contains(triedAt[k], node) {
				triedAt[k] = append(triedAt[k], node)
			}
		case o.admitted():
			admitted[k] += o.throttle.Cost
			if admitted[k] == o.throttle.Burst {
				exhausted = append(exhausted, k)
			}
		}
	}
	return slices.ContainsFunc(exhausted, func(k key) bool { return len(triedAt[k]) == len(formerMembers) })
}
