package limiter

import "limitd/fsm"

// versioned is implemented by a [Router] that knows the newest entry version that all
// members read. Without it, a node forwards only what every release understands.
type versioned interface{ EntryVersion() uint8 }

func (l *Limiter) entryVersion() uint8 {
	if v, ok := l.r.(versioned); ok {
		return max(1, v.EntryVersion())
	}
	return 1
}

func (l *Limiter) frameVersion() uint8 {
	switch v := l.entryVersion(); {
	case v > fsm.VersionTxn:
		return frameV3
	case v == fsm.VersionTxn:
		return frameV2
	}
	return frameV1
}

// negotiate has the leader decide the calls that all members understand, and answers the
// others here. An older leader would refuse the whole batch for one such call.
func (l *Limiter) negotiate(chunk *Chunk, calls []Call) {
	deadline := l.now() + int64(l.cfg.RequestTimeout)
	version, first := l.entryVersion(), 0
	for version < fsm.ReadsEntry && first < len(calls) && calls[first].version() <= version {
		first++
	}
	if version >= fsm.ReadsEntry || first == len(calls) {
		l.agree(chunk, calls, deadline)
		return
	}
	refusal := NeedsUpgrade
	if !l.r.Leading() && !l.r.AwaitLeader(l.cfg.LeaderWait) {
		refusal = ClusterDown // this node may simply not have heard from the others yet
	} else if !l.r.Leading() && version == 1 && l.f.Applied() == 0 {
		refusal = Loading // a joining node knows the leader before it knows the members' versions
	}
	version = l.entryVersion()
	var known []Call
	var places []int
	for i := range calls {
		switch c := &calls[i]; {
		case c.version() <= version:
			known, places = append(known, *c), append(places, i)
		case c.blocked():
			l.denyBlocked(chunk, c)
		default:
			c.Status = refusal
		}
	}
	if len(known) > 0 {
		l.agree(chunk, known, deadline)
	}
	for i, place := range places {
		calls[place] = known[i]
	}
}

// blocked reports whether the call asks a zero limit, whose answer depends on no state.
func (c *Call) blocked() bool {
	if c.Force || c.Body != nil {
		return false
	}
	for i := 0; c.Op == TakeAll && i < len(c.Parts); i++ {
		if c.Parts[i].Limit.Burst == 0 {
			return true
		}
	}
	return c.Op == Take && c.Limit.Burst == 0 && c.Cost >= 0
}

// denyBlocked answers a blocked call without the leader. An error would make applications
// that fail open admit it.
func (l *Limiter) denyBlocked(chunk *Chunk, c *Call) {
	tab := l.f.Table()
	r := chunk.reader(l, tab, l.looksAt(), l.f.State().Offset)
	c.Status, r.leading = OK, true // any node knows the answer
	operations[c.Op].local(r, c)
}
