package engine

// countDegraded counts as unrecorded what the cluster would have added to totals for a check that
// on_error has answered. applied has the check's steps. A hold counts with its estimate.
func (e *Engine) countDegraded(c *Call, applied *Round) {
	if c.Status != OK || c.Repeated {
		return
	}
	for i := range applied.steps {
		s := &applied.steps[i]
		if !applied.bills(s) {
			continue
		}
		if c.Verdict.Allowed {
			e.unrecorded.Add(uint64(max(0, s.Cost)))
		} else if s.recordedAnyway(c.Body.Check) {
			e.unrecorded.Add(uint64(max(0, s.deniedCost())))
		}
	}
}
