package logstore

import "testing"

func TestLogMustContinueTheSnapshot(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name        string
		first, last uint64
		termAt      uint64
		index, term uint64
		want        continuity
	}{
		{"nothing at all", 0, 0, 0, 0, 0, continues},
		{"a log from the first entry on", 1, 50, 0, 0, 0, continues},
		{"no snapshot, and a log that starts later", 7, 50, 0, 0, 0, gap},
		{"a snapshot and no log", 0, 0, 0, 100, 3, continues},
		{"the log goes on where the snapshot ends", 101, 150, 0, 100, 3, continues},
		{"the log holds the snapshot's last entry", 40, 150, 3, 100, 3, continues},
		{"the log ends with the snapshot's last entry", 40, 100, 3, 100, 3, continues},
		{"entries between the two are gone", 102, 150, 0, 100, 3, gap},
		{"the log ends before the snapshot", 40, 99, 0, 100, 3, diverges},
		{"the log has another entry there", 40, 150, 2, 100, 3, diverges},
		{"the log starts with another entry there", 100, 150, 2, 100, 3, diverges},
	} {
		if got := compareToSnapshot(tc.first, tc.last, tc.termAt, tc.index, tc.term); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}
