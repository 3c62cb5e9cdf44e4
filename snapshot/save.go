package snapshot

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// SaveTo durably writes the stream of the current snapshot to path, replacing any file there, and
// returns a summary of it. It writes path.tmp, syncs it, reads it back to verify it, and only then
// renames it. So neither an error nor a crash leaves a partial file at path.
func (s *Store) SaveTo(path string) (Info, error) {
	s.saveMu.Lock()
	defer s.saveMu.Unlock()
	info, err := s.saveTo(path)
	if err != nil {
		return Info{}, fmt.Errorf("save snapshot to %s: %w", path, err)
	}
	return info, nil
}

func (s *Store) saveTo(path string) (info Info, err error) {
	r, err := s.openReader()
	if err != nil {
		return info, err
	}
	defer r.Close()
	tmp := path + ".tmp"
	f, err := os.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return info, err
	}
	defer func() {
		f.Close()
		if err != nil {
			_ = os.Remove(tmp)
		}
	}()
	info, err = s.writeAndVerify(f, r)
	if err != nil {
		return info, err
	}
	if err := s.disk.rename(tmp, path); err != nil {
		return info, err
	}
	Failpoint("save.renamed")
	return info, s.disk.syncDir(filepath.Dir(path))
}

// writeAndVerify copies r's stream to f, syncs f, and checks that it reads back the same.
func (s *Store) writeAndVerify(f *os.File, r *Reader) (Info, error) {
	paced := &pacedFile{f: f, s: s}
	if _, err := io.Copy(paced, r); err != nil {
		return Info{}, err
	}
	Failpoint("save.written")
	if err := f.Sync(); err != nil {
		return Info{}, err
	}
	Failpoint("save.synced")
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return Info{}, err
	}
	read, err := Inspect(paced)
	if err != nil {
		return Info{}, err
	}
	written := r.enc.info(r.meta.Header)
	if read != written {
		return Info{}, damaged(f.Name(), "read back as %+v, written as %+v", read, written)
	}
	return read, nil
}

// pacedFile calls Options.Progress at every read and write, and syncs at intervals. Other work that
// needs the CPU or the disk therefore waits for at most one such step.
type pacedFile struct {
	f        *os.File
	s        *Store
	unsynced int
}

func (x *pacedFile) Write(p []byte) (int, error) {
	n, err := x.f.Write(p)
	x.unsynced += n
	if err == nil && x.unsynced >= x.s.steps.syncEvery {
		x.unsynced = 0
		err = x.f.Sync()
	}
	x.s.progress()
	return n, err
}

func (x *pacedFile) Read(p []byte) (int, error) {
	x.s.progress()
	return x.f.Read(p)
}
