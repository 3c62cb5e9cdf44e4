package check

import (
	"fmt"
	"maps"
	"slices"

	"limitd/jepsen/history"
)

// checker verifies one property of a run.
type checker struct {
	name, promise, says string // as in Result
	run                 func(*evidence, *result)
}

// generalCheckers are in the order in which to read their results: an early failure makes the later
// results unreliable.
var generalCheckers = []checker{
	{"gates", "all", "the run did enough of what it is for to be worth a verdict", checkGates},
	{"logs", "all", "no node panicked, raced, or diverged", checkLogs},
	{"clocks", "all", "the nodes' clocks can be related to the clients' clock, as the checks of time need", checkClocks},
	{"replicas", "P5", "every node applied the same entries to the same effect at the same index, and every snapshot is the state that the log makes", checkReplicas},
	{"durability", "P2", "what was acknowledged took effect, and every node has it at the end", checkDurability},
	{"all-or-none", "P4", "of a call that names several limits all are charged or none, in one entry", checkAllOrNone},
	{"ids", "P7", "what is asked under one ID, however often, is charged once and given back once", checkIDs},
	{"in-doubt", "P7, P10", "what failed was not charged, and what is in doubt was charged at most once", checkInDoubt},
	{"monotone", "P5", "decisions never go back in time, and cluster time moves by elapsed time alone", checkMonotone},
	{"witness", "P1, P3, P6", "in the order of their rounds, all decisions are what the rules say, and clients were told them", checkWitness},
	{"over-admission", "P1", "per key and limit, no interval of cluster time admits more than the limit says, refunds netted, resets excepted", checkOverAdmission},
	{"over-admission-wall", "P1", "per key and limit, what clients saw admitted in an interval of their time is no more than the limit says, refunds netted, resets excepted", checkOverAdmissionWall},
	{"retry-after", "P6", "who waits as long as a denial says is admitted, if nobody else is, and who does not is denied", checkRetryAfter},
	{"local-denials", "P3", "what a node answered alone was true: of a state no older, and a time no later, than promised", checkLocalDenials},
	{"porcupine", "P1", "what clients saw of a key is linearizable, whatever the traces say", checkPorcupine},
	{"availability", "P7", "with a healthy majority there is service, and without one an answer in bounded time", checkAvailability},
}

// Run checks the run in dir. It writes verdict.json there, and a diagram of each history that
// porcupine rejects. A violation is not an error: an error means that the run could not be read or
// the verdict could not be written.
func Run(dir string) (Verdict, error) {
	e, err := load(dir)
	if err != nil {
		return Verdict{}, fmt.Errorf("check: %w", err)
	}
	v := Verdict{Status: Valid, Figures: e.figures()}
	if e.regional != nil {
		maps.Copy(v.Figures, e.regional.Figures())
	}
	for _, c := range e.checkers() {
		r := c.judge(e)
		v.Checks = append(v.Checks, r)
		v.Status = worse(v.Status, r.Status)
	}
	if err := history.WriteJSON(dir, history.VerdictFile, v); err != nil {
		return Verdict{}, fmt.Errorf("check: %w", err)
	}
	return v, nil
}

// judge runs the checker. Noise comes last among the examples, so that it hides no violation.
func (c checker) judge(e *evidence) Result {
	r := &result{Result: Result{Name: c.name, Promise: c.promise, Says: c.says}}
	c.run(e, r)
	if r.Skipped > 0 {
		r.noise(example("%d not judged, for lack of clock bounds", r.Skipped))
	}
	for _, x := range r.noisy {
		r.addExample(x)
	}
	if len(r.noisy) > 0 && r.violations == 0 && r.unknown == 0 {
		r.Noise = r.noisy[0].Says
	}
	r.Status = r.status()
	r.setFigure("found", r.violations)
	return r.Result
}

// checkers returns the checkers that apply to the run.
func (e *evidence) checkers() []checker {
	if e.run.Recovery {
		return recoveryCheckers()
	}
	if e.regional != nil {
		return regionalCheckers()
	}
	all := slices.Concat(generalCheckers, e.asyncCheckers())
	if e.hasInvariants {
		all = append(all, invariantCheckers()...)
		if e.alwaysNumbered() { // otherwise the proxy could not always resend
			all = append(all, proxyCheckers...)
		}
	}
	return all
}

// generalCheckersNamed returns the general checkers that have one of the names.
func generalCheckersNamed(names ...string) []checker {
	return slices.DeleteFunc(slices.Clone(generalCheckers), func(c checker) bool {
		return !slices.Contains(names, c.name)
	})
}
