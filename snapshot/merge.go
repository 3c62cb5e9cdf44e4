package snapshot

import (
	"bytes"
	"container/heap"
	"io"
	"math"
)

// merge yields the records of a rebuilt file in name order. It applies the changes in the runs to
// the base, which is the records of the current file:
//
//   - A change replaces the base's record of that name, and any change to it in an earlier run.
//   - Deleted and expired records are dropped.
//   - A bulk deletion drops records of the base only. Its name is a prefix of theirs, so the merge
//     reaches it before any of them.
type merge struct {
	now int64 // cluster time of the new snapshot

	base      walk
	baseMeta  *fileMeta
	baseTally tally // of the records read so far
	baseHead  entry // the next record of the base; its name is nil at the end

	runs    runHeap    // the runs whose current change has not been used
	usedRun *runReader // supplied the last change, and has yet to advance

	// The bulk deletions seen so far.
	allDeleted       bool
	namespaceDeleted [math.MaxUint8 + 1]bool
}

// newMerge starts a merge. base must be at its first record, and meta is the metadata of its file.
func newMerge(base walk, meta *fileMeta, r *runFile, now int64) (*merge, error) {
	m := &merge{now: now, base: base, baseMeta: meta}
	if err := m.advanceBase(); err != nil {
		return nil, err
	}
	for i := range r.ends {
		if err := m.advanceRun(r.open(i)); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// next returns the next record, which is valid until the next call. At the end it returns a nil
// name, and ErrDamaged if the base does not match its tally.
func (m *merge) next() (entry, error) {
	for {
		if err := m.advanceUsedRun(); err != nil {
			return entry{}, err
		}
		if m.baseHead.name == nil && len(m.runs) == 0 {
			return entry{}, m.baseTally.check(m.base.path, m.baseMeta)
		}

		order := m.compareHeads()
		if order <= 0 {
			old := m.baseHead
			if err := m.advanceBase(); err != nil {
				return entry{}, err
			}
			replaced := order == 0 // by the change that the next iteration takes
			if !replaced && m.survives(&old) {
				return old, nil
			}
			continue
		}

		change, err := m.popChange()
		if err != nil {
			return entry{}, err
		}
		if change.deleted {
			m.recordBulkDeletion(change.name)
			continue
		}
		if change.expiry > m.now {
			return change.entry, nil
		}
	}
}

// compareHeads compares the next name of the base with that of the runs. A side that is exhausted
// sorts last.
func (m *merge) compareHeads() int {
	switch {
	case m.baseHead.name == nil:
		return 1
	case len(m.runs) == 0:
		return -1
	}
	return bytes.Compare(m.baseHead.name, m.runs[0].name)
}

// survives reports whether a record of the base is live and not covered by a bulk deletion.
func (m *merge) survives(e *entry) bool {
	if e.expiry <= m.now {
		return false
	}
	return !m.allDeleted && !m.namespaceDeleted[e.name[0]]
}

// recordBulkDeletion remembers the deletion of name if it is a bulk deletion. An ordinary deletion
// needs nothing more, because next has already skipped the base's record.
func (m *merge) recordBulkDeletion(name []byte) {
	switch len(name) {
	case 0:
		m.allDeleted = true
	case namespaceLen:
		m.namespaceDeleted[name[0]] = true
	}
}

// popChange returns the run that has the next change, and skips older changes to the same name.
func (m *merge) popChange() (*runReader, error) {
	newest := heap.Pop(&m.runs).(*runReader)
	m.usedRun = newest
	for len(m.runs) > 0 && bytes.Equal(m.runs[0].name, newest.name) {
		older := heap.Pop(&m.runs).(*runReader)
		if err := m.advanceRun(older); err != nil {
			return nil, err
		}
	}
	return newest, nil
}

// advanceUsedRun advances the run that popChange returned. That cannot happen earlier, because it
// overwrites the record that next returned to its caller.
func (m *merge) advanceUsedRun() error {
	run := m.usedRun
	if run == nil {
		return nil
	}
	m.usedRun = nil
	return m.advanceRun(run)
}

// advanceRun reads a run's next change and puts the run on the heap, unless it is exhausted.
func (m *merge) advanceRun(run *runReader) error {
	err := run.next()
	if err == io.EOF {
		return nil
	}
	if err != nil {
		return err
	}
	heap.Push(&m.runs, run)
	return nil
}

// advanceBase reads the base's next record into baseHead, and counts it.
func (m *merge) advanceBase() (err error) {
	m.baseHead, err = m.base.next()
	if err != nil {
		return err
	}
	if m.baseHead.name != nil {
		m.baseTally.add(m.baseHead.crc)
	}
	return nil
}

// runHeap orders runs by the name of their current change. For equal names, the later run is first.
type runHeap []*runReader

func (h runHeap) Len() int { return len(h) }
func (h runHeap) Less(i, j int) bool {
	if c := bytes.Compare(h[i].name, h[j].name); c != 0 {
		return c < 0
	}
	return h[i].seq > h[j].seq
}
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(x any)   { *h = append(*h, x.(*runReader)) }
func (h *runHeap) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
}
