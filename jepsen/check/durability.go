package check

import "limitd/jepsen/history"

// checkDurability verifies that every acknowledged admission, refund, reset and flush is in an entry
// of the lineage, and that every member's final state includes that entry. If run.json names no
// members, a majority of all nodes must have it.
//
// A correct system passes because it acknowledges a write only after the commit, and the harness
// lets all members catch up before the run ends.
//
// It trusts that nodes trace what they apply, and relies on checkReplicas. A power cut removes a
// node's unsynced data, but nothing from its trace. It skips lost asynchronous operations, which
// are left to checkAsyncLoss.
func checkDurability(e *evidence, r *result) {
	members := e.run.Members
	requireAll := len(members) > 0
	if !requireAll {
		members = e.run.Nodes
	}
	finalIndex := e.finalIndexes()
	reported := map[string]bool{} // a member that is behind is reported once
	var lost int64
	for _, o := range e.ops {
		if !o.mustBeDurable() {
			continue
		}
		r.Checked++
		d := e.effectOf(o)
		if d == nil {
			lost++
			x := o.example("%s; but no entry that is in force at the end has it", o)
			r.violation(x.withRows(e.rowsOf(o)...))
			continue
		}
		index := d.round.entry.Index
		holders := 0
		for _, name := range members {
			switch {
			case finalIndex[name] >= index:
				holders++
			case requireAll && !reported[name]:
				reported[name] = true
				x := o.example("%s; entry %d has it, and %s, a member, does not have that entry at the end", o, index, name)
				r.violation(x.onNode(name).withRows(e.rowsOf(o)...))
			}
		}
		if holders <= len(members)/2 {
			lost++
			x := o.example("%s; entry %d has it, and at the end only %d of %v have that entry", o, index, holders, members)
			r.violation(x.withRows(e.rowsOf(o)...))
		}
	}
	r.setFigure("admissions_lost", lost)
}

// mustBeDurable reports whether the operation is an acknowledged write that the lineage must have.
func (o *op) mustBeDurable() bool {
	if o.lost || !o.tagged() {
		return false
	}
	return o.outcome == history.OK && o.isWrite()
}

// finalIndexes returns the log index up to which each node's final state includes the lineage. It
// omits a node whose chain hash is not the lineage's at that index. The hash covers all earlier
// entries, so it does not matter whether the node applied them or restored a snapshot.
func (e *evidence) finalIndexes() map[string]uint64 {
	indexes := map[string]uint64{}
	for _, n := range e.nodes {
		final := n.finalState()
		if final == nil {
			continue
		}
		want := emptyChain
		if ent := e.entryUpTo(final.Index); ent != nil {
			want = ent.Chain
		}
		if final.Chain == want {
			indexes[n.name] = final.Index
		}
	}
	return indexes
}
