package fsm

import "slices"

// batch applies the record effects of an entry shard by shard. Its memory is used again for the next entry.
type batch struct {
	ops, sorted []op
	start       [shards + 1]int32
	bulks       []bulk
	chains      []chain
	splices     bool
}

// op is one record effect of the entry.
type op struct {
	hash uint64
	pos  uint32 // where it is in the entry's body
	size int32  // possible only: length of the state after it
}

// chain is a cell of the hash table with which possible finds a shard's earlier ops on
// a record. Cell i holds the newest op of hash chain i and the op that follows op i in
// its chain. Both are positions in the shard's group plus 1; 0 ends a chain.
type chain struct{ head, next int32 }

// bulk is a change to all shards: an OpClear, an OpClearAll or a run of OpRetime or OpExtend.
type bulk struct {
	pos        uint32
	ns         uint8
	all        bool
	retimes    retimes
	extensions *extensions
}

func (c *bulk) clears() bool { return c.retimes == nil && c.extensions == nil }

// load sorts the effects of the entry by shard, in the entry's order within a shard.
func (b *batch) load(t *Table, e *entry) {
	clear(b.bulks) // runs alias the previous entry
	b.ops, b.bulks, b.splices = b.ops[:0], b.bulks[:0], false
	b.start = [shards + 1]int32{}
	for d := e.effects(0); len(d.rest) > 0; {
		pos := uint32(len(e.body) - len(d.rest))
		previous := d.effect.Op
		d.mustNext()
		switch x := &d.effect; x.Op {
		case OpReplace, OpSplice, OpDelete:
			h := t.Hash(x.NS, x.Key)
			b.ops = append(b.ops, op{hash: h, pos: pos})
			b.start[h>>56+1]++
			b.splices = b.splices || x.Op == OpSplice
		case OpClear, OpClearAll:
			b.bulks = append(b.bulks, bulk{pos: pos, ns: x.NS, all: x.Op == OpClearAll})
		case OpRetime:
			if previous != OpRetime {
				b.bulks = append(b.bulks, bulk{pos: pos, retimes: retimes{}})
			}
			run := b.bulks[len(b.bulks)-1].retimes
			run[string(x.Ident)] = append(run[string(x.Ident)], *x)
		case OpExtend:
			if previous != OpExtend {
				b.bulks = append(b.bulks, bulk{pos: pos, extensions: &extensions{byKey: map[string][]Effect{}}})
			}
			b.bulks[len(b.bulks)-1].extensions.add(x)
		}
	}
	for i := range shards {
		b.start[i+1] += b.start[i]
	}
	if cap(b.sorted) < len(b.ops) {
		b.sorted = make([]op, len(b.ops)+len(b.ops)/2)
	}
	b.sorted = b.sorted[:len(b.ops)]
	at := b.start
	for _, o := range b.ops {
		i := o.hash >> 56
		b.sorted[at[i]] = o
		at[i]++
	}
}

func (b *batch) ofShard(i int) []op { return b.sorted[b.start[i]:b.start[i+1]] }

// possible reports whether every splice of the entry can be applied: none removes more bytes than
// its record has, or makes the record too large. It runs before anything is changed. The leader
// makes no such splice from a state that equals this node's. If only this node rejects the entry,
// it has diverged, and the next entry's base index halts it.
func (b *batch) possible(t *Table, e *entry, now int64) bool {
	if !b.splices {
		return true
	}
	for i := range t.shard {
		group := b.ofShard(i)
		if len(group) == 0 {
			continue
		}
		b.chains = slices.Grow(b.chains[:0], len(group))[:len(group)]
		clear(b.chains)
		for j := range group {
			o := &group[j]
			d := e.effects(int(o.pos))
			d.mustNext()
			x := &d.effect
			head := &b.chains[(o.hash+t.Hash(0, x.Ident))%uint64(len(group))].head
			b.chains[j].next, *head = *head, int32(j+1)
			switch {
			case x.Op == OpDelete || x.Expiry <= now:
				o.size = 0
			case d.same:
				o.size = 8
			default:
				o.size = int32(len(x.State))
			}
			if x.Op != OpSplice {
				continue
			}
			before := b.before(t, e, group, j, x, now)
			kept := before - x.Drop - x.Cut
			if kept < 0 || kept+len(x.State) > MaxState {
				return false
			}
			if x.Expiry > now {
				o.size += int32(kept)
			}
		}
	}
	return true
}

