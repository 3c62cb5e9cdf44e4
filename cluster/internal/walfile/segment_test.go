package walfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

func testRow(index uint64) []byte { return fmt.Append(nil, "row ", index) }

var testRows = Rows{Version: 'r', MinLen: 5, MaxBatch: 2, Valid: func(i uint64, row []byte) bool { return bytes.Equal(row, testRow(i)) }}

// This test fails if raft-wal changes its format. We must read what it writes, and
// seal a segment with exactly the bytes that it would.
func TestFormatMatchesRaftWal(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, last := range []uint64{10, 11} { // the index frame without and with padding
		dir := t.TempDir()
		info := types.SegmentInfo{ID: 3, BaseIndex: 5, MinIndex: 5, Codec: 9, SizeLimit: 4096}
		w, err := segment.NewFiler(dir, fs.New()).Create(info)
		must(err)
		var batch []types.LogEntry
		for i := info.BaseIndex; i <= last; i++ {
			batch = append(batch, types.LogEntry{Index: i, Data: testRow(i)})
		}
		must(errors.Join(w.Append(batch[:2]), w.Append(batch[2:])))

		s, err := Open(dir, info, testRows)
		must(err)
		if s.Len() != uint64(len(batch)) {
			t.Fatalf("found %d entries, want %d", s.Len(), len(batch))
		}
		for _, e := range batch {
			if row, err := s.Read(e.Index); err != nil || !bytes.Equal(row, e.Data) {
				t.Errorf("entry %d: %q, %v", e.Index, row, err)
			}
		}
		unsealed, err := os.ReadFile(s.Path)
		must(err)
		f, err := os.Create(filepath.Join(dir, "ours"))
		must(err)
		_, err = f.Write(unsealed)
		must(errors.Join(err, s.Seal(f), f.Close(), s.Close()))
		index, err := w.ForceSeal()
		must(errors.Join(err, w.Close()))

		ours, err1 := os.ReadFile(f.Name())
		theirs, err2 := os.ReadFile(s.Path)
		must(errors.Join(err1, err2))
		if !bytes.Equal(ours, theirs) || s.IndexOffset != index {
			t.Errorf("our seal, index at %d:\n%x\nraft-wal's, at %d:\n%x", s.IndexOffset, ours[:DataEnd(ours)], index, theirs[:DataEnd(theirs)])
		}
	}
}

// failingSync is a file that can only be synced, and fails at that.
type failingSync struct{ types.WritableFile }

func (failingSync) Sync() error { return os.ErrInvalid }

// Without that sync, the metadata could point to an index that a power cut then loses.
func TestSealSyncsAnExistingIndex(t *testing.T) {
	s := Segment{IndexOffset: 64}
	if err := s.Seal(failingSync{}); err != os.ErrInvalid {
		t.Errorf("Seal returned %v, want the error of the sync", err)
	}
}
