package snapshot

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
)

// runFile holds the runs of a local snapshot, one after another, until a rebuild merges them. The
// file is unlinked as soon as it is created. It need not survive a crash. It is still synced as it
// grows, or else the kernel would write many megabytes at once, and the Raft log would wait for that.
//
// A run is a sequence of changes in name order, each encoded as:
//
//	len(name)(2) len(value)(4) name value
//
// The value is as in the snapshot file. For a deletion it is only the CRC32C of the name.
type runFile struct {
	path string // the file's former name, for error messages
	f    *os.File
	ends []int64 // the offset at which each run ends

	unsynced int // bytes written since the last sync
}

const (
	runHeaderLen   = nameLenSize + 4 // the two lengths
	runDeletionLen = crc32.Size      // a deletion's value, which is shorter than any other
	runBuffer      = 64 << 10        // bytes read or written at a time
)

func newRunFile(dir string) (*runFile, error) {
	path := filepath.Join(dir, runsName)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil {
		f.Close()
		return nil, err
	}
	return &runFile{path: path, f: f}, nil
}

// end returns the offset after the last complete run.
func (r *runFile) end() int64 {
	if len(r.ends) == 0 {
		return 0
	}
	return r.ends[len(r.ends)-1]
}

// add writes records, whose names must strictly ascend, as a new run. After an error the run does
// not count, and the next one overwrites it.
func (r *runFile) add(records []Record, s *Store) error {
	w := bufio.NewWriterSize(io.NewOffsetWriter(r.f, r.end()), runBuffer)
	var buf []byte
	size := int64(0)
	for i := range records {
		rec := &records[i]
		if i > 0 && bytes.Compare(records[i-1].Name, rec.Name) >= 0 {
			return fmt.Errorf("%s is out of order", describe(rec.Name))
		}
		if !rec.isBulkDeletion() {
			if err := checkRecord(rec.Name, rec.State); err != nil {
				return err
			}
		}
		buf = appendRunRecord(buf[:0], rec)
		size += int64(len(buf))
		if _, err := w.Write(buf); err != nil {
			return r.wrapError("write", err)
		}
		if r.unsynced += len(buf); r.unsynced >= s.steps.syncEvery {
			r.unsynced = 0
			if err := s.disk.sync(r.path, r.f); err != nil {
				return r.wrapError("sync", err)
			}
		}
		if i%recordsPerStep == 0 {
			s.progress()
		}
	}
	if err := w.Flush(); err != nil {
		return r.wrapError("write", err)
	}
	r.ends = append(r.ends, r.end()+size)
	return nil
}

func (r *runFile) wrapError(op string, err error) error {
	return fmt.Errorf("%s %s: %w", op, r.path, withoutPath(err))
}

// appendRunRecord appends one encoded change.
func appendRunRecord(dst []byte, rec *Record) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint16(dst, uint16(len(rec.Name)))
	if rec.Deleted {
		dst = le.AppendUint32(dst, runDeletionLen)
		dst = append(dst, rec.Name...)
		return le.AppendUint32(dst, crc32.Checksum(rec.Name, castagnoli))
	}
	dst = le.AppendUint32(dst, uint32(valueLen(rec.State, rec.Expiry)))
	dst = append(dst, rec.Name...)
	dst, _ = appendValue(dst, rec.Name, rec.State, rec.Expiry)
	return dst
}

// runReader reads the changes of one run.
type runReader struct {
	file *runFile
	seq  int // the run's position in the file; later runs override earlier ones
	r    *bufio.Reader
	left int64 // unread bytes of the run

	// The current change, which is valid until next is called again.
	entry
	deleted bool

	head [runHeaderLen]byte
	buf  []byte
}

// open returns a reader that is positioned before the first change of run i.
func (r *runFile) open(i int) *runReader {
	start := int64(0)
	if i > 0 {
		start = r.ends[i-1]
	}
	n := r.ends[i] - start
	return &runReader{file: r, seq: i, r: bufio.NewReaderSize(io.NewSectionReader(r.f, start, n), runBuffer), left: n}
}

// next reads and verifies the next change. It returns io.EOF at the end of the run.
func (x *runReader) next() error {
	if x.left == 0 {
		x.entry = entry{}
		return io.EOF
	}
	if _, err := io.ReadFull(x.r, x.head[:]); err != nil {
		return x.file.wrapError("read", err)
	}
	le := binary.LittleEndian
	nameLen := int(le.Uint16(x.head[:]))
	rawLen := int(le.Uint32(x.head[nameLenSize:]))
	n := nameLen + rawLen
	x.left -= int64(runHeaderLen + n)
	if x.left < 0 {
		return damaged(x.file.path, "record extends past the end of its run")
	}
	if n > cap(x.buf) {
		x.buf = make([]byte, n+n/2) // with room for somewhat longer changes
	}
	x.buf = x.buf[:n]
	if _, err := io.ReadFull(x.r, x.buf); err != nil {
		return x.file.wrapError("read", err)
	}
	x.entry = entry{name: x.buf[:nameLen:nameLen], raw: x.buf[nameLen:]}
	x.deleted = rawLen == runDeletionLen
	var intact bool
	if x.deleted {
		intact = le.Uint32(x.raw) == crc32.Checksum(x.name, castagnoli)
	} else {
		x.value, intact = decodeValue(x.name, x.raw)
	}
	if !intact {
		return damagedRecord(x.file.path, x.name)
	}
	return nil
}

// names calls fn with the name of every change, run by run.
func (r *runFile) names(fn func(name []byte) error) error {
	for i := range r.ends {
		x := r.open(i)
		for {
			err := x.next()
			if err == io.EOF {
				break
			}
			if err == nil {
				err = fn(x.name)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
