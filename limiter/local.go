package limiter

import (
	"time"

	"limitd/algo"
	"limitd/fsm"
)

// followerMargin: a follower's time is a lower bound, so a wait shorter than
// this is left to the leader, who knows it exactly.
const followerMargin = int64(20 * time.Millisecond)

// stateRoom is the room for a state, and for a decision's new state, that needs
// no allocation.
const stateRoom = 64

// answerAlone answers the calls at the front that need no agreement and returns
// how many that were. Denials stay true whatever is in flight, since that can
// only consume; they are given only in touch with the majority. The leader
// answers reads that way too.
func (l *Limiter) answerAlone(chunk *Chunk) int {
	calls := chunk.Calls
	now, ok := l.r.Touch()
	if !ok {
		return 0
	}
	leading := l.r.Leading()
	current := leading && l.failover.ConfirmLeader(0)
	index := l.f.Applied()
	if !current && l.fence.Load() > index {
		return 0 // this node freed capacity and has not applied that yet
	}
	tab := l.f.Table()
	offset := int64(0)
	if chunk.dated() {
		offset = l.f.State().Offset
	}
	r := chunk.reader(l, tab, now, offset)
	r.patience = briefly             // then the leader decides
	defer r.beginReadOnly(nil, 0, 0) // an idle chunk must not keep a replaced table alive
	r.leading = leading
	i := 0
	for ; i < len(calls); i++ {
		c := &calls[i]
		if len(c.ID) > 0 || c.Force || c.namesHold() {
			break // whether it was charged before is known for certain in a round
		}
		if leading && !current && c.ReadOnly() {
			break // a successor may have answered calls already
		}
		local := operations[c.Op].local
		if local == nil || !local(r, c) {
			break
		}
		if r.metHold {
			break // holds end all the time and span several records, so only a round sees them whole
		}
		if c.Traced {
			c.Origin = &Origin{Node: l.cfg.Node}
		}
		c.deniedLocally = !c.Verdict.Allowed
	}
	if l.cfg.Trace != nil && i > 0 {
		l.traceLocal(calls[:i], now, index, l.f.Applied(), leading)
	}
	return i
}

// reader returns the chunk's read-only round on the applied state.
func (c *Chunk) reader(l *Limiter, tab *fsm.Table, now, offset int64) *round {
	if c.local == nil {
		c.local = &round{next: make([]byte, 0, stateRoom)}
	}
	c.local.l = l
	c.local.beginReadOnly(tab, now, offset)
	c.local.patience = untilCompiled
	return c.local
}

// reader returns a new read-only round on the applied state.
func (l *Limiter) reader() *round {
	return new(Chunk).reader(l, l.f.Table(), l.looksAt(), l.f.State().Offset)
}

func (r *round) beginReadOnly(tab *fsm.Table, now, offset int64) {
	r.tab, r.now, r.offset, r.metHold = tab, now, offset, false
	r.policyState.reset(&r.tx)
	r.tx.BeginReadOnly(tab, now)
}

// stands reports whether a verdict that was reached without writing is the answer. A
// follower's time is a lower bound, so it leaves peeks to the leader, and denials that are
// over in a moment.
func (r *round) stands(v *algo.Verdict, peek bool) bool {
	if r.leading {
		return peek || !v.Allowed
	}
	return !peek && !v.Allowed && (v.RetryAfter == algo.Never || v.RetryAfter >= followerMargin)
}

// readLocally is the local column of the operations that only read.
func (r *round) readLocally(c *Call) bool {
	if r.leading {
		c.place(r.tab)
		operations[c.Op].exec(r, c)
	}
	return r.leading
}

// dated says that a call of the chunk asks for a calendar window.
func (c *Chunk) dated() bool {
	for i := range c.Calls {
		call := &c.Calls[i]
		if call.Limit.Dated() || operations[call.Op].dated {
			return true
		}
		for j := range call.Parts {
			if call.Parts[j].Limit.Dated() {
				return true
			}
		}
	}
	return false
}
