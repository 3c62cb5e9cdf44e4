package logstore

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// legacyBolt is a backendReader for a bbolt file of format 2, which predates the use of raft-boltdb.
// Such a file is never written: boltLog upgrades it first.
type legacyBolt struct{ db *bbolt.DB }

// verify recomputes the file's tally and compares it with the stored one. In format 2, a tally is
// the last index, the number of entries, the sum of their checksums and the transaction ID.
func (b legacyBolt) verify(stored []byte) error {
	return b.db.View(func(tx *bbolt.Tx) error {
		var last, count, sum uint64
		c := tx.Bucket(bucketLogs).Cursor()
		for key, row := c.First(); key != nil; key, row = c.Next() {
			last = decodeUint64(key)
			count++
			sum += trailingSum(row)
		}
		found := appendUint64s(nil, last, count, sum, uint64(tx.ID()))
		if !bytes.Equal(found, stored) {
			return fmt.Errorf("%w: the tally is %x, the contents give %x", errStalePage, stored, found)
		}
		return nil
	})
}

func (b legacyBolt) Close() error { return b.db.Close() }

func (b legacyBolt) FirstIndex() (uint64, error) {
	return b.indexAt((*bbolt.Cursor).First)
}

func (b legacyBolt) LastIndex() (uint64, error) {
	return b.indexAt((*bbolt.Cursor).Last)
}

// indexAt returns the index of the entry that end moves a cursor to, or 0 if the log is empty.
func (b legacyBolt) indexAt(end func(*bbolt.Cursor) (key, row []byte)) (index uint64, err error) {
	err = b.db.View(func(tx *bbolt.Tx) error {
		k, _ := end(tx.Bucket(bucketLogs).Cursor())
		index = decodeUint64(k)
		return nil
	})
	return index, err
}

func (b legacyBolt) GetLog(index uint64, l *raft.Log) error {
	return b.db.View(func(tx *bbolt.Tx) error {
		row := tx.Bucket(bucketLogs).Get(indexKey(index))
		if row == nil {
			return raft.ErrLogNotFound
		}
		return decodeRow(index, row, l)
	})
}

// Values returns the stable store without the tally, which shares its bucket.
func (b legacyBolt) Values() (Values, error) {
	values := Values{}
	err := b.db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucketStable).ForEach(func(key, stored []byte) (err error) {
			values[string(key)], err = decodeLegacyValue(key, bytes.Clone(stored))
			return err
		})
	})
	delete(values, string(tallyKey))
	return values, err
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// decodeLegacyValue verifies and returns a value of format 2, which is stored as the version byte,
// the value, and the checksum of key and value. The result aliases stored.
func decodeLegacyValue(key, stored []byte) ([]byte, error) {
	sumOK := sumMatches(key, stored)
	switch {
	case hasUnknownVersion(stored, sumOK):
		return nil, rowVersionError(fmt.Sprintf("the value of %s", key), stored[0])
	case len(stored) < valueOverhead:
		return nil, fmt.Errorf("value of %s: no checksum", key)
	case stored[0] != rowVersion:
		return nil, fmt.Errorf("value of %s: invalid version %d", key, stored[0])
	case !sumOK:
		return nil, fmt.Errorf("value of %s: checksum mismatch", key)
	}
	return valueBody(stored), nil
}
