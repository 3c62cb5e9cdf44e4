package snapshot

import (
	"bytes"
	"os"

	bolt "go.etcd.io/bbolt"

	"limitd/internal/base/boltfile"
)

const (
	// transactionPages is the most pages that an update in place should change. bbolt holds about
	// 9 KiB of memory for each until the commit.
	transactionPages = 24 << 10
	// transactionRecords is the number of changes up to which an update in place is always good enough.
	transactionRecords = 1 << 10

	gapSamples = 256 // about how many gaps between changes estimatePages measures
)

// According to BenchmarkWays, an update in place takes about 30 µs for each page that it changes and
// 2 µs for each change. A rebuild takes 0.3 µs for each stored record and 0.5 µs for each change.
// These are the extra costs of an update, in units of the time to rebuild one stored record.
const (
	pageCost   = 100 // 30 / 0.3
	changeCost = 5   // (2 - 0.5) / 0.3
)

// shouldRebuild reports whether Commit should write records by a rebuild instead of in place.
func (k *Sink) shouldRebuild(records []Record) (bool, error) {
	if k.runs != nil {
		return true, nil // only a rebuild reads what Add has written
	}
	if len(records) <= min(k.s.maxTxPages, transactionRecords) {
		return false, nil
	}
	if !namesAscend(records) {
		return false, nil // they cannot be written as a run
	}
	pages, stored, err := k.s.estimatePages(records)
	if err != nil {
		return false, err
	}
	if pages > k.s.maxTxPages {
		return true, nil // the transaction would need too much memory
	}
	updateIsSlower := pageCost*pages+changeCost*len(records) > stored
	return updateIsSlower, nil
}

func namesAscend(records []Record) bool {
	for i := 1; i < len(records); i++ {
		if bytes.Compare(records[i-1].Name, records[i].Name) >= 0 {
			return false
		}
	}
	return true
}

// estimatePages estimates how many existing pages the sorted changes would touch, and also returns
// the number of stored records. New pages do not count: they need no more memory than their records.
//
// It samples the gap between consecutive changes, in bytes of stored records. Changes that are a page
// or more apart touch one page each, and closer ones share pages in proportion.
func (s *Store) estimatePages(records []Record) (pages, stored int, err error) {
	f, err := s.ref()
	if err != nil {
		return 0, 0, err
	}
	defer s.unref(f)
	pageSize := os.Getpagesize()
	stride := max(1, len(records)/gapSamples)
	var samples, gapBytes int
	err = catchCorruption(s.Path(), func() error {
		return f.db.View(func(tx *bolt.Tx) error {
			m, err := readMeta(s.Path(), tx)
			if err != nil {
				return err
			}
			stored = int(m.records)
			c := tx.Bucket(bucketRecords).Cursor()
			for i := 0; i+1 < len(records); i += stride {
				gapBytes += bytesBetween(c, records[i].Name, records[i+1].Name, pageSize)
				samples++
			}
			return nil
		})
	})
	pages = len(records) * gapBytes / (max(1, samples) * pageSize)
	return pages, stored, err
}

// bytesBetween returns the space that the records with names in [from, to) occupy, up to limit.
func bytesBetween(c *bolt.Cursor, from, to []byte, limit int) int {
	n := 0
	for name, v := c.Seek(from); name != nil && n < limit; name, v = c.Next() {
		if bytes.Compare(name, to) >= 0 {
			break
		}
		n += boltfile.ElementSize + len(name) + len(v)
	}
	return min(n, limit)
}
