package engine

import (
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/regional"
)

// View is what a node knows about its own state.
type View struct {
	Now     int64 // a cluster time that is not ahead of the leader's
	Leading bool
	Current bool              // it leads with the exclusive lease, and has applied every answered call
	Backlog *regional.Backlog // for the checks that a non-voter admits; may be nil
}

// Reader holds the buffers that AnswerLocally reuses. The zero value is ready for one goroutine at a time.
type Reader struct{ local *localDeciders }

// localDeciders decide in a read-only transaction.
type localDeciders struct {
	deciders
	admitter regional.Admitter
	e        *Engine
}

// localScratch is the scratch space of a Reader, which is enough for the state of most limits.
const localScratch = 64

func (e *Engine) newLocalDeciders() *localDeciders {
	d := &localDeciders{e: e}
	d.connect(e, localScratch)
	d.admitter = regional.Admitter{Parts: d.parts(), Checker: &d.checker, Replica: e.f}
	return d
}

// AnswerLocally answers calls from the applied state, in order, until one needs a round. It returns
// how many it has answered. The node must have a read lease.
//
// Any node can deny, because later charges only use up more. It can miss a refund or a reset through
// another node, for as long as the read lease allows. After one through this node, package limiter
// does not call AnswerLocally until that is applied here.
//
// The leader also answers reads if v.Current is set, and a non-voter admits the checks of regional policies.
func (e *Engine) AnswerLocally(in *Reader, calls []call.Call, v View) int {
	if in.local == nil || in.local.e != e {
		in.local = e.newLocalDeciders()
	}
	d := in.local
	var offset int64
	if anyDated(calls) { // reading the calendar's offset has a cost, and most calls do not need it
		offset = e.f.State().Offset
	}
	appliedAt := e.f.Time() // read before the table, so that the table has everything up to this time
	d.beginReadOnly(e.f.Table(), v.Now, offset, appliedAt)
	defer d.beginReadOnly(nil, 0, 0, 0) // an idle reader must not keep a replaced table alive
	d.guard.View = e.Shards.In(&d.tx)
	for i := range calls {
		c := &calls[i]
		call.SetError(c, nil) // it may have failed in an earlier attempt
		if d.guard.Begin(c) != nil || !d.answer(c, &v) {
			return i
		}
		call.MetaOf(c).DeniedLocally = !c.Verdict.Allowed
	}
	return len(calls)
}

func anyDated(calls []call.Call) bool {
	for i := range calls {
		if call.Dated(&calls[i]) {
			return true
		}
	}
	return false
}

// answer reports whether it could answer a call without a round.
func (d *localDeciders) answer(c *call.Call, v *View) bool {
	if v.Backlog != nil && !v.Leading && d.admitter.Applies(c, v.Backlog) {
		return d.admitter.Check(c, v.Backlog)
	}
	if len(c.ID) > 0 && !c.NewID {
		return false // only a round knows for certain whether the ID was charged before
	}
	if c.Force || call.NamesHold(c) {
		return false // a forced call always writes, and a call with a hold may be a repeat
	}
	if v.Leading && !v.Current && c.ReadOnly() {
		return false // the read could miss a call that has been answered
	}
	if !d.decideLocally(c, v.Leading) {
		return false
	}
	if d.tx.Err() != nil {
		return false // a round reports the record that could not be decoded
	}
	if d.counters.MetHold() {
		return false // holds end all the time and span several records, so only a round sees them whole
	}
	if c.Traced {
		c.Origin = &call.Origin{Node: d.e.cfg.Node}
	}
	return true
}

// decideLocally is dispatch for a read-only transaction. It reports whether the answer stands.
func (d *deciders) decideLocally(c *call.Call, leading bool) bool {
	switch c.Op {
	case call.Take:
		return d.taker.TakeLocally(c, leading)
	case call.TakeAll:
		return d.taker.TakeAllLocally(c, leading)
	case call.Lease:
		return d.taker.LeaseLocally(c, leading)
	case call.Check:
		return d.checker.CheckLocally(c, leading)
	case call.Exists, call.Type, call.TTL, call.List:
		if leading {
			call.Place(c, d.tx.Table)
			call.SetError(c, d.taker.Read(c))
		}
		return leading
	}
	return false
}

// DenyZeroLimit answers a call on a zero limit, which depends on no state, and reports
// whether it is one.
func (e *Engine) DenyZeroLimit(c *call.Call, now int64) bool {
	if !call.OnZeroLimit(c) {
		return false
	}
	c.Status = call.OK
	return e.read(now).decideLocally(c, true)
}
