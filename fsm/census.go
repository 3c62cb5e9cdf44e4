package fsm

import (
	"math"
	"slices"
)

// censusSpaces is the number of namespaces, from 0 on, whose keys are counted. They are the clients'.
const censusSpaces = 16

// Census counts the keys of a namespace. Like [Table.Len], it includes expired ones that are not yet swept.
type Census struct {
	Keys       int
	Permanent  int   // records that never expire
	MeanExpiry int64 // of the other records; 0 if there are none
}

// Census counts the keys of one of the first 16 namespaces, without reading its records.
func (t *Table) Census(ns uint8) (c Census) {
	if t.Len(ns) == 0 {
		return c
	}
	var expiring int
	var expiries float64
	for i := range t.shard {
		s := &t.shard[i]
		s.mu.RLock()
		part := s.tallies[ns]
		s.mu.RUnlock()
		c.Keys += part.keys
		c.Permanent += part.permanent
		expiring += part.expiring
		expiries += float64(part.expiries)
	}
	if expiring > 0 {
		c.MeanExpiry = int64(expiries/float64(expiring)) * 1e6
	}
	return c
}

// tally is a shard's part of a census.
type tally struct {
	keys, permanent, expiring int
	expiries                  int64 // the sum over the expiring records, in ms
}

// countRecord adds a record to the table's counts, or removes it if delta is -1. Its block must be a tombstone
// at that moment, so that hasKey finds only the key's other records. The caller counts its expiry.
func (s *shard) countRecord(n name, delta int) {
	s.table.records[n.ns].Add(int64(delta))
	s.table.counts.add(n.ident, delta)
	if n.ns < censusSpaces && !s.hasKey(n) {
		s.tallies[n.ns].keys += delta
	}
}

// hasKey reports whether the key of n has any record. It begins with the newest, which are removed last.
func (s *shard) hasKey(n name) bool {
	for _, x := range slices.Backward(s.expand(s.run(n.tag))) {
		b := s.at(x.ref)
		if !b.is(flagTomb) && b.isKey(n.ns, n.key) {
			return true
		}
	}
	return false
}

// countExpiry adds a record's expiry to the census, or removes it if delta is -1.
func (s *shard) countExpiry(ns uint8, expiry int64, delta int) {
	if ns >= censusSpaces {
		return
	}
	t := &s.tallies[ns]
	if expiry == math.MaxInt64 {
		t.permanent += delta
		return
	}
	t.expiring += delta
	t.expiries += int64(delta) * (expiry / 1e6)
}

// countNewExpiry is called before a live block gets another expiry.
func (s *shard) countNewExpiry(b block, expiry int64) {
	s.countExpiry(b[blkNS], b.expiry(), -1)
	s.countExpiry(b[blkNS], expiry, 1)
}
