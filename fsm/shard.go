package fsm

import "sync"

// shard is a part of the table with a lock of its own. Its methods need the
// lock; those that change something need it for writing.
type shard struct {
	mu    sync.RWMutex
	table *Table
	index
	arena

	buckets     map[uint32]*bucket // by tag
	bucketBytes int64              // memory that they hold

	cur     byte // flagEven or flagOdd: the mark of a block changed since the last snapshot began
	dirty   int  // blocks that bear cur
	pending int  // blocks that bear the other mark
	aside   copies
	tombs   int64 // blocks that are tombstones

	tallies [censusSpaces]tally

	decidedOn uint64 // 1 + the base index of the last entry that changed it

	touched      uint32 // by warm, which would be optimized away without
	reported     int64  // bytes that table.bytes knows of
	reportedIdle int64  // and table.idle

	reportedTombs int64 // and table.tombs
}

// find returns the block of a record and its slot, be it a tombstone; nil if there is none.
func (s *shard) find(n name) (block, *slot) {
	if s.n == 0 {
		return nil, nil
	}
	for i := s.seek(n.tag); s.slots[i].ref != 0 && s.slots[i].tag == n.tag; i++ {
		x := &s.slots[i]
		if x.ref == bucketRef {
			return s.findInBucket(n)
		}
		if b := s.at(x.ref); b.isRecord(n) {
			return b, x
		}
	}
	return nil, nil
}

// live returns the block of a record that means something at now, nil if there is none.
func (s *shard) live(n name, now int64) (block, *slot) {
	b, x := s.find(n)
	if b == nil || b.is(flagTomb) || b.expiry() <= now {
		return nil, nil
	}
	return b, x
}

// put makes the record what it says. With same the state is the expiry. The caller marks the block.
func (s *shard) put(n name, state []byte, same bool, expiry int64) block {
	size := sizeOf(len(n.key), len(n.ident), len(state), same)
	b, x := s.find(n)
	switch {
	case b == nil:
		b = s.add(n, size)
	default:
		s.keep(b)
		if !s.fits(b, size) {
			b = s.move(x, size)
		}
	}
	if b.is(flagTomb) {
		s.tombs--
		s.countRecord(n, 1)
		s.countExpiry(n.ns, expiry, 1)
	} else {
		s.countNewExpiry(b, expiry)
	}
	b.setState(state, same, expiry)
	return b
}

// add makes a tombstone of n with room for size bytes.
func (s *shard) add(n name, size int) block {
	r := s.alloc(size)
	b := s.at(r)
	b.setName(n)
	s.link(n, r)
	s.tombs++
	return b
}

// move gives the block of slot x another place of size bytes, with its name and flags but
// without its state, and releases the old one.
func (s *shard) move(x *slot, size int) block {
	old := x.ref
	from := s.at(old)
	r := s.alloc(size)
	b := s.at(r)
	copy(b[:blkUnits], from)
	copy(b[blkExpiry:], from[blkExpiry:blkName+from.keyLen()+from.identLen()])
	x.ref = r
	s.release(old)
	return b
}

// smallState is the length up to which a state is cheap to move and gets no spare room.
const smallState = 512

// splice drops bytes in front of the state of a live record, cuts bytes at its end
// and appends tail. drop and cut are together at most the state's length.
//
// Dropped bytes become a gap in front of the state. The state moves only when it
// reaches the end of its block or has shrunk to half of it, and then has a sixteenth
// of its length to spare, so the amortised cost is proportional to the change.
func (s *shard) splice(n name, drop, cut int, tail []byte, expiry, now int64) block {
	b, x := s.live(n, now)
	if b == nil {
		return s.put(n, tail, false, expiry)
	}
	s.keep(b)
	s.countNewExpiry(b, expiry)
	old := b.state()
	kept := len(old) - drop - cut
	length := kept + len(tail)
	size := sizeOf(len(n.key), len(n.ident), length, false)
	spare := 0
	if length > smallState {
		spare = length / 16
	}
	if !b.is(flagSame) && s.fits(b, size) {
		gap, free := b.gap()+drop, s.room(b)-size
		if gap > free && spare <= free {
			copy(b.stretch(0, kept), old[drop:])
			gap = 0
		}
		if gap <= free {
			copy(b.stretch(gap, length)[kept:], tail)
			b.setExpiry(expiry)
			return b
		}
	}
	if b.is(flagSame) { // releasing the block overwrites the expiry, but not a state behind the name
		old = append(make([]byte, 0, 8), old...)
	}
	b = s.move(x, size+spare)
	b.clear(flagSame)
	state := b.stretch(0, length)
	copy(state[copy(state, old[drop:drop+kept]):], tail)
	b.setExpiry(expiry)
	return b
}

// remove turns the record into a tombstone, which the next snapshot takes and drops.
func (s *shard) remove(n name) {
	if b, _ := s.find(n); b != nil && !b.is(flagTomb) {
		s.bury(b)
	}
}

// bury turns a live block into a tombstone.
func (s *shard) bury(b block) {
	s.keep(b)
	b.set(flagTomb | flagSame)
	s.tombs++
	n := s.nameOf(b)
	s.countRecord(n, -1)
	s.countExpiry(n.ns, b.expiry(), -1)
	s.mark(b)
	if size := b.size(); !s.fits(b, size) {
		_, x := s.find(n)
		s.move(x, size)
	}
}

// discard takes a tombstone out of the shard.
func (s *shard) discard(r uint32, b block) {
	s.tombs--
	s.unlink(s.nameOf(b), r)
	s.release(r)
}

// nameOf returns the name of a block. It aliases the block.
func (s *shard) nameOf(b block) name {
	return name{tagOf(s.table.Hash(b[blkNS], b.key())), b[blkNS], b.key(), b.ident()}
}

// account tells the table what the shard holds. It is called before the lock is given back.
func (s *shard) account() {
	if held := s.arena.held + int64(len(s.slots))*slotSize + s.bucketBytes; held != s.reported {
		s.table.bytes.Add(held - s.reported)
		s.reported = held
	}
	if s.idle != s.reportedIdle {
		s.table.idle.Add(s.idle - s.reportedIdle)
		s.reportedIdle = s.idle
	}
	if s.tombs != s.reportedTombs {
		s.table.tombs.Add(s.tombs - s.reportedTombs)
		s.reportedTombs = s.tombs
	}
}
