package snapshot

import (
	"bytes"
	"slices"

	bolt "go.etcd.io/bbolt"
)

const (
	valueBlockSize = 256 << 10 // bytes that a recordWriter allocates for values at a time
	deleteBatch    = 10000     // names that deletePrefix collects at a time
)

// recordWriter applies changes to the records in one write transaction, and keeps meta's tally in
// step with them. After an error the transaction must be rolled back.
type recordWriter struct {
	path   string // for error messages
	bucket *bolt.Bucket
	meta   *fileMeta

	// values is the block that new values are appended to. It is never reused, because bbolt copies
	// the names but refers to the values until the commit.
	values []byte
}

// put applies one change; see Sink.Commit.
func (w *recordWriter) put(r *Record) error {
	if r.isBulkDeletion() {
		return w.deletePrefix(r.Name)
	}
	if err := checkRecord(r.Name, r.State); err != nil {
		return err
	}
	if r.Deleted || r.Expiry <= w.meta.T {
		return w.delete(r.Name)
	}
	if _, err := w.subtractStored(r.Name); err != nil {
		return err
	}
	value, crc := w.encode(r)
	w.meta.add(crc)
	return w.bucket.Put(r.Name, value)
}

// encode returns r's value, in memory that stays valid until the commit, and its checksum.
func (w *recordWriter) encode(r *Record) (value []byte, crc uint32) {
	size := valueLen(r.State, r.Expiry)
	if size > cap(w.values)-len(w.values) {
		w.values = make([]byte, 0, max(size, valueBlockSize))
	}
	start := len(w.values)
	w.values, crc = appendValue(w.values, r.Name, r.State, r.Expiry)
	return slices.Clip(w.values[start:]), crc
}

// subtractStored takes the stored record of that name, if any, out of the tally. A corrupt record is
// an error: replacing it would make the tally wrong and hide the corruption.
func (w *recordWriter) subtractStored(name []byte) (found bool, err error) {
	raw := w.bucket.Get(name)
	if raw == nil {
		return false, nil
	}
	old, ok := decodeValue(name, raw)
	if !ok {
		return true, damagedRecord(w.path, name)
	}
	w.meta.sub(old.crc)
	return true, nil
}

// delete removes the record of that name, if there is one.
func (w *recordWriter) delete(name []byte) error {
	found, err := w.subtractStored(name)
	if err != nil || !found {
		return err
	}
	return w.bucket.Delete(name)
}

// deletePrefix removes every record whose name has the prefix. A deletion invalidates bbolt's
// cursors, so it collects each batch of names before it deletes them.
func (w *recordWriter) deletePrefix(prefix []byte) error {
	for {
		names := w.firstNames(prefix)
		if len(names) == 0 {
			return nil
		}
		for _, name := range names {
			if err := w.delete(name); err != nil {
				return err
			}
		}
	}
}

// firstNames returns copies of up to deleteBatch names that have the prefix.
func (w *recordWriter) firstNames(prefix []byte) (names [][]byte) {
	c := w.bucket.Cursor()
	for name, _ := c.Seek(prefix); name != nil; name, _ = c.Next() {
		if !bytes.HasPrefix(name, prefix) || len(names) == deleteBatch {
			break
		}
		names = append(names, bytes.Clone(name))
	}
	return names
}
