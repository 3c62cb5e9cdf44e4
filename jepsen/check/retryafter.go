package check

import (
	"math"
	"sort"

	"limitd/jepsen/check/model"
)

// checkRetryAfter verifies that the wait in a denial is neither too short nor too long. Let a limit
// deny a cost at time t with the wait w. Until something changes the record, the agreed decisions
// under the same limit must:
//
//   - allow that cost, or a lower one, from t + w on;
//   - deny that cost, or a higher one, from t until just before t + w.
//
// Also, w is not 0, and it is "never" exactly if the cost exceeds the burst. Each part of RL.TAKEALL
// is judged by itself, and the call must report the longest of their waits.
//
// A correct system passes because an unchanged record only gains capacity with time, and t + w is
// the first moment at which the cost fits.
//
// It compares decisions with each other, needs no model, and trusts the traces for order and times.
// It skips repeats, whose answers are old. That the client is told w, rounded up to seconds or
// milliseconds, is left to checkWitness.
func checkRetryAfter(e *evidence, r *result) {
	c := waitChecker{e: e, r: r, answers: map[model.Record][]partAnswer{}, writes: map[model.Record][]*decision{}}
	c.indexByRecord()
	for _, d := range e.decisions {
		if d.call.Repeated {
			continue
		}
		if d.call.Op == "takeall" && !d.call.Allowed {
			c.verifyLongestWait(d)
		}
		for _, p := range d.parts {
			if !p.allowed {
				c.verifyWait(d, p)
			}
		}
	}
}

type waitChecker struct {
	e *evidence
	r *result

	// Both are in the agreed order.
	answers map[model.Record][]partAnswer // all that were computed from the record
	writes  map[model.Record][]*decision  // the decisions that changed it
}

// partAnswer is one part of an agreed decision.
type partAnswer struct {
	part
	decision *decision
}

// indexByRecord fills c.answers and c.writes.
func (c *waitChecker) indexByRecord() {
	recordsOf := map[key][]model.Record{} // those used so far
	for _, d := range c.e.agreed() {
		for i, p := range d.parts {
			if d.call.Repeated || d.alreadyPaid(i) {
				continue // the answer is an earlier call's
			}
			if c.answers[p.record] == nil {
				k := keyOf(p.record)
				recordsOf[k] = append(recordsOf[k], p.record)
			}
			c.answers[p.record] = append(c.answers[p.record], partAnswer{p, d})
			refunded := p.cost < 0
			charged := p.cost > 0 && d.charges()
			if refunded || charged {
				c.addWrite(d, p.record)
			}
		}
		switch {
		case d.isReset():
			for _, k := range d.keys() {
				c.addWrite(d, recordsOf[k]...)
			}
		case d.isFlush():
			for k := range recordsOf {
				if d.flushes(k.ns) {
					c.addWrite(d, recordsOf[k]...)
				}
			}
		}
	}
}

func (c *waitChecker) addWrite(d *decision, changed ...model.Record) {
	if !d.tookEffect() {
		return
	}
	for _, record := range changed {
		c.writes[record] = append(c.writes[record], d)
	}
}

// verifyLongestWait verifies that a denied RL.TAKEALL reports the longest wait of its parts, and
// that its N is the index of a part with that wait.
func (c *waitChecker) verifyLongestWait(d *decision) {
	c.r.Checked++
	call := d.call
	var longest int64
	for _, p := range call.Parts {
		if !p.Allowed && p.Retry == model.Never {
			longest = model.Never
			break
		}
		longest = max(longest, p.Retry)
	}
	namesPart := call.N >= 0 && int(call.N) < len(call.Parts)
	namesLongest := namesPart && call.Parts[call.N].Retry == longest
	if call.Retry != longest || !namesLongest {
		c.r.violation(d.example("several limits deny with a wait of %d ns, by limit %d, and the longest of theirs is %d ns",
			call.Retry, call.N, longest))
	}
}

// verifyWait verifies the wait of a part that d denied. It reports the first contradiction.
func (c *waitChecker) verifyWait(d *decision, denied part) {
	c.r.Checked++
	saysNever := denied.retry == model.Never
	neverFits := denied.cost > denied.limit.Burst
	if saysNever != neverFits || denied.retry == 0 {
		c.r.violation(d.example("a denial of %d from %d says to wait %d ns", denied.cost, denied.limit.Burst, denied.retry))
		return
	}
	if denied.retry < 0 {
		return // the wait has no end to verify
	}
	for _, later := range c.answersOnSameState(d, denied.record) {
		at := later.decision.row.At
		elapsed := at - d.row.At
		if !contradictsWait(denied, later.part, elapsed) {
			continue
		}
		answer := "denied"
		if later.allowed {
			answer = "allowed"
		}
		x := d.example("a denial of %d at %d said to wait %d ns; %d were %s at %d, %d ns later",
			denied.cost, d.row.At, denied.retry, later.cost, answer, at, elapsed)
		c.r.violation(x.withDecision(later.decision))
		return
	}
}

// contradictsWait reports whether a later answer on the same state shows a denial's wait to be wrong.
func contradictsWait(denied, later part, elapsed int64) bool {
	switch {
	case later.cost < 0 || later.limit != denied.limit:
		return false // the wait says nothing about refunds or other limits
	case elapsed < 0:
		return false // nor about the time before the denial
	case elapsed < denied.retry:
		return later.allowed && later.cost >= denied.cost // the wait was too long
	default:
		return !later.allowed && later.cost <= denied.cost // the wait was too short
	}
}

// answersOnSameState returns the later answers that saw the record in the same state as d did. They
// include that of the next write, which is decided before it changes the record.
func (c *waitChecker) answersOnSameState(d *decision, record model.Record) []partAnswer {
	lastOrder := math.MaxInt
	writes := c.writes[record]
	next := sort.Search(len(writes), func(i int) bool { return writes[i].follows(d) })
	if next < len(writes) {
		if d.local != nil && writes[next].round.index() <= c.e.newestVisible(d.local) {
			return nil // the node may have read the record before or after this write
		}
		lastOrder = writes[next].order
	}
	answers := c.answers[record]
	first := sort.Search(len(answers), func(i int) bool { return answers[i].decision.follows(d) })
	answers = answers[first:]
	end := sort.Search(len(answers), func(i int) bool { return answers[i].decision.order > lastOrder })
	return answers[:end]
}

// follows reports whether the agreed decision d comes after another decision. A local answer has no
// place in the agreed order, so it stands at the last entry that its node had certainly applied.
func (d *decision) follows(other *decision) bool {
	if other.local != nil {
		return d.round.index() > other.local.Index
	}
	return d.order > other.order
}
