package fsm

// retimes is a run of consecutive OpRetime effects, grouped by identity and in entry
// order within a group. The slices of the effects alias the entry.
type retimes map[string][]Effect

// expire reports whether the run expires a live record whose state has length bytes.
func (run retimes) expire(ident []byte, length int, now int64) bool {
	for _, x := range run[string(ident)] {
		if len(x.State) <= length && x.Expiry <= now {
			return true
		}
	}
	return false
}

// retime applies a run in one pass over the shard. A record that moves to another
// block may be visited twice, which is harmless because a run is idempotent.
func (s *shard) retime(run retimes, now int64) {
	s.eachLive(now, func(b block) {
		effects := run[string(b.ident())]
		for i := 0; i < len(effects) && b.expiry() > now; i++ {
			if x := &effects[i]; len(x.State) <= b.stateLen() {
				b = s.overwrite(b, x.State, x.Expiry)
				s.mark(b)
			}
		}
	})
}

// overwrite sets the start of a record's state and its expiry, and returns its block.
func (s *shard) overwrite(b block, prefix []byte, expiry int64) block {
	if b.is(flagSame) { // state and expiry share their bytes and may now differ
		state := [8]byte(b.state())
		copy(state[:], prefix)
		return s.put(s.nameOf(b), state[:], stateIsExpiry(state[:], expiry), expiry)
	}
	s.keep(b)
	s.countNewExpiry(b, expiry)
	copy(b.state(), prefix)
	b.setExpiry(expiry)
	return b
}

// eachLive calls fn for each record that is live at now.
func (s *shard) eachLive(now int64, fn func(b block)) {
	for p := range len(s.pages) {
		s.walk(p, func(_ uint32, b block) {
			if !b.is(flagTomb) && b.expiry() > now {
				fn(b)
			}
		})
	}
}

// Idents calls fn with the identity of every record, in any namespace, that is live
// at now. It holds one shard's read lock at a time, so fn must not call the table.
// The slice is valid only during the call.
func (t *Table) Idents(now int64, fn func(ident []byte)) {
	for i := range t.shard {
		s := &t.shard[i]
		s.mu.RLock()
		s.eachLive(now, func(b block) { fn(b.ident()) })
		s.mu.RUnlock()
	}
}
