package check

import (
	"fmt"
	"maps"
	"slices"

	"limitd/jepsen/check/model"
)

// replayAgreed is the part of checkWitness that runs the model. It builds the state twice, from the
// calls as the model decides them and from the entries' effects, and verifies that:
//
//   - Each answer equals the model's in every field, given the state so far and the decision's time.
//     So a call with a known ID gets the first answer, or is refused if its arguments differ.
//   - The two states are equivalent after each entry. So an entry without a round, such as a clock
//     tick or a setting, changes no record.
//   - No decision is left over, as when a read-only round is based on an entry that never took effect.
func replayAgreed(e *evidence, r *result) {
	p := replayer{
		e:       e,
		r:       r,
		agreed:  e.agreed(),
		refused: e.refused,
		want:    newModelState(),
		stored:  table{},
		touched: map[model.Record]bool{},
	}
	p.replayReadOnly(0)
	for _, ent := range e.lineage {
		p.replayEntry(ent)
		p.replayReadOnly(ent.Index)
	}
	for _, d := range p.refused { // those after the last agreed decision
		p.decide(d)
	}
	if len(p.agreed) > 0 {
		stuck := p.agreed[0].row
		r.violation(stuck.example("a round was decided on entry %d, which never took effect", stuck.Base))
	}
}

type replayer struct {
	e *evidence
	r *result

	agreed, refused []*decision // still to be replayed

	want    *modelState           // built from the calls
	stored  table                 // built from the effects
	touched map[model.Record]bool // in either state, by the current entry
}

// replayReadOnly replays the read-only rounds that come next and are based on index or below.
func (p *replayer) replayReadOnly(index uint64) {
	p.replayWhile(func(rd *round) bool { return rd.entry == nil && rd.row.Base <= index })
}

// replayEntry replays the calls of an entry's round, applies its effects, and compares the results.
func (p *replayer) replayEntry(ent *entry) {
	p.touched = map[model.Record]bool{}
	p.replayWhile(func(rd *round) bool { return rd == ent.round })
	for _, effect := range ent.Effects {
		for _, record := range p.stored.clearedBy(effect) {
			p.touched[record] = true
		}
		if record, ok := writtenRecord(effect); ok {
			p.touched[record] = true
		}
		if err := p.stored.apply(effect); err != nil {
			p.r.violation(ent.example("entry %d %v", ent.Index, err).onKey(key{effect.NS, effect.Key}.String()))
		}
	}
	for _, record := range slices.SortedFunc(maps.Keys(p.touched), compareRecords) {
		p.r.Checked++
		if record.Kind == model.IDs {
			p.compareID(ent, record)
		} else {
			p.compareLimit(ent, record)
		}
	}
}

// replayWhile replays the next agreed decisions for as long as their round is accepted. Refused
// calls are replayed at their places in between.
func (p *replayer) replayWhile(accept func(*round) bool) {
	for len(p.agreed) > 0 && accept(p.agreed[0].round) {
		next := p.agreed[0]
		p.agreed = p.agreed[1:]
		for len(p.refused) > 0 && p.refused[0].order <= next.order {
			p.decide(p.refused[0])
			p.refused = p.refused[1:]
		}
		p.decide(next)
	}
}

// decide lets the model decide d's call, applies its change, and compares the answers.
func (p *replayer) decide(d *decision) {
	p.r.Checked++
	want, difference := p.e.compareWithModel(d, p.want)
	d.listed = want.List
	d.replyTime = want.At
	refused := d.call.Status != "ok"
	if !refused {
		p.want.apply(want.Change, p.touched)
	}
	if d.isFlush() {
		p.want.flush(d, p.touched)
	}
	if refused && model.MayBeRefused(d.call) {
		return // the reason lies outside the model
	}
	if difference != "" {
		p.r.violation(d.example("term %d, round %d, call %d, at %d: %s", d.row.Term, d.row.Round, d.pos, d.row.At, difference))
	}
}

// compareLimit verifies that a limit's record is equivalent in both states after an entry.
func (p *replayer) compareLimit(ent *entry, record model.Record) {
	got := p.stored[record].state
	want := p.want.states[record]
	if record.Kind.Same(got, want, ent.At) {
		return
	}
	p.reportRecord(ent, record, fmt.Sprintf("means nothing in %d ns by the entry's effects, and in %d ns by the decisions",
		record.Kind.Left(got, ent.At), record.Kind.Left(want, ent.At)))
	p.want.states[record] = got // so that the mistake is not reported again for every later call
}

// compareID verifies that an ID expires at the same time in both states after an entry. The content
// of its record is not decoded: the answers to later repeats and refunds show whether it is right.
func (p *replayer) compareID(ent *entry, record model.Record) {
	var got, want int64 // 0 if the ID is absent or has expired
	if expiry := p.stored[record].expiry; expiry > ent.At {
		got = expiry
	}
	if charge := p.want.charges[idOfRecord(record)]; charge != nil && charge.Over > ent.At {
		want = charge.Over
	}
	if got != want {
		p.reportRecord(ent, record, fmt.Sprintf(
			"of an ID, is kept until %d by the entry's effects, and until %d by the decisions (0: not at all)", got, want))
	}
}

func (p *replayer) reportRecord(ent *entry, record model.Record, difference string) {
	x := ent.example("after entry %d the record of %s, %s", ent.Index, record.Kind, difference)
	if ent.round != nil {
		x = x.withRows(ent.round.row)
	}
	p.r.violation(x.onKey(keyOf(record).String()))
}
