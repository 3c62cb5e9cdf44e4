package snapshot

import bolt "go.etcd.io/bbolt"

// walkBatch is how many records a walk reads at a time. They share the cost of catchCorruption and
// of reporting progress.
const walkBatch = 128

// walk iterates over all records of a file in name order, including expired ones, and verifies each.
// The walk and the records that it returns are valid until its transaction ends.
type walk struct {
	path     string // for error messages
	progress func()
	cursor   *bolt.Cursor

	// The record at the cursor, which is not verified yet. name is nil at the end.
	name  []byte
	value []byte

	ahead   []entry          // verified records that next has not returned yet
	storage [walkBatch]entry // backs ahead
}

// entry is a verified record from the file or from a run.
type entry struct {
	name []byte
	value
	raw []byte // the encoded value
}

// newWalk returns a walk that starts at the first record. Call it within catchCorruption.
func (s *Store) newWalk(tx *bolt.Tx) walk {
	w := walk{path: s.Path(), progress: s.progress, cursor: tx.Bucket(bucketRecords).Cursor()}
	w.name, w.value = w.cursor.First()
	return w
}

// next returns the next record, or one with a nil name at the end.
func (w *walk) next() (e entry, err error) {
	if len(w.ahead) == 0 && w.name != nil {
		if err := w.fetch(); err != nil {
			return e, err
		}
	}
	if len(w.ahead) > 0 {
		e = w.ahead[0]
		w.ahead = w.ahead[1:]
	}
	return e, nil
}

// fetch refills ahead from the cursor. It returns ErrDamaged for a corrupt record.
func (w *walk) fetch() error {
	w.progress()
	return catchCorruption(w.path, func() error {
		w.ahead = w.storage[:0]
		for w.name != nil && len(w.ahead) < len(w.storage) {
			x, ok := decodeValue(w.name, w.value)
			if !ok {
				return damagedRecord(w.path, w.name)
			}
			w.ahead = append(w.ahead, entry{name: w.name, value: x, raw: w.value})
			w.name, w.value = w.cursor.Next()
		}
		return nil
	})
}
