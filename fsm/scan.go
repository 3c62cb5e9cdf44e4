package fsm

import "bytes"

// Scan returns up to about count keys of ns that hold a record live at now, from
// cursor on, and the next cursor (0: done).
//
// A cursor is a place in hash order, below 2^40 and the same on every node of a
// cluster. Keys come in ascending order of their place, those that share one come
// together, and each key comes once, so a scan until 0 returns every key that
// stays throughout exactly once, whatever comes and goes meanwhile. A call looks
// at no more than about 16 records per key asked for, so it may return few keys,
// or none, before the end.
func (t *Table) Scan(ns uint8, cursor uint64, count int, now int64) (keys [][]byte, next uint64) {
	count = max(count, 1)
	group, groupPlace := 0, cursor // the keys from group on share that place
	w := walk{ns: ns, now: now, look: max(16*count, 1024)}
	w.visit = func(_ *shard, b block, place uint64) {
		if place != groupPlace {
			group = len(keys)
			groupPlace = place
		}
		if !seen(keys[group:], b.key()) {
			keys = append(keys, bytes.Clone(b.key()))
		}
		if len(keys) >= count {
			w.look = 0
		}
	}
	next = w.run(t, cursor)
	return keys, next
}

// Visit is Scan without copies. It looks at about look records, and calls fn for the live ones of ns, with their
// key's place and their share of [Table.Memory]. fn runs under a shard's read lock, and must not call the table.
func (t *Table) Visit(ns uint8, cursor uint64, look int, now int64, fn func(key []byte, place uint64, r Record, size int64)) (next uint64) {
	w := walk{ns: ns, now: now, look: look}
	w.visit = func(s *shard, b block, place uint64) {
		fn(b.key(), place, Record{Ident: b.ident(), State: b.state(), Expiry: b.expiry()}, int64(s.room(b))+slotSize)
	}
	return w.run(t, cursor)
}

// Cursor is the place of a key in the order of [Table.Scan].
func (t *Table) Cursor(ns uint8, key []byte) uint64 {
	h := t.Hash(ns, key)
	return h>>56<<32 | uint64(tagOf(h))
}

// walk visits the live records of a namespace in the order of their places.
type walk struct {
	ns    uint8
	now   int64
	look  int // slots; when they are used up, the walk ends before the next place
	visit func(s *shard, b block, place uint64)
}

// run returns the place at which the next walk goes on, or 0 at the end of the table.
func (w *walk) run(t *Table, cursor uint64) uint64 {
	for cursor>>32 < shards {
		if w.look <= 0 {
			return cursor
		}
		s := &t.shard[cursor>>32]
		s.mu.RLock()
		cursor = w.through(s, cursor)
		s.mu.RUnlock()
	}
	return 0
}

// through walks one shard from a place on, and returns the next place.
func (w *walk) through(s *shard, place uint64) uint64 {
	first := place &^ (1<<32 - 1)
	if s.n == 0 {
		w.look--
		return first + 1<<32
	}
	for i := s.seek(uint32(place)); i < len(s.slots); i++ {
		w.look--
		x := s.slots[i]
		if x.ref == 0 {
			continue
		}
		if x.tag != uint32(place) {
			place = first | uint64(x.tag)
			if w.look <= 0 {
				return place
			}
		}
		blocks := s.expand(s.slots[i : i+1])
		w.look -= len(blocks) - 1
		for _, m := range blocks {
			b := s.at(m.ref)
			if b[blkNS] == w.ns && !b.is(flagTomb) && b.expiry() > w.now {
				w.visit(s, b, place)
			}
		}
	}
	return first + 1<<32
}

func seen(keys [][]byte, key []byte) bool {
	for _, k := range keys {
		if bytes.Equal(k, key) {
			return true
		}
	}
	return false
}
