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
	var room [stateRoom]byte
	i := 0
loop:
	for ; i < len(calls); i++ {
		c := &calls[i]
		if len(c.ID) > 0 || c.Force || c.namesHold() {
			break // whether it was charged before is known for certain in a round
		}
		if leading && !current && c.ReadOnly() {
			break // a successor may have answered calls already
		}
		switch c.Op {
		case Take:
			if c.Cost < 0 || (c.Cost == 0 || c.Peek) && !leading {
				break loop
			}
			c.hash = tab.Hash(c.NS, c.Key)
			var v algo.Verdict
			var e algo.Effect
			if c.Peek || c.Limit.Algorithm == algo.Log || c.Cost == 0 || c.Limit.Algorithm != algo.Throttle && r.mayHold(c.NS) {
				v = r.peek(c.key(), &c.Limit, c.Cost)
			} else { // the same, written out: this is what a flood of denials does
				state, expiry, found := tab.Get(c.hash, c.NS, c.Key, c.Limit.Ident(), room[:0])
				if !found || expiry <= now {
					state = nil
				}
				c.Limit.DecideInto(&v, &e, state, now, offset, c.Cost, r.next)
			}
			if !c.Peek && (v.Allowed && c.Cost > 0 || !answersAlone(&v, leading, false)) {
				break loop
			}
			c.Verdict = v
			c.At = now
		case TakeAll: // one limit that denies is enough
			c.place(tab)
			r.peekParts(c.NS, c.Parts, nil)
			if c.conclude(); c.Verdict.Allowed && !c.Peek || !answersAlone(&c.Verdict, leading, c.Peek) {
				break loop
			}
			c.At = now
		case Lease:
			if c.place(tab); r.peekLease(c) || !answersAlone(&c.Verdict, leading, false) {
				break loop
			}
		case Check:
			r.peekCheck(c)
			if c.Status != OK || c.Verdict.Allowed && !c.Peek || r.anySpent(c) || !answersAlone(&c.Verdict, leading, c.Peek) {
				c.fail(OK, "") // an error may come from an old document
				break loop
			}
		case Exec, Command: // these need one consistent state, which only a round has
			break loop
		default:
			if !leading || !c.ReadOnly() {
				break loop
			}
			c.place(tab)
			if operations[c.Op].exec(r, c); !r.metHold {
				continue
			}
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

// answersAlone says whether a node may give the verdict, which changes nothing, by
// its own. A follower's time is a lower bound: it leaves peeks to the leader, and
// denials that are over in a moment.
func answersAlone(v *algo.Verdict, leading, peeks bool) bool {
	if leading {
		return true
	}
	return !peeks && !v.Allowed && (v.RetryAfter == algo.Never || v.RetryAfter >= followerMargin)
}

// dated says that a call of the chunk asks for a calendar window.
func (c *Chunk) dated() bool {
	for i := range c.Calls {
		call := &c.Calls[i]
		if call.Limit.Dated() || call.Op == List || call.Op == Check {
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
