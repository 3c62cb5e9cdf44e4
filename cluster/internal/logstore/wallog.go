package logstore

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"limitd/cluster/internal/walfile"
)

const (
	WalName     = "raft.wal" // the WAL's directory, in the data directory
	walMetaName = "meta.db"  // in WalName
	SegmentSize = 16 << 20   // bytes in a full-size segment file

	walReadAttempts = 100 // see walLog.GetLog
)

// walLog is the Backend on the directory raft.wal, which has the segments and meta.db.
//
// Opening raft-wal changes files, but a node that refuses to start must leave them as they are. So
// walLog reads through package walfile until the first write, and only then opens raft-wal
// (walopen.go). No read may run concurrently with that first write.
type walLog struct {
	dir         string
	meta        *walMeta
	segmentSize int

	segments []*walfile.Segment // serve reads until the first write

	openMu   sync.Mutex              // held while the first write opens raft-wal
	wal      atomic.Pointer[wal.WAL] // nil until then
	firstErr atomic.Pointer[error]   // see fail
	deletes  walDeletes
	spare    walSpare

	closeMu sync.RWMutex // guards closed; reads hold it so that Close waits for them
	closed  bool
}

var _ Backend = (*walLog)(nil)

// fail makes all later writes return err, unless an earlier failure is recorded. This surfaces the
// errors of background work, which raft-wal would only log.
func (w *walLog) fail(err error) { w.firstErr.CompareAndSwap(nil, &err) }

// failure returns the first error passed to fail, or nil.
func (w *walLog) failure() error {
	if p := w.firstErr.Load(); p != nil {
		return *p
	}
	return nil
}

// withReader runs f unless the log is closed, and keeps it open meanwhile. Before the first write,
// f receives nil and must use w.segments.
func (w *walLog) withReader(f func(*wal.WAL) error) error {
	w.closeMu.RLock()
	defer w.closeMu.RUnlock()
	if w.closed {
		return os.ErrClosed
	}
	return f(w.wal.Load())
}

// segmentBounds returns the first and the last index in w.segments, or 0 and 0 without entries.
func (w *walLog) segmentBounds() (first, last uint64) {
	n := len(w.segments)
	if n == 0 {
		return 0, 0
	}
	tail := w.segments[n-1]
	if n == 1 && tail.Len() == 0 {
		return 0, 0
	}
	return w.segments[0].MinIndex, tail.BaseIndex + tail.Len() - 1
}

// FirstIndex implements Backend.
func (w *walLog) FirstIndex() (first uint64, err error) {
	err = w.withReader(func(l *wal.WAL) (err error) {
		if l == nil {
			first, _ = w.segmentBounds()
			return nil
		}
		first, err = l.FirstIndex()
		return err
	})
	return first, err
}

// LastIndex implements Backend.
func (w *walLog) LastIndex() (last uint64, err error) {
	err = w.withReader(func(l *wal.WAL) (err error) {
		if l == nil {
			_, last = w.segmentBounds()
			return nil
		}
		last, err = l.LastIndex()
		return err
	})
	return last, err
}

// GetLog implements Backend.
func (w *walLog) GetLog(index uint64, l *raft.Log) error {
	return w.withReader(func(log *wal.WAL) (err error) {
		if log == nil {
			return w.readSegment(index, l)
		}
		// Check the range here, because raft-wal still returns entries deleted from the tail.
		first, firstErr := log.FirstIndex()
		last, lastErr := log.LastIndex()
		if err := errors.Join(firstErr, lastErr); err != nil {
			return err
		}
		if index < first || index > last {
			return raft.ErrLogNotFound
		}
		// raft-wal loads its list of segments before it takes a reference to it. A deletion in
		// between can close a segment's file. Another attempt sees the new list.
		for range walReadAttempts {
			*l = raft.Log{Index: index} // walCodec needs the index
			err = log.GetLog(index, l)
			if !errors.Is(err, os.ErrClosed) {
				break
			}
		}
		return err
	})
}

// readSegment is GetLog before the first write.
func (w *walLog) readSegment(index uint64, l *raft.Log) error {
	first, last := w.segmentBounds()
	if first == 0 {
		return raft.ErrLogNotFound // the log is empty
	}
	if index < first || index > last {
		return raft.ErrLogNotFound
	}
	for _, s := range w.segments {
		if isSealed(s.SegmentInfo) && index > s.MaxIndex { // the tail has no MaxIndex
			continue
		}
		row, err := s.Read(index)
		if err != nil {
			return err
		}
		return decodeRow(index, row, l)
	}
	return raft.ErrLogNotFound
}

// withWriter opens raft-wal if necessary and runs the write f, unless a failure is recorded. If f
// fails, the error includes any failure recorded meanwhile, which is the likely cause.
func (w *walLog) withWriter(f func(*wal.WAL) error) error {
	l, err := w.writable()
	if err != nil {
		return err
	}
	if err := w.failure(); err != nil {
		return err
	}
	if err := f(l); err != nil {
		return errors.Join(w.failure(), err)
	}
	return nil
}

// StoreLogs appends the entries as one synced batch.
func (w *walLog) StoreLogs(logs []*raft.Log) error {
	return w.withWriter(func(l *wal.WAL) error { return l.StoreLogs(logs) })
}

// DeleteRange atomically deletes the entries from lo to hi, which are at one end of the log.
func (w *walLog) DeleteRange(lo, hi uint64) error {
	return w.withWriter(func(l *wal.WAL) error { return l.DeleteRange(lo, hi) })
}

// Values returns the stable store without the list of segments.
func (w *walLog) Values() (Values, error) {
	values, err := w.meta.Values()
	delete(values, segmentsKey)
	return values, err
}

// SetValues implements Backend.
func (w *walLog) SetValues(values Values) error {
	return w.withWriter(func(*wal.WAL) error { return w.meta.SetValues(values) })
}

// Close closes all files, removes the spare, and waits until deleted segments have been removed.
func (w *walLog) Close() error {
	w.closeMu.Lock()
	closed := w.closed
	w.closed = true
	w.closeMu.Unlock()
	if closed {
		return nil
	}
	defer w.deletes.pending.Wait()
	defer w.spare.discard()
	if l := w.wal.Load(); l != nil {
		return l.Close() // also closes w.meta
	}
	w.closeSegments()
	return w.meta.Close()
}

func (w *walLog) closeSegments() {
	for _, s := range w.segments {
		s.Close()
	}
	w.segments = nil
}
