package check

import (
	"cmp"
	"slices"
	"sort"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
)

// decision is a call that a node has decided. Its client may not have received the answer.
type decision struct {
	parsedCall
	op    *op       // nil if no operation has the call's tag
	row   *row      // row.At is the cluster time of this decision
	pos   int       // in row.Calls
	round *round    // nil for a local answer
	local *localRow // nil in a round
	order int       // the index in evidence.decisions; for a refused call, that of the next decision

	// The parts of the reply that traces lack. checkWitness sets both from the model when it replays
	// the decision.
	replyTime int64          // row.At, except that a repeat reports the time of the first call
	listed    []model.Listed // the records of an RL.LIST

	surplus bool // see markSurplus

	// These are set only in evidence.early.
	lost     bool
	onlyCopy bool // the operation was answered, and has no other decision
}

// newDecision returns the decision of the call at a position in a row.
func (e *evidence) newDecision(r *row, pos int) *decision {
	c := &r.Calls[pos]
	if c.At != 0 { // the call has a time of its own, so it gets a copy of the row with that time
		own := *r
		own.At = c.At
		r = &own
	}
	return &decision{parsedCall: parseCall(c), op: e.opByTag[c.Tag], row: r, pos: pos, replyTime: r.At}
}

// tookEffect reports whether the decision's round has an entry in the lineage.
func (d *decision) tookEffect() bool { return d.round != nil && d.round.entry != nil }

// opAnswered reports whether the decision belongs to an operation with the outcome ok.
func (d *decision) opAnswered() bool { return d.op != nil && d.op.outcome == history.OK }

// joinDecisions lists the agreed decisions in order, and then the local answers.
func (e *evidence) joinDecisions() {
	for _, rd := range e.agreedRounds() {
		for pos := range rd.row.Calls {
			d := e.newDecision(rd.row, pos)
			d.round = rd
			e.addDecision(d)
		}
	}
	for _, local := range e.localRows {
		for pos := range local.Calls {
			d := e.newDecision(local.row, pos)
			d.local = local
			e.addDecision(d)
		}
	}
}

// agreedRounds returns the agreed rounds in the agreed order. Read-only rounds with the same base
// stay ordered by term and number.
func (e *evidence) agreedRounds() []*round {
	var withEntry, readOnly []*round
	for _, rd := range e.rounds {
		switch {
		case rd.entry != nil:
			withEntry = append(withEntry, rd)
		case rd.readOnly():
			readOnly = append(readOnly, rd)
		}
	}
	// The sort is stable, so an entry stays ahead of the read-only rounds that are based on it.
	rounds := append(withEntry, readOnly...)
	slices.SortStableFunc(rounds, func(a, b *round) int { return cmp.Compare(a.index(), b.index()) })
	return rounds
}

// addDecision adds d to the lists that it belongs in. A call that got an error is dropped, unless
// the error may be the refusal of its ID, which the model can verify.
func (e *evidence) addDecision(d *decision) {
	c := d.call
	d.order = len(e.decisions)
	if c.Status != "ok" {
		if c.Status == "err" && c.ID != "" {
			e.refused = append(e.refused, d)
		}
		return
	}
	e.decisions = append(e.decisions, d)
	if c.Tag != 0 {
		e.decisionsByTag[c.Tag] = append(e.decisionsByTag[c.Tag], d)
	}
	if c.ID != "" && d.round != nil {
		e.agreedByID[d.id()] = append(e.agreedByID[d.id()], d)
	}
}

// agreed returns the agreed decisions in order.
func (e *evidence) agreed() []*decision {
	firstLocal := sort.Search(len(e.decisions), func(i int) bool { return e.decisions[i].local != nil })
	return e.decisions[:firstLocal]
}

// effectOf returns the decision by which an operation took effect, or nil if it did not. For a
// repeat, that is the first charge with the same ID, limits and costs.
func (e *evidence) effectOf(o *op) *decision {
	repeated := false
	for _, d := range e.decisionsByTag[o.invoke.Tag] {
		if d.tookEffect() && d.writes() {
			return d
		}
		repeated = repeated || d.call.Repeated
	}
	if !repeated {
		return nil
	}
	for _, d := range e.agreedByID[o.id()] {
		if d.tookEffect() && d.charges() && o.asksFor(d.parts) {
			return d
		}
	}
	return nil
}
