package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"limitd/cluster/internal/datadir"
	"limitd/internal/base/boltfile"
	"limitd/internal/testutil/testenv"
)

// versionsOf is a log file as it was after each of some transactions that grow it, cut
// it at both ends and vote.
func versionsOf(t *testing.T) (path string, files [][]byte) {
	t.Helper()
	s := openTestLog(t, t.TempDir(), func(err error) { t.Error(err) })
	keep := func() {
		b, err := os.ReadFile(s.Path)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, b[:min(len(b), 64*4096)]) // the rest is empty
	}
	for i := uint64(1); i <= 160; i += 4 {
		mustStore(t, s, entries(i, i+3))
		switch i {
		case 81: // a new leader has others
			if err := s.DeleteRange(71, 84); err != nil {
				t.Fatal(err)
			}
			again := entries(71, 84)
			for _, l := range again {
				l.Term = 9
			}
			mustStore(t, s, again)
		case 101:
			if err := s.DeleteRange(1, 60); err != nil {
				t.Fatal(err)
			}
			s.SetUint64([]byte("CurrentTerm"), i)
		}
		if i > 60 {
			keep()
		}
	}
	if err := s.Backend.Close(); err != nil {
		t.Fatal(err)
	}
	keep()
	return s.Path, files
}

// A page whose newest write was lost is one of an earlier transaction, whole, with all
// its checksums right. None may be served, whichever it is.
func TestPageOfAnEarlierTransactionIsNamed(t *testing.T) {
	t.Parallel()
	path, files := versionsOf(t)
	newest := files[len(files)-1]
	if err := os.WriteFile(path, newest, 0o600); err != nil {
		t.Fatal(err)
	}
	want := contents(t, path)
	named, harmless := 0, 0
	for _, old := range files[:len(files)-1] {
		for at := 2 * 4096; at < min(len(old), len(newest)); at += 4096 {
			if bytes.Equal(old[at:at+4096], newest[at:at+4096]) {
				continue
			}
			aged := bytes.Clone(newest)
			copy(aged[at:at+4096], old[at:])
			if err := os.WriteFile(path, aged, 0o600); err != nil {
				t.Fatal(err)
			}
			b, err := openBoltLog(path, true)
			if err != nil {
				named++
				continue
			}
			b.Close()
			harmless++ // a free page
			if got := contents(t, path); got != want {
				t.Fatalf("page %d: the log is taken for\n%s, it was\n%s", at/4096, got, want)
			}
		}
	}
	if named < 20 {
		t.Errorf("%d pages were named, %d did not matter: this test does not test", named, harmless)
	}
}

// contents are the log and the stable store, as text.
func contents(t *testing.T, path string) string {
	t.Helper()
	var out bytes.Buffer
	db, err := bbolt.Open(path, 0o600, boltOptions(true))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(k, v []byte) error {
				fmt.Fprintf(&out, "%s %x %x\n", name, k, v)
				return nil
			})
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

var must = testenv.Must

// editBolt runs one transaction on a closed file.
func editBolt(t *testing.T, path string, f func(*bbolt.Tx) error) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, boltOptions(false))
	must(t, err)
	must(t, errors.Join(db.Update(f), db.Close()))
}

// Each change leaves valid checksums and is followed by an empty transaction, so that
// the transaction ID alone does not reveal it.
func TestContentsMustMatchTheTally(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name        string
		bucket, key []byte // no key: delete the bucket
		stale       bool   // put the earlier value back instead of deleting it
		want        string
	}{
		{"no first entry", bucketLogs, indexKey(1), false, "entry 1 is missing"},
		{"hole", bucketLogs, indexKey(4), false, "entry 4 is missing"},
		{"no last entry", bucketLogs, indexKey(9), false, "entry 9 is missing"},
		{"stale entry", bucketLogs, indexKey(9), true, "checksums sum to"},
		{"no log tally", bucketLogs, indexKey(tallyIndex), false, "tally"},
		{"stale log tally", bucketLogs, indexKey(tallyIndex), true, "at transaction"},
		{"no values", bucketStable, tallyKey, false, "stable store"},
		{"stale values", bucketStable, tallyKey, true, "at transaction"},
		{"no log", bucketLogs, nil, false, "bucket"},
		{"no stable store", bucketStable, nil, false, "bucket"},
	} {
		dir := t.TempDir()
		s := openTestLog(t, dir, nil)
		must(t, errors.Join(s.StoreLogs(entries(1, 9)), s.Close()))
		var earlier []byte
		editBolt(t, s.Path, func(tx *bbolt.Tx) error { earlier = bytes.Clone(tx.Bucket(tc.bucket).Get(tc.key)); return nil })
		s = openTestLog(t, dir, nil)
		must(t, errors.Join(s.DeleteRange(9, 9), s.StoreLog(&raft.Log{Index: 9, Term: 7})))
		if bytes.Equal(tc.bucket, bucketLogs) {
			must(t, s.SetUint64([]byte(currentTermKey), 8))
		}
		s.Close()
		editBolt(t, s.Path, func(tx *bbolt.Tx) error {
			switch {
			case tc.key == nil:
				return tx.DeleteBucket(tc.bucket)
			case tc.stale:
				return tx.Bucket(tc.bucket).Put(tc.key, earlier)
			}
			return tx.Bucket(tc.bucket).Delete(tc.key)
		})
		editBolt(t, s.Path, func(*bbolt.Tx) error { return nil })
		if _, err := openBoltLog(s.Path, true); !errors.As(err, &datadir.UntrustedError{}) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}

// This also fails if raft-boltdb stops committing exactly one transaction per call.
func TestTallyFollowsEveryWrite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), BoltName)
	must(t, createBoltFile(path))
	var b *boltLog
	for i, step := range []struct {
		write       func() error
		first, last uint64
		rows        int
	}{
		{func() error { return b.StoreLogs(entries(1, 300)) }, 1, 300, 300},
		{func() error { return b.DeleteRange(0, 100) }, 101, 300, 200},
		{func() error { return b.SetValues(Values{"k": nil}) }, 101, 300, 200},
		{func() error { return b.DeleteRange(201, 999) }, 101, 200, 100},
		{func() error { return b.DeleteRange(400, 500) }, 101, 200, 100},
		{func() error { return b.DeleteRange(101, 200) }, 0, 0, 0},
		{func() error { return b.StoreLogs(entries(50, 51)) }, 50, 51, 2},
	} {
		var err error
		b, err = openBoltLog(path, false)
		must(t, err)
		must(t, errors.Join(step.write(), b.Close()))
		if info, err := boltfile.Check(path); err != nil || info.TxID != b.writer.txID {
			t.Fatalf("step %d: %+v, %v; counted transaction %d", i, info, err, b.writer.txID)
		}
		again, err := openBoltReader(path)
		must(t, err)
		first, last, err := logBounds(again)
		must(t, errors.Join(err, again.Close()))
		if rows := countRows(t, path); first != step.first || last != step.last || rows != step.rows {
			t.Errorf("step %d: entries %d to %d in %d rows", i, first, last, rows)
		}
	}
}

// countRows counts the rows of the log other than its tally.
func countRows(t *testing.T, path string) (n int) {
	editBolt(t, path, func(tx *bbolt.Tx) error { n = tx.Bucket(bucketLogs).Stats().KeyN - 1; return nil })
	return n
}
