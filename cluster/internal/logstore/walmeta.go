package logstore

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"limitd/cluster/internal/datadir"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

// walMeta is meta.db, which holds the list of segments and the stable store. It replaces raft-wal's
// own metadata store with a boltLog without entries, so that both have checksums and a tally.
type walMeta struct {
	*boltLog
	dir     string
	onFail  func(error) // receives the errors of CommitState
	deletes *walDeletes
	spare   *walSpare

	// sizeLimits has the SizeLimit of each listed segment that this process created, by ID. It needs
	// no lock, because raft-wal makes one change to its segments at a time.
	sizeLimits map[uint64]uint32
}

var _ types.MetaStore = (*walMeta)(nil)

const (
	segmentsKey = "Segments" // the stable store's key for the list of segments

	// A segment's SizeLimit is 1/headroomDivisor below the size of its file. That leaves room for the
	// batch that crosses the limit and for the index that seals the segment.
	headroomDivisor = 32
)

func isSealed(s types.SegmentInfo) bool { return !s.SealTime.IsZero() }

func hasSegment(st types.PersistentState, id uint64) bool {
	return slices.ContainsFunc(st.Segments, func(s types.SegmentInfo) bool { return s.ID == id })
}

// Load implements types.MetaStore. It returns the list of segments, which is empty in a new log.
func (m *walMeta) Load(string) (st types.PersistentState, err error) {
	values, err := m.Values()
	if err != nil {
		return st, err
	}
	if b, ok := values[segmentsKey]; ok {
		err = json.Unmarshal(b, &st)
	}
	return st, err
}

// CommitState implements types.MetaStore. It durably replaces the list of segments. If the tail is
// new, it creates and syncs that file first, so a listed segment that is missing or too short is
// never the result of a crash. An error stops all later writes.
func (m *walMeta) CommitState(st types.PersistentState) error {
	err := m.commit(st)
	if err != nil {
		m.onFail(err)
	}
	return err
}

func (m *walMeta) commit(st types.PersistentState) error {
	n := len(st.Segments)
	if n > 0 && !isSealed(st.Segments[n-1]) {
		if err := m.ensureTailFile(st.Segments[n-1]); err != nil {
			return err
		}
		snapshot.Failpoint("wal.made")
	}
	st.Segments = slices.Clone(st.Segments) // the slice belongs to the caller
	for i := range st.Segments {
		st.Segments[i] = m.correctInfo(st.Segments[i])
	}
	maps.DeleteFunc(m.sizeLimits, func(id uint64, _ uint32) bool { return !hasSegment(st, id) })
	b, err := json.Marshal(st)
	if err != nil {
		return err
	}
	return m.SetValues(Values{segmentsKey: b})
}

// ensureTailFile creates the tail's file and records its size limit, unless it is listed already.
func (m *walMeta) ensureTailFile(tail types.SegmentInfo) error {
	stored, err := m.Load(m.dir)
	if err != nil {
		return err
	}
	if hasSegment(stored, tail.ID) {
		return nil
	}
	path := filepath.Join(m.dir, segment.FileName(tail))
	size, err := m.makeSegment(path, uint32(m.spare.size))
	m.sizeLimits[tail.ID] = size - size/headroomDivisor
	return err
}

// makeSegment durably creates a file of zeros at path and returns its size. It uses the spare, which
// has fullSize, if that is ready. Otherwise it writes a small file, because appends are waiting.
func (m *walMeta) makeSegment(path string, fullSize uint32) (uint32, error) {
	if m.spare.take(path) {
		return fullSize, datadir.SyncDir(m.dir)
	}
	small := min(fullSize, smallSegmentSize)
	err := createZeroedSegment(path, int64(small))
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		// The disk is full. Wait for the removals in progress, which free space, and for the spare.
		// If the spare is still incomplete then, free its space too and try again.
		m.deletes.pending.Wait()
		m.spare.filler.Wait()
		if m.spare.take(path) {
			return fullSize, datadir.SyncDir(m.dir)
		}
		m.spare.discard()
		err = createZeroedSegment(path, int64(small))
	}
	if err != nil {
		return 0, err
	}
	return small, datadir.SyncDir(m.dir)
}

// correctInfo fixes two fields in raft-wal's description of a segment. raft-wal records its built-in
// codec for every new segment, and would then refuse to reopen it with ours. It also gives all
// segments the same size limit, but ours depends on the file that makeSegment created.
func (m *walMeta) correctInfo(s types.SegmentInfo) types.SegmentInfo {
	s.Codec = walCodecID
	if limit, ok := m.sizeLimits[s.ID]; ok {
		s.SizeLimit = limit
	}
	return s
}

// GetStable implements types.MetaStore.
func (m *walMeta) GetStable(key []byte) ([]byte, error) {
	values, err := m.Values()
	return values[string(key)], err
}

// SetStable implements types.MetaStore.
func (m *walMeta) SetStable(key, value []byte) error { return m.SetValues(Values{string(key): value}) }

// removeUnlisted removes the unlisted segment files that a crash has left. It must run before
// wal.Open, which collects the names of such files, may create a new segment, and only then removes
// them. If the new segment had one of those names, it would be removed.
func (m *walMeta) removeUnlisted() error {
	st, err := m.Load(m.dir)
	if err != nil {
		return err
	}
	paths, err := osutil.Glob(m.dir, "*.wal")
	if err != nil {
		return err
	}
	for _, path := range paths {
		listed := slices.ContainsFunc(st.Segments, func(s types.SegmentInfo) bool {
			return segment.FileName(s) == filepath.Base(path)
		})
		if listed {
			continue
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
