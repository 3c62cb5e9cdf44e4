package check

import "time"

// A stall is a time in which the test machine did not keep up; run.json lists them. It excuses the
// late calls that it overlaps, and nothing else. It can also depose a leader, so a failure shortly
// after it may or may not be limitd's fault. Such a run is noisy: it neither passes nor shows a violation.

// A run is also noisy if stalls take up more of its time, or excuse more of its calls, than this.
const (
	maxStalledPercent = 25
	maxExcusedPercent = 10
)

// stalled returns for how much of [from, to] the machine stalled.
func (e *evidence) stalled(from, to int64) (total int64) {
	for _, s := range e.run.Stalls {
		total += max(0, min(to, s.To)-max(from, s.From))
	}
	return total
}

// reportLoss records the loss of an early answer that was given in [from, to], with no fault near it.
func (e *evidence) reportLoss(r *result, from, to int64, x Example) {
	e.reportUnlessStalled(r, from-failureBefore, to+failureAfter, x)
}

// reportUnlessStalled records a violation, or noise if a stall during [from, to] may have caused it.
func (e *evidence) reportUnlessStalled(r *result, from, to int64, x Example) {
	stalled := e.stalled(from, to)
	if stalled == 0 {
		r.violation(x)
		return
	}
	x.Says += "; the machine stalled for " + time.Duration(stalled).String()
	r.noise(x)
}

// verifyMachineKeptUp verifies that stalls left enough of the clients' time to judge.
func verifyMachineKeptUp(e *evidence, r *result) {
	from, to := e.health[0].Time, e.lastClientEvent()
	stalled := e.stalled(from, to)
	r.setFigure("stalled_ns", stalled)
	if stalled*100 > max(0, to-from)*maxStalledPercent {
		r.noise(example("the machine stalled for %v of %v", time.Duration(stalled), time.Duration(to-from)))
	}
}
