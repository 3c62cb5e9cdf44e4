package check

import (
	"cmp"
	"slices"

	"limitd/trace"
)

// emptyChain is the chain hash of a node that has applied nothing.
var emptyChain = trace.Hash(0)

// entry is a log entry that took effect on some node.
type entry struct {
	*row               // from the first trace that has it; checkReplicas compares the others
	parentChain string // the chain hash before it
	round       *round // nil if it is forked, or if no round made it, as with a clock tick or a setting
}

// joinEntries finds the lineage and the forked entries, and links the lineage to its rounds.
//
// Each entry leads from one chain hash to the next, so the entries of all traces form a tree. The
// final state of each node is the end of a path from the root. The longest of these paths is the
// lineage. In a correct run, the tree has no other branch.
func (e *evidence) joinEntries() {
	byChain := e.entriesByChain()
	for _, n := range e.nodes {
		final := n.finalState()
		if final == nil {
			continue
		}
		path := pathTo(byChain, final.Chain)
		if len(path) > len(e.lineage) {
			e.lineage = path
		}
	}
	inLineage := map[*entry]bool{}
	for _, ent := range e.lineage {
		inLineage[ent] = true
		if rd := e.roundByDigest[ent.Digest]; rd != nil {
			rd.entry = ent
			ent.round = rd
		}
	}
	for _, ent := range byChain {
		if !inLineage[ent] {
			e.forked = append(e.forked, ent)
		}
	}
	slices.SortFunc(e.forked, func(a, b *entry) int { return cmp.Compare(a.Index, b.Index) })
}

// entriesByChain returns the entries that took effect on any node, by the chain hash after them.
func (e *evidence) entriesByChain() map[string]*entry {
	byChain := map[string]*entry{}
	for _, n := range e.nodes {
		chain := emptyChain
		for i := range n.rows {
			r := &n.rows[i]
			switch r.Kind {
			case trace.Start:
				chain = emptyChain // until the process restores a snapshot
			case trace.Restored:
				chain = r.Chain
			case trace.Applied:
				if r.Outcome == "applied" && byChain[r.Chain] == nil {
					byChain[r.Chain] = &entry{row: r, parentChain: chain}
				}
				chain = r.Chain
			}
		}
	}
	return byChain
}

// pathTo returns the entries that led to a chain hash, oldest first.
func pathTo(byChain map[string]*entry, chain string) []*entry {
	var path []*entry
	for len(path) <= len(byChain) { // ends even if broken hashes form a cycle
		ent := byChain[chain]
		if ent == nil {
			break
		}
		path = append(path, ent)
		chain = ent.parentChain
	}
	slices.Reverse(path)
	return path
}

// finalState returns the node's last row of an entry or a snapshot, or nil if it has none.
func (n *nodeTrace) finalState() *row {
	for i := len(n.rows) - 1; i >= 0; i-- {
		r := &n.rows[i]
		if r.Kind == trace.Applied || r.Kind == trace.Restored {
			return r
		}
	}
	return nil
}

// entryUpTo returns the newest entry of the lineage at or below a log index, or nil. Not every index
// is in the lineage: Raft's own entries and rejected ones are not.
func (e *evidence) entryUpTo(index uint64) *entry {
	n := e.countEntriesUpTo(index)
	if n == 0 {
		return nil
	}
	return e.lineage[n-1]
}

// entryAfter returns the oldest entry of the lineage above a log index, or nil.
func (e *evidence) entryAfter(index uint64) *entry {
	n := e.countEntriesUpTo(index)
	if n == len(e.lineage) {
		return nil
	}
	return e.lineage[n]
}

func (e *evidence) countEntriesUpTo(index uint64) int {
	n, found := slices.BinarySearchFunc(e.lineage, index, func(ent *entry, index uint64) int {
		return cmp.Compare(ent.Index, index)
	})
	if found {
		n++
	}
	return n
}
