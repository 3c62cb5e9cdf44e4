package logstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// legacyBolt reads a bbolt file of format 2, which predates the use of raft-boltdb.
type legacyBolt struct{ db *bbolt.DB }

// verify compares the file with its tally: the last index, the number of entries, the
// sum of their checksums and the transaction ID.
func (b legacyBolt) verify(stored []byte) error {
	return b.db.View(func(tx *bbolt.Tx) error {
		var last, count, sum uint64
		c := tx.Bucket(bucketLogs).Cursor()
		for k, row := c.First(); k != nil; k, row = c.Next() {
			last, count, sum = number(k), count+1, sum+rowSum(row)
		}
		if found := appendNumbers(nil, last, count, sum, uint64(tx.ID())); !bytes.Equal(found, stored) {
			return fmt.Errorf("%w: the tally is %x, the contents give %x", errStalePage, stored, found)
		}
		return nil
	})
}

func (b legacyBolt) Close() error { return b.db.Close() }

// FirstIndex is the index of the first entry, 0 if there is none.
func (b legacyBolt) FirstIndex() (uint64, error) {
	return b.bound((*bbolt.Cursor).First)
}

// LastIndex is the index of the last entry, 0 if there is none.
func (b legacyBolt) LastIndex() (uint64, error) {
	return b.bound((*bbolt.Cursor).Last)
}

func (b legacyBolt) bound(end func(*bbolt.Cursor) (key, row []byte)) (index uint64, err error) {
	err = b.db.View(func(tx *bbolt.Tx) error {
		k, _ := end(tx.Bucket(bucketLogs).Cursor())
		index = number(k)
		return nil
	})
	return index, err
}

// GetLog reads and checks an entry.
func (b legacyBolt) GetLog(index uint64, l *raft.Log) error {
	return b.db.View(func(tx *bbolt.Tx) error {
		row := tx.Bucket(bucketLogs).Get(indexKey(index))
		if row == nil {
			return raft.ErrLogNotFound
		}
		return decodeRow(index, row, l)
	})
}

func (b legacyBolt) Values() (Values, error) {
	values := Values{}
	err := b.db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucketStable).ForEach(func(k, sealed []byte) (err error) {
			values[string(k)], err = openValue(k, bytes.Clone(sealed))
			return err
		})
	})
	delete(values, string(tallyKey))
	return values, err
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

func valueSum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

// openValue checks a sealed value and returns what is in it.
func openValue(key, sealed []byte) ([]byte, error) {
	var value []byte
	valid := false
	if n := len(sealed) - 4; n > 0 {
		value = sealed[1:n]
		valid = binary.LittleEndian.Uint32(sealed[n:]) == valueSum(key, value)
	}
	switch {
	case newerRow(sealed, valid):
		return nil, unknownRow(fmt.Sprintf("the value of %s", key), sealed[0])
	case len(sealed) < sumLen:
		return nil, fmt.Errorf("value of %s: no checksum", key)
	case sealed[0] != rowVersion:
		return nil, fmt.Errorf("value of %s: invalid version %d", key, sealed[0])
	case !valid:
		return nil, fmt.Errorf("value of %s: checksum mismatch", key)
	}
	return value, nil
}
