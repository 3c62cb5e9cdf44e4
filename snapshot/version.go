package snapshot

import "fmt"

// Reads is the newest format version that this release reads. The stream and the file's metadata
// share that number. A node reads every version from 1 to Reads, and writes the one that it is told
// to ([Options].Writes, [Reader.WriteVersion]), so that two releases can run in one cluster.
const Reads = newestVersion

// VersionRecords has the layout of version 1, and may hold the records of entry version 3.
// It exists so that a binary that would misread those refuses the backup.
const VersionRecords = 2

func readable(version byte) bool { return version >= 1 && version <= Reads }

// versionError returns an ErrVersion for what, which names a stream or a part of a file.
func versionError(what string, version byte, reads int) error {
	return fmt.Errorf("%s: %w %d, this limitd reads versions up to %d: upgrade limitd", what, ErrVersion, version, reads)
}

// writeVersion returns the version in which to write streams and metadata.
func (s *Store) writeVersion() uint8 {
	if fn := s.options().Writes; fn != nil {
		return max(fn(), 1)
	}
	return 1
}

// WriteVersion sets the version of the stream that Read returns, from 1 to Reads, and returns the
// stream's length in bytes. Call it before the first Read. The default is that of Options.Writes.
func (r *Reader) WriteVersion(version uint8) (size int64, err error) {
	if err := r.lockFor(modeStream); err != nil {
		return 0, err
	}
	defer r.mu.Unlock()
	if !readable(version) || r.enc.begun {
		return 0, fmt.Errorf("read snapshot %s: stream version %d is unsupported, or reading has already started", r.meta.id(), version)
	}
	r.enc.version = version
	return r.size, nil
}
