package check

import (
	"sort"

	"limitd/jepsen/check/model"
	"limitd/trace"
)

// A node keeps applying entries while it answers locally, so its trace gives only a range of log
// indexes that an answer may have read. This file finds the states of a record in that range.

// version is the state of a record from one entry until the next that changes it.
type version struct {
	entry *entry // nil for the empty state before the first write
	state model.State
}

// index returns the log index from which the version holds.
func (v version) index() uint64 {
	if v.entry == nil {
		return 0
	}
	return v.entry.Index
}

// recordVersions has every state that the effects of the lineage gave each record.
type recordVersions struct {
	byRecord map[model.Record][]version // oldest first
	kinds    recordKinds
}

// versions returns the versions of all records. It computes them on its first call.
func (e *evidence) versions() *recordVersions {
	if e.cachedVersions == nil {
		e.cachedVersions = newRecordVersions(e.lineage)
	}
	return e.cachedVersions
}

func newRecordVersions(lineage []*entry) *recordVersions {
	all := &recordVersions{byRecord: map[model.Record][]version{}, kinds: recordKinds{}}
	stored := table{}
	for _, ent := range lineage {
		var changed []model.Record
		for _, effect := range ent.Effects {
			changed = append(changed, stored.clearedBy(effect)...)
			if record, ok := writtenRecord(effect); ok {
				changed = append(changed, record)
				all.kinds.add(record)
			}
			_ = stored.apply(effect) // checkWitness reports the error
		}
		for _, record := range changed {
			versions := all.byRecord[record]
			if len(versions) > 0 && versions[len(versions)-1].entry == ent {
				continue // several effects of one entry make one version
			}
			all.byRecord[record] = append(versions, version{entry: ent, state: stored[record].state})
		}
	}
	return all
}

// at returns the version of a record that holds at a log index, and all later ones.
func (rv *recordVersions) at(record model.Record, index uint64) (current version, later []version) {
	versions := rv.byRecord[record]
	n := sort.Search(len(versions), func(i int) bool { return versions[i].index() > index })
	if n > 0 {
		current = versions[n-1]
	}
	return current, versions[n:]
}

// between returns the versions of a record that hold at some index in [from, to], oldest first.
// There is always at least one.
func (rv *recordVersions) between(record model.Record, from, to uint64) []version {
	current, later := rv.at(record, from)
	versions := []version{current}
	for _, v := range later {
		if v.index() > to {
			break
		}
		versions = append(versions, v)
	}
	return versions
}

// visibleVersions returns the versions of a record that a local row may have read, oldest first.
func (e *evidence) visibleVersions(local *localRow, record model.Record) []version {
	return e.versions().between(record, local.Index, e.newestVisible(local))
}

// newestVisible returns the highest log index whose state a local row may have read. The node had
// applied local.Upto, and may have been applying the next entry or installing a snapshot.
func (e *evidence) newestVisible(local *localRow) uint64 {
	newest := local.Upto
	if next := e.entryAfter(local.Upto); next != nil {
		newest = next.Index
	}
	rows := local.node.rows
	for i := local.pos + 1; i < len(rows); i++ { // find the node's next change of state
		switch rows[i].Kind {
		case trace.Restored:
			return max(newest, rows[i].Index)
		case trace.Start, trace.Applied:
			return newest
		}
	}
	return newest
}
