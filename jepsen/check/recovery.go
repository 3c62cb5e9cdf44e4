package check

import (
	"fmt"
	"slices"
	"time"

	"limitd/jepsen/history"
)

// recoveryChecks judge a run in which the cluster is recovered or restored. They read no traces,
// because its nodes have several logs with the same indexes.
var recoveryChecks = []check{
	{"recovery-counts", "P1, P2", "each key that does not refill shows what clients saw admitted, plus at most what is in doubt", checkRecoveryCounts},
	{"recovery-steps", "P7", "former members refuse to start with old data; emptied, they rejoin, and all nodes serve the same state", checkUnsettled},
}

// allRecoveryChecks adds the general checks that apply to such a run.
func allRecoveryChecks() []check {
	general := slices.DeleteFunc(slices.Clone(checks), func(c check) bool {
		return !slices.Contains([]string{"gates", "logs", "over-admission-wall"}, c.name)
	})
	return append(general, recoveryChecks...)
}

// checkUnsettled: run.json lists nothing as unsettled. It trusts the runner.
func checkUnsettled(e *evidence, r *result) {
	r.Checked++
	for _, says := range e.run.Unsettled {
		r.bad(Example{Says: says})
	}
}

// checkRecoveryCounts: for each peek of CL.THROTTLE at a key that is never refunded or reset, and
// that regains no unit during the run,
//
//	admitted before the peek began  <=  limit - remaining  <=  admitted or in doubt before it ended
//
// It trusts clients alone.
func checkRecoveryCounts(e *evidence, r *result) {
	byKey := map[key][]*op{}
	for _, o := range e.ops {
		for _, k := range o.keys {
			byKey[k] = append(byKey[k], o)
		}
	}
	for _, peek := range e.ops {
		if _, ok := peek.answered(); !ok || peek.verb != throttle || peek.call.Cost != 0 {
			continue
		}
		if peek.call.Interval < max(2*e.run.Duration, int64(time.Hour)) {
			continue
		}
		ops := byKey[peek.keys[0]]
		if slices.ContainsFunc(ops, func(o *op) bool { return o.refunds() || o.verb == reset }) {
			continue
		}
		var least, most int64
		for _, o := range ops {
			if o.admitted() && o.to() < peek.from() {
				least += o.call.Cost
			}
			if (o.admitted() || o.typ == history.Info) && o.from() < peek.to() {
				most += o.call.Cost
			}
		}
		r.Checked++
		if used := peek.reply[1] - peek.reply[2]; used < least || used > most {
			r.bad(Example{
				Says: fmt.Sprintf("%s: %d units are used, but clients account for %d to %d", peek, used, least, most),
				Key:  peek.keys[0].String(), Node: peek.invoke.Node, Events: peek.events(),
			})
		}
	}
}

// contested counts the faults during which two clusters would have exceeded a limit: the other
// nodes admitted all units of a key, and clients also tried to charge that key at each target.
func (e *evidence) contested() (n int64) {
	for i := 1; i < len(e.faults); i++ {
		start, stop := e.faults[i-1], e.faults[i]
		if start.Phase != "start" || stop.Phase != "stop" {
			continue
		}
		admitted, tried := map[key]int64{}, map[key]map[string]bool{}
		var exhausted []key
		for _, o := range e.ops {
			if o.verb != throttle || o.call.Cost < 1 || o.from() < start.Time || o.from() > stop.Time {
				continue
			}
			k := o.keys[0]
			if slices.Contains(start.Targets, o.invoke.Node) {
				if tried[k] == nil {
					tried[k] = map[string]bool{}
				}
				tried[k][o.invoke.Node] = true
			} else if o.admitted() {
				admitted[k] += o.call.Cost
				if admitted[k] == o.call.Burst {
					exhausted = append(exhausted, k)
				}
			}
		}
		if slices.ContainsFunc(exhausted, func(k key) bool { return len(tried[k]) == len(start.Targets) }) {
			n++
		}
	}
	return n
}
