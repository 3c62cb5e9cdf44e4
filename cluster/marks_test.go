package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
)

// staleFile starts a stopped node once more, lets it write, stops it, and puts back
// the file as it was before.
func staleFile(t *testing.T, c *testCluster, n *testNode, name string) {
	t.Helper()
	path := filepath.Join(n.cfg.DataDir, name)
	old := treeOf(t, path)
	c.start(n)
	put(t, c.leader(), "after the copy")
	n.Close()
	putTree(t, path, old)
}

func TestOldCopyOfTheLogIsRefused(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, n := oneStopped(t, false)
		staleFile(t, c, n, logstore.Path("", n.cfg.LogStore))
		for range 2 { // and the refusal leaves nothing that would let it in
			refuses(t, n, n.replica.Logs.Path, "old copy", "incarnation 1 ", "incarnation 2", mendsAlone)
		}
		if _, err := Inspect(n.cfg.DataDir); err == nil || !strings.Contains(err.Error(), "old copy") {
			t.Errorf("a recovery would take it: %v", err)
		}
	})
}

// A copy that was made while the node ran, of the same start.
func TestOldCopyOfTheSameStartIsRefused(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, n := oneStopped(t, false)
		c.start(n)
		put(t, c.leader(), "before the copy")
		old := treeOf(t, n.replica.Logs.Path)
		put(t, n, "after the copy")
		n.Close()
		putTree(t, n.replica.Logs.Path, old)
		refuses(t, n, n.replica.Logs.Path, "old copy", "ends at entry", mendsAlone)
	})
}

func TestOldCopyOfTheSnapshotFile(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, n := oneStopped(t, false)
		staleFile(t, c, n, "snapshot.db")
		c.start(n) // the log continues it
		if l := c.leader(); !has(l, "key3") || !has(l, "after the copy") {
			t.Error("the state is not what the log made it")
		}

		c, n = oneStopped(t, false)
		staleFile(t, c, n, "snapshot.db")
		changeLog(t, n, func(b logstore.Backend) error {
			m, _ := n.replica.Snapshots().Meta()
			return b.DeleteRange(1, m.Index+2)
		})
		refuses(t, n, "snapshot.db", "old copy", "in between is lost", mendsAlone)
	})
}

// A log that was emptied because a snapshot replaced it says nothing of the state:
// without that snapshot, the node would start from nothing.
func TestEmptiedLogNeedsItsSnapshot(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, n := oneStopped(t, false)
		path := n.replica.Snapshots().Path()
		before, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		c.start(n)
		put(t, c.leader(), "later still")
		if err := n.compactor.takeSnapshot(n.replica.Raft()); err != nil {
			t.Fatal(err)
		}
		m, _ := n.replica.Snapshots().Meta()
		n.replica.Logs.SetBase(m.Index)
		if err := n.replica.Logs.DeleteRange(1, 1<<40); err != nil {
			t.Fatal(err)
		}
		n.Close()
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		remove(t, path)
		refuses(t, n, path, "missing", "is lost", mendsAlone)
		if err := os.WriteFile(path, before, 0o600); err != nil {
			t.Fatal(err)
		}
		refuses(t, n, path, "old copy", "is lost", mendsAlone)
		if err := os.WriteFile(path, whole, 0o600); err != nil {
			t.Fatal(err)
		}
		c.start(n)
		if l := c.leader(); !has(l, "later still") {
			t.Error("the state of the snapshot is gone")
		}
	})
}

// One value of the stable store goes back in time, the rest of the file does not.
func TestOldTermOrVoteIsRefused(t *testing.T) {
	t.Parallel()
	for key, tc := range map[string]struct {
		value []byte
		want  string
	}{
		"CurrentTerm":  {binary.BigEndian.AppendUint64(nil, 1), "its term is 1"},
		"LastVoteTerm": {binary.BigEndian.AppendUint64(nil, 1), "latest vote is from term 1"},
		"LastVoteCand": {[]byte("somebody else"), `went to "somebody else"`},
	} {
		runVirtual(t, key, func(t *testing.T) {
			_, n := oneStopped(t, false)
			changeLog(t, n, func(b logstore.Backend) error {
				return b.SetValues(logstore.Values{key: tc.value})
			})
			refuses(t, n, n.replica.Logs.Path, "old copy", tc.want, mendsAlone)
		})
	}
}

