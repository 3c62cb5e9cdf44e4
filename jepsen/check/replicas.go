package check

import (
	"reflect"

	"limitd/trace"
)

// checkReplicas verifies that all nodes go through the same states:
//
//   - All rows about one log index, from any node and process, agree on the entry and its result.
//   - A process applies entries in increasing order.
//   - A restored snapshot has the state that the lineage has at its index.
//   - An entry takes effect only if its base is the last entry that did.
//   - No entry is forked.
//
// A correct system passes because Raft gives every node the same log, and applying an entry depends
// on nothing but the state before it.
//
// It trusts that nodes trace what they apply. A snapshot's records are not traced, so its chain hash
// stands for them.
func checkReplicas(e *evidence, r *result) {
	firstRow := map[uint64]*row{} // by log index
	for _, n := range e.nodes {
		var index uint64 // of the process's state
		for i := range n.rows {
			switch current := &n.rows[i]; current.Kind {
			case trace.Start:
				index = 0
			case trace.Restored:
				r.Checked++
				verifySnapshot(e, r, current)
				index = current.Index
			case trace.Applied:
				r.Checked++
				if current.Index <= index {
					r.violation(current.example("%s applied entry %d after it had the state at index %d", n.name, current.Index, index))
				}
				index = current.Index
				if firstRow[index] == nil {
					firstRow[index] = current
				} else {
					verifySameEntry(r, firstRow[index], current)
				}
			}
		}
	}
	verifyLineage(e, r)
	r.setFigure("hash_mismatches", r.violations)
}

// verifySnapshot compares a snapshot's chain hash, last entry and cluster time with the lineage.
func verifySnapshot(e *evidence, r *result, got *row) {
	want := trace.Row{Chain: emptyChain}
	if ent := e.entryUpTo(got.Index); ent != nil {
		want = ent.Row
	}
	if got.Chain != want.Chain || got.Last != want.Last || got.T != want.T {
		r.violation(got.example(
			"%s restored a snapshot of index %d with chain %s, last %d, T %d; the log makes chain %s, last %d, T %d",
			got.Node, got.Index, got.Chain, got.Last, got.T, want.Chain, want.Last, want.T))
	}
}

// verifySameEntry reports the first field in which two rows about one log index differ.
func verifySameEntry(r *result, a, b *row) {
	fields := []struct {
		name  string
		equal bool
	}{
		{"term", a.Term == b.Term},
		{"base", a.Base == b.Base},
		{"at", a.At == b.At},
		{"digest", a.Digest == b.Digest},
		{"outcome", a.Outcome == b.Outcome},
		{"last", a.Last == b.Last},
		{"T", a.T == b.T},
		{"chain", a.Chain == b.Chain},
		{"effects", reflect.DeepEqual(a.allEffects, b.allEffects)},
	}
	for _, field := range fields {
		if !field.equal {
			x := example("entry %d: %s differs between %s and %s", b.Index, field.name, a, b)
			r.violation(x.onNode(b.Node).withRows(a, b))
			return
		}
	}
}

// verifyLineage verifies that each entry is based on the one before it and becomes the node's last
// entry, and that no entry took effect outside the lineage.
func verifyLineage(e *evidence, r *result) {
	var previous uint64
	for _, ent := range e.lineage {
		if ent.Base != previous || ent.Last != ent.Index {
			r.violation(ent.example(
				"entry %d took effect, decided on entry %d, though entry %d took effect before it; last became %d",
				ent.Index, ent.Base, previous, ent.Last))
		}
		previous = ent.Index
	}
	for _, ent := range e.forked {
		r.violation(ent.example(
			"entry %d took effect on %s, and the newest state of the cluster does not follow from it", ent.Index, ent.Node))
	}
}
