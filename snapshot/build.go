package snapshot

import (
	"bytes"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"

	"limitd/internal/base/boltfile"
)

// builder writes the records of a new file directly as bbolt pages, for an install or a rebuild.
// Call put for each record in name order, and then finish, sync and open. Store.replaceFile adds the
// metadata and the local data. After any error, call discard.
type builder struct {
	s     *Store
	path  string
	meta  *fileMeta // put updates its tally
	point string    // prefix of the failpoint's name

	f        *os.File
	tree     *boltfile.Builder
	lastName []byte
	offset   int64 // where the next pages are written
	unsynced int   // bytes written since the last sync
}

// buildSteps are the sizes, in bytes, by which a new file grows. Tests lower them.
type buildSteps struct {
	pageFill   int // bytes of records in one page; the rest is room for later updates
	writeEvery int // finished pages to collect before a write

	// syncEvery is about how much is written between syncs. It is small so that an append to the Raft
	// log on the same disk never waits long, the final sync is short, and a slow disk shows progress.
	syncEvery int
}

func defaultSteps() buildSteps {
	return buildSteps{pageFill: os.Getpagesize() * 9 / 10, writeEvery: 64 << 10, syncEvery: 1 << 20}
}

// boltMetaPages is the number of meta pages at the start of a bbolt file. They are written last.
const boltMetaPages = 2

// newBuilder creates an empty file at path, replacing any file there, and resets m's tally.
func (s *Store) newBuilder(path, point string, m *fileMeta) (*builder, error) {
	if err := removeIfExists(path); err != nil {
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	m.tally = tally{}
	pageSize := os.Getpagesize()
	return &builder{
		s:      s,
		path:   path,
		meta:   m,
		point:  point,
		f:      f,
		tree:   boltfile.NewBuilder(pageSize, s.steps.pageFill),
		offset: int64(boltMetaPages * pageSize),
	}, nil
}

// put adds a record, with the value and checksum from appendValue. It does not retain the slices.
func (b *builder) put(name, value []byte, crc uint32) error {
	if bytes.Compare(name, b.lastName) <= 0 {
		return fmt.Errorf("%s is out of order", describe(name))
	}
	b.lastName = append(b.lastName[:0], name...)
	b.meta.add(crc)
	b.tree.Put(name, value)
	if len(b.tree.Pages) < b.s.steps.writeEvery {
		return nil
	}
	return b.flush()
}

// flush writes the finished pages, and syncs the file if that is due.
func (b *builder) flush() error {
	n, err := b.f.WriteAt(b.tree.Pages, b.offset)
	b.offset += int64(n)
	b.unsynced += n
	b.tree.Pages = b.tree.Pages[:0]
	Failpoint(b.point + ".batch")
	if err == nil && b.unsynced >= b.s.steps.syncEvery {
		b.unsynced = 0
		b.s.progress()
		err = b.s.disk.sync(b.path, b.f)
	}
	b.s.progress()
	return err
}

// finish writes the remaining pages and bbolt's meta pages. They are not durable until sync.
func (b *builder) finish() error {
	metaPages := b.tree.Finish(bucketLocal, bucketMeta, bucketRecords)
	if err := b.flush(); err != nil {
		return err
	}
	_, err := b.f.WriteAt(metaPages, 0)
	return err
}

// sync makes the written pages durable.
func (b *builder) sync() error {
	err := b.s.disk.sync(b.path, b.f)
	b.s.progress()
	return err
}

// open hands the finished file over to bbolt. Its transactions are not synced until makeDurable.
func (b *builder) open() (*bolt.DB, error) {
	db, err := openBolt(b.path, b.s.mmap)
	if err != nil {
		return nil, err
	}
	setSyncing(db, false)
	_ = b.f.Close()
	return db, nil
}

// discard closes and removes the file. db is the result of open, or nil.
func (b *builder) discard(db *bolt.DB) {
	if db != nil {
		_ = db.Close()
	}
	_ = b.f.Close()
	_ = os.Remove(b.path)
}
