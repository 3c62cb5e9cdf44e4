package check

import "limitd/jepsen/check/model"

// The model keeps no state. It decides a call on a [model.View], and returns the change. This file
// has the two views that the checkers give it.

// modelState is the whole state that the decisions so far should have produced.
type modelState struct {
	states  map[model.Record]model.State
	kinds   recordKinds
	charges map[model.ID]*model.Charge
}

func newModelState() *modelState {
	return &modelState{
		states:  map[model.Record]model.State{},
		kinds:   recordKinds{},
		charges: map[model.ID]*model.Charge{},
	}
}

func (m *modelState) State(r model.Record) model.State             { return m.states[r] }
func (m *modelState) Kinds(ns uint8, name string) []model.Identity { return m.kinds[key{ns, name}] }
func (m *modelState) Charge(id model.ID) *model.Charge             { return m.charges[id] }

// apply stores a change, and adds its records to touched.
func (m *modelState) apply(change model.Change, touched map[model.Record]bool) {
	for record, state := range change.States {
		m.states[record] = state
		m.kinds.add(record)
		touched[record] = true
	}
	for id, charge := range change.Charges {
		m.charges[id] = charge
		touched[recordOfID(id)] = true
	}
}

// flush removes the records and IDs that d flushes, and adds them to touched. The model leaves this
// to its caller.
func (m *modelState) flush(d *decision, touched map[model.Record]bool) {
	for record := range m.states {
		if d.flushes(record.NS) {
			delete(m.states, record)
			touched[record] = true
		}
	}
	for id := range m.charges {
		if d.flushes(id.NS) {
			delete(m.charges, id)
			touched[recordOfID(id)] = true
		}
	}
}

// keyView has some records of one key, and no IDs. All other records are empty.
type keyView map[model.Record]model.State

func (v keyView) State(r model.Record) model.State { return v[r] }
func (v keyView) Charge(model.ID) *model.Charge    { return nil }

func (v keyView) Kinds(ns uint8, name string) []model.Identity {
	kinds := recordKinds{}
	for record := range v {
		kinds.add(record)
	}
	return kinds[key{ns, name}]
}

// compareWithModel lets the model decide d's call on a view, at d's time. It returns the model's
// decision and how d differs from it, which is empty if they agree.
func (e *evidence) compareWithModel(d *decision, view model.View) (want model.Decided, difference string) {
	want, err := model.Decide(d.call, d.row.At, e.idTTL(), view)
	if err != nil {
		return want, err.Error()
	}
	return want, want.Differs(d.call)
}
