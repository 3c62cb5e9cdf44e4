package engine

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

// View is what a node knows about its own state.
type View struct {
	Now     int64 // a cluster time that is not ahead
	Leading bool
	Current bool     // it leads, and its applied state reflects every answered call
	Backlog *Backlog // for the checks that a non-voter admits; may be nil
}

// Reader is the memory for local answers. The zero value is ready for one goroutine at a time.
type Reader struct{ r *Round }

// AnswerLocally answers the calls at the front that need no round, and returns their number.
// A denial stays true whatever is in flight, since that can only consume. The leader answers
// reads too, and a non-voter admits the checks of regional policies.
func (e *Engine) AnswerLocally(in *Reader, calls []Call, v View) int {
	if in.r == nil || in.r.e != e {
		in.r = e.newRound(stateRoom)
	}
	r, offset := in.r, int64(0)
	if dated(calls) {
		offset = e.f.State().Offset
	}
	r.leading = v.Leading
	appliedAt := e.f.Time() // before the table, which may be replaced
	r.beginReadOnly(e.f.Table(), v.Now, offset)
	r.appliedAt = appliedAt
	defer r.beginReadOnly(nil, 0, 0) // an idle reader must not keep a replaced table alive
	i := 0
	for ; i < len(calls); i++ {
		c := &calls[i]
		if r.regional(c, &v) {
			if !r.checkRegionally(c, v.Backlog) {
				break
			}
			c.deniedLocally = !c.Verdict.Allowed
			continue
		}
		if len(c.ID) > 0 && !c.NewID || c.Force || c.namesHold() {
			break // whether it was charged before is known for certain in a round
		}
		if v.Leading && !v.Current && c.ReadOnly() {
			break // a successor may have answered calls already
		}
		local := operations[c.Op].local
		if local == nil || !local(r, c) {
			break
		}
		if r.tx.Err() != nil {
			break // a round reports it
		}
		if r.counters.MetHold() {
			break // holds end all the time and span several records, so only a round sees them whole
		}
		if c.Traced {
			c.Origin = &Origin{Node: e.cfg.Node}
		}
		c.deniedLocally = !c.Verdict.Allowed
	}
	return i
}

// DenyZeroLimit answers a call on a zero limit, which depends on no state, and reports
// whether it is one.
func (e *Engine) DenyZeroLimit(c *Call, now int64) bool {
	if !c.blocked() {
		return false
	}
	r := e.reader(now)
	c.Status, r.leading = OK, true
	return operations[c.Op].local(r, c)
}

// reader returns a new read-only round on the applied state.
func (e *Engine) reader(now int64) *Round {
	r := e.newRound(0)
	r.beginReadOnly(e.f.Table(), now, e.f.State().Offset)
	return r
}

func (r *Round) beginReadOnly(tab *fsm.Table, now, offset int64) {
	r.tx.BeginReadOnly(tab, now, offset)
	r.counters.Reset()
	r.policyState.reset(&r.tx.Txn)
}

// stands reports whether a verdict that was reached without writing is the answer. A
// follower's time is a lower bound, so it leaves peeks to the leader, and denials that are
// over in a moment.
func (r *Round) stands(v *algo.Verdict, peek bool) bool {
	if r.leading {
		return peek || !v.Allowed
	}
	return !peek && !v.Allowed && (v.RetryAfter == algo.Never || v.RetryAfter >= followerMargin)
}

// readLocally is the local column of the operations that only read.
func (r *Round) readLocally(c *Call) bool {
	if r.leading {
		c.place(r.tx.Table)
		operations[c.Op].exec(r, c)
	}
	return r.leading
}

// dated says that a call asks for a calendar window.
func dated(calls []Call) bool {
	for i := range calls {
		call := &calls[i]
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
