package logstore

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/walfile"
	"limitd/internal/testutil/diskfault"
	"limitd/internal/testutil/testenv"
)

// A segment's blocks are written before the first append to it: none is a hole, or only set aside.
func TestASegmentIsMadeOfZerosThatWereWritten(t *testing.T) {
	testenv.Large(t)
	t.Parallel()
	dir := t.TempDir()
	s, w := smallWal(t, dir)
	w.segmentSize = 1 << 20
	next := uint64(1)
	fill := func(until func() bool) {
		t.Helper()
		for !until() {
			if next > 10_000 {
				t.Fatal("no new segment after", next, "entries")
			}
			mustStore(t, s, bigEntry(next, 1000))
			next++
		}
	}
	for n := range 4 { // the first one is made while the append waits, and the others before they are needed
		fill(func() bool { return len(segmentsOf(t, dir)) > n })
		path := segmentsOf(t, dir)[n]
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		hole, err := unix.Seek(int(f.Fd()), 0, unix.SEEK_HOLE)
		f.Close()
		if err != nil || hole != 1<<20 {
			t.Errorf("segment %d has a hole at %d of %d (%v)", n, hole, 1<<20, err)
		}
		w.spare.filler.Wait()
		if datadir.Exists(filepath.Join(dir, WalName, walSpareName)) {
			t.Fatalf("there is a spare file when segment %d was just begun", n)
		}
		end := next + 600
		fill(func() bool { return next >= end })
		w.spare.filler.Wait()
		if b, err := os.ReadFile(filepath.Join(dir, WalName, walSpareName)); err != nil || len(b) != 1<<20 || walfile.DataEnd(b) != 0 {
			t.Fatalf("a spare file of %d bytes, written up to %d, when more than half of segment %d is written (%v)", len(b), walfile.DataEnd(b), n, err)
		}
	}
	if st, err := w.meta.Load(""); err != nil || len(st.Segments) != 4 {
		t.Error(len(st.Segments), "segments are named:", err)
	} else {
		for _, s := range st.Segments {
			if s.SizeLimit != 1<<20-1<<15 {
				t.Errorf("segment %d: SizeLimit %d", s.ID, s.SizeLimit)
			}
		}
	}
	w.Close()
	for _, path := range segmentsOf(t, dir) {
		if st, err := os.Stat(path); err != nil || st.Size() != 1<<20 {
			t.Errorf("%s has not the length that it was made with: %d (%v)", path, st.Size(), err)
		}
	}
	if datadir.Exists(filepath.Join(dir, WalName, walSpareName)) {
		t.Error("the spare file is there after a clean stop")
	}
	s, w = smallWal(t, dir)
	if got := bounds(t, s); got != [2]uint64{1, next - 1} {
		t.Errorf("the log is %v, want 1 to %d", got, next-1)
	}
	w.Close()
}

// bigEntry is one entry with so many bytes.
func bigEntry(index uint64, size int) []*raft.Log {
	l := entries(index, index)
	l[0].Data = bytes.Repeat([]byte{1}, size)
	return l
}

