package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/walfile"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

// createWal durably creates an empty WAL in the data directory dir. It builds it under another name
// and renames it, so a crash never leaves a partial one.
func createWal(dir string) error {
	path := filepath.Join(dir, WalName)
	next := path + ".new"
	err := os.RemoveAll(next)
	if err == nil {
		err = os.Mkdir(next, 0o700)
	}
	if err == nil {
		err = createBoltFile(filepath.Join(next, walMetaName))
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err == nil {
		err = datadir.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("create raft log %s: %w", path, err)
	}
	return nil
}

// openWal opens the WAL at path, and verifies meta.db and every listed segment. It writes nothing.
func openWal(path string, readOnly bool) (*walLog, error) {
	meta, err := openBoltLog(filepath.Join(path, walMetaName), readOnly)
	if err != nil {
		return nil, err
	}
	w := &walLog{dir: path, segmentSize: SegmentSize}
	w.spare.dir = path
	w.spare.onFail = w.fail
	w.meta = &walMeta{
		boltLog:    meta,
		dir:        path,
		onFail:     w.fail,
		deletes:    &w.deletes,
		spare:      &w.spare,
		sizeLimits: map[uint64]uint32{},
	}
	if err := w.loadSegments(); err != nil {
		w.Close()
		return nil, Corrupt(path, err)
	}
	return w, nil
}

// loadSegments verifies the list of segments and their files, and fills w.segments.
func (w *walLog) loadSegments() error {
	st, err := w.meta.Load(w.dir)
	if err != nil {
		return fmt.Errorf("%s: %w", walMetaName, err)
	}
	if len(st.Segments) == 0 {
		return w.checkNeverWritten()
	}
	for i, info := range st.Segments {
		wantSealed := i < len(st.Segments)-1
		switch {
		case info.Codec != walCodecID:
			return rowVersionError("segment "+segment.FileName(info), byte(info.Codec))
		case isSealed(info) != wantSealed:
			return fmt.Errorf("%s: segment %s has the wrong state: all segments but the last must be sealed", walMetaName, segment.FileName(info))
		case i > 0 && info.BaseIndex != st.Segments[i-1].MaxIndex+1:
			return fmt.Errorf("%s: entries between %d and %d are missing", walMetaName, st.Segments[i-1].MaxIndex, info.BaseIndex)
		}
		s, err := walfile.Open(w.dir, info, walRows)
		if err != nil {
			return err
		}
		w.segments = append(w.segments, s)
	}
	return nil
}

// checkNeverWritten verifies a WAL that lists no segments. A crash before the first one is listed
// can leave a file of zeros. A file with data means that meta.db is stale.
func (w *walLog) checkNeverWritten() error {
	paths, err := osutil.Glob(w.dir, "*.wal")
	if err != nil {
		return err
	}
	for _, path := range paths {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if walfile.DataEnd(b) > 0 {
			return fmt.Errorf("%s has entries, but %s lists no segments", path, walMetaName)
		}
	}
	return nil
}

// writable returns raft-wal's handle. The first call cleans up after the previous process and opens
// raft-wal, which also serves the reads from then on.
func (w *walLog) writable() (*wal.WAL, error) {
	if l := w.wal.Load(); l != nil {
		return l, nil
	}
	w.openMu.Lock()
	defer w.openMu.Unlock()
	if l := w.wal.Load(); l != nil {
		return l, nil
	}
	w.spare.size = int64(w.segmentSize)
	if err := removeIfExists(filepath.Join(w.dir, walSpareName)); err != nil {
		return nil, err
	}
	if err := w.meta.removeUnlisted(); err != nil {
		return nil, err
	}
	if err := w.sealTail(); err != nil {
		return nil, err
	}
	l, err := w.openRaftWal()
	if err != nil {
		return nil, err
	}
	w.wal.Store(l)
	w.closeSegments()
	return l, nil
}

// openRaftWal opens raft-wal, and checks that it finds the range of entries that was verified.
func (w *walLog) openRaftWal() (*wal.WAL, error) {
	files := walFiles{onFail: w.fail, deletes: &w.deletes, spare: &w.spare}
	l, err := wal.Open(w.dir,
		wal.WithCodec(walCodec{}),
		wal.WithMetaStore(w.meta),
		wal.WithSegmentFiler(walFiler{Filer: segment.NewFiler(w.dir, files), meta: w.meta}),
		wal.WithSegmentSize(w.segmentSize),
		wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		return nil, err
	}
	first, last := w.segmentBounds()
	foundFirst, firstErr := l.FirstIndex()
	foundLast, lastErr := l.LastIndex()
	err = errors.Join(firstErr, lastErr, w.failure())
	sameRange := foundFirst == first && foundLast == last
	if err != nil || !sameRange {
		mismatch := fmt.Errorf("%s has entries %d to %d, but raft-wal found %d to %d", w.dir, first, last, foundFirst, foundLast)
		return nil, errors.Join(err, mismatch, l.Close())
	}
	return l, nil
}

// sealTail erases any torn write. If the tail has entries, it then seals it and lists a new one. A
// crash after any step leaves a valid log.
//
// Starting with an empty tail has three benefits:
//
//   - meta.db records where the old tail ends, so a stale copy of that file is detected.
//   - raft-wal never sees a torn write.
//   - The previous process may have sealed the file and died before updating meta.db. raft-wal would
//     keep such a segment as its tail, but refuse to append to it.
func (w *walLog) sealTail() error {
	if len(w.segments) == 0 {
		return nil
	}
	tail := w.segments[len(w.segments)-1]
	f, err := os.OpenFile(tail.Path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	file := walFile{File: f}
	defer file.Close()
	if err := tail.ClearTorn(file); err != nil {
		return err
	}
	snapshot.Failpoint("wal.cleared")
	if tail.Len() == 0 {
		return nil
	}
	if err := tail.Seal(file); err != nil {
		return err
	}
	snapshot.Failpoint("wal.sealed")
	if err := w.listNewTail(tail); err != nil {
		return err
	}
	snapshot.Failpoint("wal.named")
	// Free the unused space. This must come last, because a tail that is too short counts as corrupt.
	return file.Truncate(tail.End)
}

// listNewTail records old as sealed and lists an empty tail after it, in one transaction.
func (w *walLog) listNewTail(old *walfile.Segment) error {
	st, err := w.meta.Load(w.dir)
	if err != nil {
		return err
	}
	sealed := &st.Segments[len(st.Segments)-1]
	sealed.SealTime = time.Now()
	sealed.IndexStart = old.IndexOffset
	sealed.MaxIndex = old.BaseIndex + old.Len() - 1
	st.Segments = append(st.Segments, types.SegmentInfo{
		ID:         st.NextSegmentID,
		BaseIndex:  sealed.MaxIndex + 1,
		MinIndex:   sealed.MaxIndex + 1,
		Codec:      walCodecID,
		CreateTime: time.Now(),
		SizeLimit:  uint32(w.segmentSize),
	})
	st.NextSegmentID++
	return w.meta.CommitState(st)
}
