package logstore

import "testing"

func TestCommitIndexCoversOnlyFromTheTermsFirstEntryOn(t *testing.T) {
	var n newestTerm
	if n.Covers(0, 0) || n.Covers(1, 5) {
		t.Error("of an empty log something is known")
	}
	n.Note(7, 3)
	n.Note(8, 3)
	n.Note(6, 2) // an older one says nothing
	for _, tc := range []struct {
		term, commit uint64
		want         bool
	}{{3, 6, false}, {3, 7, true}, {3, 9, true}, {2, 9, false}, {4, 9, false}} {
		if got := n.Covers(tc.term, tc.commit); got != tc.want {
			t.Errorf("commit index %d of term %d: %v", tc.commit, tc.term, got)
		}
	}
	n.Note(5, 3) // the snapshot ends with an entry of the same term
	if !n.Covers(3, 5) {
		t.Error("the snapshot's last entry does not count")
	}
	n.forgetFrom(6)
	if !n.Covers(3, 6) {
		t.Error("what is left was forgotten")
	}
	n.forgetFrom(5)
	if n.Covers(3, 9) {
		t.Error("the entries are gone, and count")
	}
}