// A segment without a spare file is a small one, and known as that by the next start.
func TestSegmentsWithoutASpareAreSmall(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	obstacle := filepath.Join(dir, WalName, walSpareName, "file")
	s, w := smallWal(t, dir)
	w.segmentSize = 4 * smallSegmentSize
	mustStore(t, s, entries(1, 1)) // the log removes a spare file when it is opened
	for _, err := range []error{os.Mkdir(filepath.Dir(obstacle), 0o700), os.WriteFile(obstacle, nil, 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	next := uint64(2)
	for ; len(segmentsOf(t, dir)) < 3; next++ {
		mustStore(t, s, bigEntry(next, 50_000))
		w.spare.filler.Wait()
	}
	next = awaitSegment(t, s, next)
	for _, path := range segmentsOf(t, dir) {
		if st, err := os.Stat(path); err != nil || st.Size()/100_000 != smallSegmentSize/100_000 { // it ends with the batch that reaches the limit
			t.Errorf("%s has %d bytes, want %d (%v)", path, st.Size(), smallSegmentSize, err)
		}
	}

	// As it is: a crash, with a spare file of the next segment that is not whole.
	if err := os.RemoveAll(filepath.Dir(obstacle)); err != nil {
		t.Fatal(err)
	}
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	w.Close()
	if err := os.WriteFile(filepath.Join(copied, WalName, walSpareName), []byte("not whole"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, w = openWalCopy(t, copied)
	if got := bounds(t, s); got != [2]uint64{1, next - 1} {
		t.Fatalf("the log is %v, want 1 to %d", got, next-1)
	}
	for range 4 * smallSegmentSize / 50_000 {
		mustStore(t, s, bigEntry(next, 50_000))
		w.spare.filler.Wait()
		next++
	}
	sizes := map[int64]int{}
	for _, path := range segmentsOf(t, copied) {
		st, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		sizes[st.Size()/100_000]++
	}
	if sizes[4*smallSegmentSize/100_000] != 1 {
		t.Errorf("segments by size: %v, want one that was a spare file", sizes)
	}
	w.Close()
}

// awaitSegment waits until the newest segment is ready, which is made after the append that
// fills the one before: the next append does. It returns the index after its own.
func awaitSegment(t *testing.T, s *Store, next uint64) uint64 {
	t.Helper()
	mustStore(t, s, entries(next, next))
	return next + 1
}

func openWalCopy(t *testing.T, dir string) (*Store, *walLog) {
	t.Helper()
	s, w := smallWal(t, dir)
	w.segmentSize = 4 * smallSegmentSize
	return s, w
}

// On a full disk the next segment is made in the room of half a spare file.
func TestHalfASpareIsGivenUpForASegment(t *testing.T) {
	t.Parallel()
	dir := diskfault.Small(t, 6<<20)
	s, w := smallWal(t, dir)
	w.segmentSize = 2 * smallSegmentSize
	mustStore(t, s, bigEntry(1, 200_000)) // begins the spare file, which has room for all of it
	w.spare.filler.Wait()
	if st, err := os.Stat(filepath.Join(dir, WalName, walSpareName)); err != nil || st.Size() != 2*smallSegmentSize {
		t.Fatal("no spare file:", err)
	}
	diskfault.FillSmall(t, dir, smallSegmentSize/2) // for the file that names the segments
	next := uint64(2)
	for ; len(segmentsOf(t, dir)) < 2; next++ {
		if next > 20 {
			t.Fatal("no second segment")
		}
		mustStore(t, s, bigEntry(next, 50_000))
		w.spare.mu.Lock()
		w.spare.goal = 0 // the spare file stays as it is
		w.spare.mu.Unlock()
	}
	next = awaitSegment(t, s, next)
	if err := w.failure(); err != nil {
		t.Error(err)
	}
	if datadir.Exists(filepath.Join(dir, WalName, walSpareName)) {
		t.Error("half a spare file is there")
	}
	if got := bounds(t, s); got != [2]uint64{1, next - 1} {
		t.Errorf("the log is %v, want 1 to %d", got, next-1)
	}
	w.Close()
}

// A segment that was made and not named before a crash has the name of the next one that
// is made. That one stays.
func TestASegmentOfACrashedStartDoesNotTakeTheNextOneAlong(t *testing.T) {
	t.Parallel()
	for _, entriesBefore := range []uint64{0, 3} {
		dir := t.TempDir()
		s, w := smallWal(t, dir)
		next := uint64(1)
		for ; next <= entriesBefore; next++ {
			mustStore(t, s, entries(next, next))
		}
		w.Close()
		path := filepath.Join(dir, WalName, segment.FileName(types.SegmentInfo{BaseIndex: next, ID: uint64(len(segmentsOf(t, dir)))}))
		if err := os.WriteFile(path, make([]byte, 4096), 0o600); err != nil {
			t.Fatal(err)
		}
		s, w = smallWal(t, dir)
		mustStore(t, s, entries(next, next))
		w.Close() // and what is removed is gone
		if !datadir.Exists(path) {
			t.Errorf("after %d entries: %s was made and is gone", entriesBefore, path)
		}
		s, w = smallWal(t, dir)
		wants(t, s, 1, next)
		w.Close()
	}
}
