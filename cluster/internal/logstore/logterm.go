package logstore

import "sync/atomic"

// newestTerm tracks the newest term in the log, and the lowest index known to have that term. It
// holds nil while they are unknown.
//
// A follower needs this to judge the leader's commit index. A new leader learns what its
// predecessors committed only when an entry of its own term commits. Until then, its commit index
// may be below entries for which clients already have answers.
//
// Only one goroutine calls Note and forgetFrom. Any may call Covers.
type newestTerm struct{ atomic.Pointer[termStart] }

type termStart struct{ term, first uint64 }

// Note records that the entry at index has the given term.
func (t *newestTerm) Note(index, term uint64) {
	known := t.Load()
	if known != nil {
		if term < known.term {
			return // not the newest term
		}
		if term == known.term && index >= known.first {
			return // the term is known to start no later than this
		}
	}
	t.Store(&termStart{term: term, first: index})
}

// forgetFrom records that the entries from lo on were deleted.
func (t *newestTerm) forgetFrom(lo uint64) {
	if old := t.Load(); old != nil && old.first >= lo {
		t.Store(nil)
	}
}

// Covers reports whether commit, a commit index sent by the leader of term, reaches an entry of that
// term. If so, it includes everything that had been committed when it was sent.
func (t *newestTerm) Covers(term, commit uint64) bool {
	s := t.Load()
	return s != nil && s.term == term && commit >= s.first
}
