package logstore

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"limitd/internal/base/osutil"
)

// walFiles is the file system through which raft-wal accesses segments.
type walFiles struct {
	onFail  func(error) // receives errors of background work, which raft-wal would only log
	deletes *walDeletes
	spare   *walSpare
}

// walDeletes tracks the segment files that are being removed in the background. Each removal takes a
// few milliseconds, and raft-wal would make the next append wait for a dozen of them.
type walDeletes struct {
	pending sync.WaitGroup
	mu      sync.Mutex // lets one removal run at a time
}

var _ types.VFS = walFiles{}

// ListDir implements types.VFS.
func (walFiles) ListDir(dir string) (names []string, err error) {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		names = append(names, f.Name())
	}
	return names, err
}

// Create implements types.VFS. It only opens the file, which walMeta.CommitState created before it
// listed the segment.
func (v walFiles) Create(dir, name string, _ uint64) (types.WritableFile, error) {
	f, err := v.OpenWriter(dir, name)
	if err != nil {
		v.onFail(err)
	}
	return f, err
}

// Delete implements types.VFS. It removes the file in the background. That need not be durable: the
// segment is already unlisted, so a file that survives a crash is removed at the next start.
func (v walFiles) Delete(dir, name string) error {
	v.deletes.pending.Go(func() {
		v.deletes.mu.Lock()
		defer v.deletes.mu.Unlock()
		if err := removeIfExists(filepath.Join(dir, name)); err != nil {
			v.onFail(err)
		}
	})
	return nil
}

// OpenReader implements types.VFS.
func (walFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return os.Open(filepath.Join(dir, name))
}

// OpenWriter implements types.VFS.
func (v walFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return walFile{f, v.spare}, nil
}

// walFiler gives the writer of a new segment the codec ID and the size limit that are in meta.db,
// instead of those that raft-wal assumes; see walMeta.correctInfo.
type walFiler struct {
	*segment.Filer
	meta *walMeta
}

var _ types.SegmentFiler = walFiler{}

// Create implements types.SegmentFiler.
func (f walFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.Filer.Create(f.meta.correctInfo(info))
}

// walFile is a segment's file, open for writing.
type walFile struct {
	*os.File
	spare *walSpare // may be nil
}

// WriteAt implements types.WritableFile. It also lets the spare grow in proportion to the write.
func (f walFile) WriteAt(b []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(b, at)
	if f.spare != nil {
		f.spare.appended(n)
	}
	return n, err
}

// Sync implements types.WritableFile. Syncing the data is enough, because the file's name and size
// were synced when it was created.
func (f walFile) Sync() error {
	for {
		err := osutil.SyncData(f.File)
		if err != unix.EINTR {
			return wrapSync(f.Name(), err)
		}
	}
}

func wrapSync(path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("sync %s: %w", path, err)
}
