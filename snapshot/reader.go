package snapshot

import (
	"encoding/binary"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"
)

// How long a Reader may be idle, and how long it may be open.
const (
	defaultReaderIdle = time.Minute
	defaultReaderLife = 30 * time.Minute
)

// Reader reads the snapshot that was current when [Store.Open] returned it, whatever is committed or
// installed later. Use either Read, for the stream, or Each, for the records, but not both.
//
// bbolt cannot reuse pages that a reader might see. So a reader fails with ErrExpired once it has
// been idle for a minute or open for half an hour.
type Reader struct {
	s    *Store
	meta fileMeta
	size int64 // length of the stream

	mu sync.Mutex // guards the fields below against the timer and Store.Close
	f  *file      // nil once released
	tx *bolt.Tx
	walk
	mode readMode
	err  error // why the reader has ended, or nil

	expiry [expiryLen]byte // for Each: holds the state of a stateIsExpiry record

	enc encoder // for Read
	buf []byte  // the current part of the stream
	out []byte  // the unread rest of buf

	opened, used time.Time
	timer        *time.Timer // runs checkExpiry
}

// readMode is how a Reader is consumed. Its first use decides that.
type readMode int

const (
	modeUnused readMode = iota
	modeStream
	modeRecords
)

// FromReader returns the Reader inside the wrappers that Raft puts around it, or false if there is
// none. A state machine uses it to load the records without going through the stream.
func FromReader(rc io.ReadCloser) (*Reader, bool) {
	for {
		switch x := rc.(type) {
		case *Reader:
			return x, true
		case raft.ReadCloserWrapper:
			rc = x.WrappedReadCloser()
		default:
			return nil, false
		}
	}
}

// Meta returns the metadata of the reader's snapshot.
func (r *Reader) Meta() Meta {
	m := r.meta.Meta
	m.Configuration = m.Configuration.Clone()
	return m
}

// lockFor locks r.mu for a read in the given mode, and resets the idle time. If the reader has ended
// or is in the other mode, it returns an error and leaves r.mu unlocked.
func (r *Reader) lockFor(mode readMode) error {
	r.mu.Lock()
	if err := r.err; err != nil {
		r.mu.Unlock()
		return err
	}
	if r.mode != modeUnused && r.mode != mode {
		r.mu.Unlock()
		return errors.New("snapshot reader: cannot mix Each and Read")
	}
	r.mode = mode
	r.used = time.Now()
	return nil
}

// Each calls fn for every live record, in name order. The slices point into the file and are valid
// only during the call. A corrupt record ends the walk with an error that wraps ErrDamaged and names
// the key, so the caller must discard what it has received unless Each returns nil.
func (r *Reader) Each(fn func(Record) error) error { return r.EachExpired(fn, nil) }

// EachExpired is like Each, but also calls expired with the name of every expired record in the
// file. A state machine records those as deletions, so that a later snapshot removes them.
func (r *Reader) EachExpired(fn func(Record) error, expired func(name []byte) error) error {
	if err := r.lockFor(modeRecords); err != nil {
		return err
	}
	defer r.mu.Unlock()
	for {
		e, err := r.next()
		switch {
		case err != nil:
			return r.finish(err)
		case e.name == nil: // no more records
			return r.finish(nil)
		case e.expiry > r.meta.T:
			rec := Record{Name: e.name, State: e.state, Expiry: e.expiry}
			if e.flags == stateIsExpiry {
				binary.LittleEndian.PutUint64(r.expiry[:], uint64(e.expiry))
				rec.State = r.expiry[:]
			}
			err = fn(rec)
		case expired != nil:
			err = expired(e.name)
		}
		if err != nil {
			return r.finish(err)
		}
	}
}

// Read returns the next bytes of the stream.
func (r *Reader) Read(p []byte) (int, error) {
	if err := r.lockFor(modeStream); err != nil {
		return 0, err
	}
	defer r.mu.Unlock()
	if len(r.out) == 0 {
		if err := r.fill(); err != nil {
			return 0, r.finish(err)
		}
	}
	n := copy(p, r.out)
	r.out = r.out[n:]
	return n, nil
}

// fill encodes the next part of the stream into buf, leaving out expired records. It returns io.EOF
// if the previous part had the trailer.
func (r *Reader) fill() error {
	if r.enc.ended {
		return io.EOF
	}
	buf := r.buf[:0]
	if !r.enc.begun {
		buf = r.enc.head(buf, r.meta.Header)
	}
	for len(buf) < streamBuffer && !r.enc.ended {
		e, err := r.next()
		switch {
		case err != nil:
			return err
		case e.name == nil:
			buf = r.enc.trailer(buf)
		case e.expiry > r.meta.T:
			buf = r.enc.record(buf, e.name, e.value)
		}
	}
	r.buf = buf
	r.out = buf
	return nil
}
