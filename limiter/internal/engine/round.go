package engine

import (
	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/scripting"
	"limitd/limiter/internal/slot"
	"limitd/limiter/internal/state"
)

// A round is full when it reaches one of these bounds, or [state.RoundWork].
const (
	roundMost  = 32768     // calls, counting those inside transactions
	roundBytes = 256 << 10 // of effects
)

// Round is a transaction in which the leader decides calls, one after the other. Its writes become
// one log entry.
type Round struct {
	deciders
	scripts scripting.Runner
	slots   slot.Records
	e       *Engine

	number  uint64 // names the round in traces
	calls   int    // decided so far
	inExec  bool   // the calls of an Exec are being decided
	replied int    // bytes of the present batch's replies; see call.MaxReplies
}

// NewRound returns a round, which can be begun any number of times.
func (e *Engine) NewRound() *Round {
	r := &Round{e: e}
	r.connect(e, 512)
	cfg := scripting.Config{MaxKey: e.cfg.MaxKey, Subscribers: e.cfg.Subscribers, Unsupported: e.cfg.Unsupported, Refusals: e.cfg.Refusals, Observer: e.cfg.Observer}
	r.scripts = scripting.New(cfg, &r.tx, &r.taker, &r.guard)
	r.slots = slot.New(&r.tx)
	return r
}

// Batch is the state of one batch that lasts across rounds.
type Batch struct {
	ID      call.BatchID // zero unless it is numbered; see Round.Recall
	refused bool         // its slot's record forbids to decide it
	table   *fsm.Table   // the table for which Prepare hashed the calls' keys
	replied int          // see Round.replied
}

// Prepare does what needs no round, so that it can run on the caller's goroutine: it hashes
// keys and matches checks against their policies. It also returns about how many bytes the calls take.
func (e *Engine) Prepare(calls []call.Call) (b Batch, bytes int64) {
	b.table = e.f.Table()
	for i := range calls {
		c := &calls[i]
		c.Status = call.OK
		call.MetaOf(c).Changes = false
		call.MetaOf(c).Recalled = false
		call.Place(c, b.table)
		bytes += call.Size(c)
		if c.Op != call.Check {
			continue
		}
		if doc := e.compiler.Current(); doc != nil {
			_ = call.Plan(c, doc.Policies[string(c.Body.Check.Policy)]) // the round reports the error
		}
	}
	return b, bytes
}

// Begin discards what the round holds and starts it again on the applied state. turn is the header
// of its entry, with its cluster time. number names the round in traces.
func (r *Round) Begin(turn fsm.Turn, number uint64) {
	r.beginOn(r.e.f, turn)
	r.number = number
}

func (r *Round) beginOn(f *fsm.FSM, turn fsm.Turn) {
	r.tx.Begin(f, turn)
	r.reset(0)
	r.guard.View = r.e.Shards.In(&r.tx)
	r.calls = 0
}

// Decide answers the next call of a batch, on the state that the round's earlier calls have
// left. The answer holds once the round's entry is applied; see also [call.Changes].
func (r *Round) Decide(b *Batch, c *call.Call) {
	if b.table != r.tx.Table { // a snapshot has replaced the table
		call.Place(c, r.tx.Table)
	}
	r.replied = b.replied
	r.chooseTiming(c)
	if b.ID.Again { // its record must be committed before the answer, to stop a late first copy
		r.tx.Synchronously()
	}
	r.decide(c)
	b.replied = r.replied
	call.MetaOf(c).Timing = r.tx.Timing
	r.countUnrecorded()
}

// decide answers one call, which may be part of an Exec, and sets its status.
func (r *Round) decide(c *call.Call) {
	meta := call.MetaOf(c)
	meta.Changes = false
	meta.Paid = 0
	c.Repeated = false
	if c.Traced {
		c.Origin = &call.Origin{Base: r.tx.Turn.Base, Term: r.tx.Turn.Term, Round: r.number, Seq: uint64(r.calls), Node: r.e.cfg.Node}
	}
	r.calls++
	err := r.checkSupported(c)
	if err == nil && !r.inExec {
		err = r.guard.Begin(c)
	}
	if err != nil {
		call.SetError(c, err)
		return
	}
	writes := r.tx.Writes()
	err = r.dispatch(c)
	if err == nil {
		err = r.tx.Err() // the call may have read a record that it could not decode
	}
	if err == nil && r.tx.Writes() != writes {
		meta.Changes = true
	}
	call.SetError(c, err)
	r.tx.EndCall()
}

// checkSupported refuses a call that this node, or some other member, does not understand.
func (r *Round) checkSupported(c *call.Call) error {
	if call.MetaOf(c).Undecodable {
		return call.Unsupported
	}
	level := r.tx.Turn.Version // the feature level, which every member supports
	if level >= fsm.ReadsEntry {
		return nil
	}
	if call.Level(c) > max(1, level) && !call.OnZeroLimit(c) {
		return call.NeedsUpgrade
	}
	return nil
}

// countUnrecorded adds the units that a call could not bill to the engine's counter. It runs after
// the call, when they can no longer be rolled back.
func (r *Round) countUnrecorded() {
	if units := r.tx.Pending.Unrecorded; units > 0 {
		r.e.unrecorded.Add(uint64(units))
		r.tx.Pending.Unrecorded = 0
	}
}

// Calls is the number of calls that the round has decided.
func (r *Round) Calls() int { return r.calls }

// Full reports whether further calls should wait for the next round.
func (r *Round) Full() bool { return r.filled(1) }

// filled reports whether the round has used at least 1/n of one of its bounds. After an effect on
// the whole table it is always full, because later calls would not see that effect.
func (r *Round) filled(n int) bool {
	return n*r.tx.Size() >= roundBytes || n*r.tx.TotalWork() >= state.RoundWork || n*r.calls >= roundMost ||
		n*r.tx.Exposed() >= txn.MaxSize/2 || len(r.tx.Final) > 0
}

// NeedsEntry reports whether any answer depends on an entry being committed.
func (r *Round) NeedsEntry() bool { return r.tx.NeedsEntry || len(r.tx.Final) > 0 || r.tx.Size() > 0 }

// Entry returns the round's effects as a log entry, in new memory. No entry may be in flight.
func (r *Round) Entry() []byte {
	r.tx.Seal()
	return fsm.AppendEntry(make([]byte, 0, r.tx.Size()+64), r.tx.Turn, r.effects())
}

func (r *Round) effects() []fsm.Effect { return append(r.tx.Effects(), r.tx.Final...) }
