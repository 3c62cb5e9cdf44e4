package clustertime

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

func TestTimeComesWithEntriesThatAreNew(t *testing.T) {
	const term, h = 3, int64(time.Second)
	command := func(index, term uint64, at int64) *raft.Log {
		return &raft.Log{Index: index, Term: term, Data: fsm.AppendEntry(nil, fsm.Turn{At: at}, nil)}
	}
	for _, tc := range []struct {
		what    string
		entries []*raft.Log
		commit  Commit
		want    int64 // 0: no clock
	}{
		{"not committed when it was sent", []*raft.Log{command(8, term, 70)}, Commit{7, 100 * h}, 70},
		{"the newest of two", []*raft.Log{command(8, term, 70), command(9, term, 71)}, Commit{7, 100 * h}, 71},
		{"a barrier behind it", []*raft.Log{command(8, term, 70), {Index: 9, Term: term, Type: raft.LogBarrier}}, Commit{7, 100 * h}, 70},
		{"committed before", []*raft.Log{command(7, term, 70)}, Commit{7, 100 * h}, 0},
		{"only a barrier is new", []*raft.Log{command(7, term, 70), {Index: 8, Term: term, Type: raft.LogBarrier}}, Commit{7, 100 * h}, 0},
		{"of another leader", []*raft.Log{command(8, term-1, 70)}, Commit{7, 100 * h}, 0},
		{"nobody knows for how long it was committed", []*raft.Log{command(8, term, 70)}, Commit{7, 99 * h}, 0},
	} {
		f := NewFollower(time.Second)
		f.Observe(&raft.AppendEntriesRequest{Term: term, Entries: tc.entries}, tc.commit, 100*h)
		if got, _ := f.Now(100*h, 0, term); got != tc.want {
			t.Errorf("%s: the clock says %d, want %d", tc.what, got, tc.want)
		}
	}
}