// before is the length of the state that the splice x, at group[j], starts from.
func (b *batch) before(t *Table, e *entry, group []op, j int, x *Effect, now int64) int {
	o := &group[j]
	length, since := 0, uint32(0)
	if p := b.previous(e, group, j, x); p != nil {
		length, since = int(p.size), p.pos
	} else {
		s := t.of(o.hash)
		s.mu.RLock()
		if blk, _ := s.live(name{tagOf(o.hash), x.NS, x.Key, x.Ident}, now); blk != nil {
			length = blk.stateLen()
		}
		s.mu.RUnlock()
	}
	for _, c := range b.bulks {
		if c.pos < since || c.pos > o.pos {
			continue
		}
		if c.clears() && (c.all || c.ns == x.NS) || c.retimes.expire(x.Ident, length, now) {
			return 0
		}
	}
	return length
}

// previous returns the last op before group[j] on the record of x, or nil.
func (b *batch) previous(e *entry, group []op, j int, x *Effect) *op {
	for i := b.chains[j].next; i != 0; i = b.chains[i-1].next {
		p := &group[i-1]
		if p.hash != group[j].hash {
			continue
		}
		d := e.effects(int(p.pos))
		d.mustNext()
		if y := &d.effect; y.NS == x.NS && string(y.Key) == string(x.Key) && string(y.Ident) == string(x.Ident) {
			return p
		}
	}
	return nil
}

// apply makes the changes, with one lock per shard.
func (b *batch) apply(t *Table, e *entry, now int64) {
	for _, c := range b.bulks {
		if c.clears() {
			t.wiped.add(c.ns, c.all)
		}
	}
	for i := range t.shard {
		group := b.ofShard(i)
		if len(group) == 0 && len(b.bulks) == 0 {
			continue
		}
		s, bulks := &t.shard[i], b.bulks
		s.mu.Lock()
		s.decidedOn = e.Base + 1
		s.warm(group)
		for j := range group {
			for ; len(bulks) > 0 && bulks[0].pos < group[j].pos; bulks = bulks[1:] {
				s.changeAll(bulks[0], now)
			}
			s.change(&group[j], e, now)
		}
		for _, c := range bulks {
			s.changeAll(c, now)
		}
		s.account()
		s.mu.Unlock()
	}
}

// warm reads the slots of the group and then the blocks, so that the processor
// waits for many of them at a time and not for one after the other.
func (s *shard) warm(group []op) {
	if s.n == 0 || len(group) < 2 {
		return
	}
	for j := range group {
		s.touched += s.slots[s.home(tagOf(group[j].hash))].tag
	}
	for j := range group {
		if r := s.slots[s.seek(tagOf(group[j].hash))].ref; r != 0 && r != bucketRef {
			s.touched += uint32(s.at(r)[blkNS])
		}
	}
}

func (s *shard) change(o *op, e *entry, now int64) {
	d := e.effects(int(o.pos))
	d.mustNext()
	x := &d.effect
	n := name{tagOf(o.hash), x.NS, x.Key, x.Ident}
	switch x.Op {
	case OpReplace:
		s.mark(s.put(n, x.State, d.same, x.Expiry))
	case OpSplice:
		s.mark(s.splice(n, x.Drop, x.Cut, x.State, x.Expiry, now))
	case OpDelete:
		s.remove(n)
	}
}

func (s *shard) changeAll(c bulk, now int64) {
	switch {
	case c.retimes != nil:
		s.retime(c.retimes, now)
	case c.extensions != nil:
		s.extend(c.extensions, now)
	default:
		s.wipe(c.ns, c.all)
	}
}

// mustNext reads an effect that parseEntry has checked.
func (d *decoder) mustNext() {
	if err := d.next(); err != nil {
		panic("fsm: checked effect: " + err.Error())
	}
}
