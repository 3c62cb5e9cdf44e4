package sim

import (
	"slices"

	"limitd/trace"
)

// These are the checks of P10. A call may be decided many times, because a copy that changes nothing
// leaves no record, and a round may be lost. Only one decision may change state, and its client
// must be told that one.

// changedOnce judges a decision that has changed state with an entry.
func (o *oracle) changedOnce(c *trace.Call, index uint64) {
	if c.Tag == 0 {
		return
	}
	if o.changed[c.Tag] != nil {
		o.fail("call %d takes effect twice, now with entry %d:%s", c.Tag, index, o.decisions(c.Tag))
	}
	o.changed[c.Tag] = c
	o.toldItsEffect(c.Tag)
}

// toldItsEffect compares a call's answer with its effect, once both are known.
func (o *oracle) toldItsEffect(tag uint64) {
	if told, effect := o.answers[tag], o.changed[tag]; told != nil && effect != nil && !sameAnswer(effect, told) {
		o.fail("call %d is told another answer than that of the copy that took effect: %+v\n\tdecided: %s", tag, *told, o.decisions(tag))
	}
}

// recalled judges the answers that a round takes from the records of slots: each repeats a decision.
func (o *oracle) recalled(p *process, r *trace.Row) {
	for i := range r.Recalled {
		c := &r.Recalled[i]
		if c.Tag == 0 || c.Status != "ok" {
			continue
		}
		all := o.tags[c.Tag]
		k := slices.IndexFunc(all, func(d decision) bool {
			return d.round != nil && (d.round.effect || d.round.Term == r.Term) && sameAnswer(&d.call, c)
		})
		if k < 0 {
			o.fail("%s recalls an answer that no round has given: %+v\n\tdecided: %s", p.name, *c, o.decisions(c.Tag))
			continue
		}
		o.w.count(countRecalled, 1)
		if all[k].round.Term < r.Term {
			o.w.count(countRecalledLater, 1)
		}
	}
}

// decidedBy reports whether a round of the process has the call.
func (o *oracle) decidedBy(p *process, tag uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.tags[tag], func(d decision) bool { return d.round != nil && o.leaders[d.round.Term] == p.name })
}
