package logstore

// continuity is how a log relates to a snapshot.
type continuity uint8

const (
	continues continuity = iota // the log can be kept
	diverges                    // the log must be deleted: it ends before the snapshot, or is from another history
	gap                         // entries between the snapshot and the log are lost, so the node must stop
)

// compareToSnapshot classifies a log with the entries first to last. logTerm is the term of its
// entry at snapIndex, or 0 if it has none. Without a snapshot, snapIndex and snapTerm are 0.
func compareToSnapshot(first, last, logTerm, snapIndex, snapTerm uint64) continuity {
	switch {
	case last == 0: // the log is empty
		return continues
	case first == snapIndex+1: // the log starts right after the snapshot
		return continues
	case first > snapIndex+1:
		return gap
	case snapIndex > 0 && logTerm == snapTerm: // the log contains the snapshot's last entry
		return continues
	}
	return diverges
}

// Continues reports whether the log continues the snapshot at index and term, which are 0 without a
// snapshot. If it does not, the caller calls SetBase and deletes the whole log. Entries missing
// between the two are an error.
func (s *Store) Continues(snapshotPath string, index, term uint64) (bool, error) {
	ends, err := s.cachedEnds()
	if err != nil {
		return false, err
	}
	logTerm, err := s.termAt(index)
	if err != nil {
		return false, err
	}
	// An empty log has no first index that could reveal a gap, so the base stands in for it.
	base := s.watermark.get().base
	if ends.last == 0 && index < base {
		return false, gapError(s.Path, snapshotPath, base, index)
	}
	c := compareToSnapshot(ends.first, ends.last, logTerm, index, term)
	if c == gap {
		return false, gapError(s.Path, snapshotPath, ends.first-1, index)
	}
	return c == continues, nil
}

// SetBase records in memory that the snapshot at index replaces the log. The caller must then delete
// all entries with DeleteRange, which makes the base durable before it deletes any.
func (s *Store) SetBase(index uint64) {
	s.watermark.update(func(m *Watermark) { m.base = index })
}
