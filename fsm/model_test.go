package fsm

import (
	"bytes"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"limitd/snapshot"
)

// model is the state as plain maps: name as on disk -> record.
type model struct {
	records map[string]snapshot.Record
	state   State
}

func (m model) clone() model { return model{maps.Clone(m.records), m.state} }

// alive are the records that mean something at T.
func (m model) alive() map[string]snapshot.Record {
	a := map[string]snapshot.Record{}
	for n, r := range m.records {
		if r.Expiry > m.state.T {
			a[n] = r
		}
	}
	return a
}

// apply is what FORMAT.md and the package comment say, without any cleverness.
func (m *model) apply(l *raft.Log) Outcome {
	turn, effects, err := decodeAll(l.Data)
	if err != nil {
		return Unknown
	}
	was := m.clone()
	m.state.Applied, was.state.Applied = l.Index, l.Index
	if turn.Base != m.state.Last || turn.Term != l.Term {
		return Void
	}
	m.state.Last, m.state.T = l.Index, max(m.state.T, turn.At)
	m.state.Chain = link(m.state.Chain, l.Index, l.Data)
	for _, e := range effects {
		name := string(snapshot.AppendName(nil, e.NS, e.Key, e.Ident))
		r := snapshot.Record{State: e.State, Expiry: e.Expiry}
		switch e.Op {
		case OpReplace:
			m.records[name] = r
		case OpSplice:
			var before []byte
			if b, ok := m.records[name]; ok && b.Expiry > m.state.T {
				before = b.State
			}
			if e.Drop+e.Cut > len(before) {
				*m = was
				return Void
			}
			r.State = slices.Concat(before[e.Drop:len(before)-e.Cut], e.State)
			m.records[name] = r
		case OpDelete:
			delete(m.records, name)
		case OpClear, OpClearAll:
			for n := range m.records {
				if e.Op == OpClearAll || n[0] == e.NS {
					delete(m.records, n)
				}
			}
		case OpRetime:
			for n, old := range m.alive() {
				if _, _, ident, _ := snapshot.SplitName([]byte(n)); bytes.Equal(ident, e.Ident) && len(old.State) >= len(e.State) {
					m.records[n] = snapshot.Record{State: slices.Concat(e.State, old.State[len(e.State):]), Expiry: e.Expiry}
				}
			}
		case OpSetCluster:
			copy(m.state.ClusterID[:], e.State)
			m.state.Generation = 1
		}
	}
	return Applied
}