func changeLog(t *testing.T, n *testNode, change func(logstore.Backend) error) {
	t.Helper()
	b := openTestLog(t, n.cfg.DataDir).Backend
	if err := errors.Join(change(b), b.Close()); err != nil {
		t.Fatal(err)
	}
}

// The raft id stands in all three files; a whole log can give it back, and files of
// two nodes are told.
func TestFilesOfTwoNodes(t *testing.T) {
	t.Parallel()
	for _, name := range []string{datadir.IdentityFile, logstore.Path("", testStore()), "snapshot.db"} {
		runVirtual(t, name, func(t *testing.T) {
			_, a := oneStopped(t, false)
			_, b := oneStopped(t, false)
			path := filepath.Join(a.cfg.DataDir, name)
			putTree(t, path, treeOf(t, filepath.Join(b.cfg.DataDir, name)))
			refuses(t, a, a.cfg.DataDir, datadir.IdentityFile, a.replica.RaftID, b.replica.RaftID, mendsAlone)
		})
	}
}

func TestLostIdentityIsWrittenAnew(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(t *testing.T, path string){
		"missing":     func(t *testing.T, path string) { remove(t, path) },
		"empty":       func(t *testing.T, path string) { rewrite(t, path, func([]byte) []byte { return nil }) },
		"cut":         func(t *testing.T, path string) { rewrite(t, path, func(b []byte) []byte { return b[:len(b)-3] }) },
		"bit flipped": func(t *testing.T, path string) { rewrite(t, path, func(b []byte) []byte { b[20] ^= 1; return b }) },
	} {
		runVirtual(t, name, func(t *testing.T) {
			c, n := oneStopped(t, false)
			want, path := n.replica.RaftID, filepath.Join(n.cfg.DataDir, datadir.IdentityFile)
			lose(t, path)
			c.start(n)
			if b, _ := os.ReadFile(path); n.replica.RaftID != want || string(b) != string(datadir.FormatIdentity(want)) {
				t.Errorf("it is %s now, the file has %q; it was %s", n.replica.RaftID, b, want)
			}
		})
	}
}

// After a restart the newest term is read from the log.
func TestNewestTermIsKnownAfterARestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		for _, cut := range []bool{false, true} {
			_, tn := oneStopped(t, cut)
			n, err := Open(tn.cfg, nil)
			if err != nil {
				t.Fatal(err)
			}
			n.Close()
			term := tn.replica.Logs.CurrentTerm()
			last, _ := tn.replica.Logs.LastIndex()
			for i := range last + 1 {
				got, was := n.replica.Logs.Term.Covers(term, i), tn.replica.Logs.Term.Covers(term, i)
				if got && !was || !cut && got != was || i == last && !got {
					t.Errorf("cut %v: entry %d is in term %d: %t, before the restart: %t", cut, i, term, got, was)
				}
			}
		}
	})
}

// openTestLog opens the log of node n1 and accepts entries of any version.
func openTestLog(t *testing.T, dir string) *logstore.Store {
	t.Helper()
	s, err := logstore.Open(logstore.Options{Dir: dir, NodeID: "n1", Logger: testLogger(t, "n1"), Disk: logstore.NewDisk(&movedClock{}, func(err error) { t.Error(err) })})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	s.Readable = nil
	return s
}

func mustStore(t *testing.T, s *logstore.Store, logs []*raft.Log) {
	t.Helper()
	if err := s.StoreLogs(logs); err != nil {
		t.Fatal(err)
	}
}

func entries(from, to uint64) (logs []*raft.Log) {
	for i := from; i <= to; i++ {
		logs = append(logs, &raft.Log{Index: i, Term: 1 + i/100, Type: raft.LogCommand, Data: fmt.Append(nil, "data of ", i)})
	}
	return logs
}
