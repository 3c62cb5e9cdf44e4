package snapshot

import (
	"bytes"

	bolt "go.etcd.io/bbolt"
)

// local is the data that the node stores for itself. It is written with every snapshot and carried
// over to a new file, but is never part of a stream.
type local struct {
	receipt *Receipt // nil if there is none
	note    []byte   // empty if there is none
}

// Receipt returns the stored receipt, or false if there is none.
func (s *Store) Receipt() (Receipt, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.local.receipt == nil {
		return Receipt{}, false
	}
	return *s.local.receipt, true
}

// Note returns a copy of the stored note, which is empty if there is none.
func (s *Store) Note() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Clone(s.local.note)
}

// SaveReceipt is like SaveLocal, but stores r as the receipt.
func (s *Store) SaveReceipt(r Receipt) error { return s.saveLocal(&r) }

// SaveLocal stores the current results of Options.Receipt and Options.Note in one synced
// transaction. The snapshot does not change.
func (s *Store) SaveLocal() error { return s.saveLocal(nil) }

// saveLocal durably writes the newest local data, with r as the receipt unless it is nil.
func (s *Store) saveLocal(r *Receipt) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	l := s.newestLocal()
	if r != nil {
		l.receipt = r
	}
	err := s.write(func(tx *bolt.Tx) error { return putLocal(tx, l) })
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.local = l
	return nil
}

// newestLocal returns the local data to write next: what the node's callbacks return, or else what
// is stored. The caller holds writeMu until it has written the result, so that an older note cannot
// overwrite a newer one.
func (s *Store) newestLocal() local {
	s.mu.Lock()
	l := s.local
	o := s.opts
	s.mu.Unlock()
	if o.Receipt != nil {
		if r, ok := o.Receipt(); ok {
			l.receipt = &r
		}
	}
	if o.Note != nil {
		if note := o.Note(); len(note) > 0 {
			l.note = note
		}
	}
	return l
}

// putLocal writes the parts of l that are set.
func putLocal(tx *bolt.Tx, l local) error {
	b := tx.Bucket(bucketLocal)
	if l.receipt != nil {
		if err := b.Put(keyReceipt, appendReceipt(nil, *l.receipt)); err != nil {
			return err
		}
	}
	if len(l.note) > 0 {
		return b.Put(keyNote, appendNote(nil, l.note))
	}
	return nil
}

// readLocal returns the verified local data. readMeta must have checked that the bucket exists.
func readLocal(path string, tx *bolt.Tx) (l local, err error) {
	b := tx.Bucket(bucketLocal)
	if v := b.Get(keyReceipt); v != nil {
		r, err := decodeReceipt(path, v)
		if err != nil {
			return l, err
		}
		l.receipt = &r
	}
	if v := b.Get(keyNote); v != nil {
		l.note, err = decodeNote(path, v)
	}
	return l, err
}
