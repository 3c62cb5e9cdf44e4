package engine

import (
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

const (
	roundMost  = 32768     // most calls of one round, counting those inside transactions
	roundBytes = 256 << 10 // a round is full when its effects have about this size
	roundWork  = 1 << 18   // or when it has done this much work, see Round.work
)

// Round is the context in which operations run: a transaction at one cluster time. The
// leader's rounds write to it; local answers use a read-only one.
type Round struct {
	e      *Engine
	number uint64 // for Origin.Round
	inExec bool   // the calls of an Exec are being decided
	must   bool   // propose even without effects

	tx       state.Tx
	counters counter.Counters
	ledger   ledger.Ledger

	final []fsm.Effect  // table-wide effects that follow those of tx and end the round
	ids   map[Owner]int // idempotency keys added by this round
	holds map[Owner]int // holds added by this round
	seq   int           // calls decided
	tallies

	leading bool // of a read-only round: this node leads

	policyState

	db      *data.DB
	scripts *scripts
	replied int // bytes of replies in the present batch
}

// tallies counts what a round has written, where the table cannot say so yet.
type tallies struct {
	overrides, signals, bans, grants int
	unrecorded                       int64 // units of the present call that no total could take
}

// policyState is what a round needs to decide checks.
type policyState struct {
	system  *txn.Txn  // reads documents, overrides and signals; the round's own, unless share is set
	doc     *Document // nil until it is read
	version int64     // of doc
	share   int64     // for on_error = "local": what limits are divided by; otherwise 0

	patience time.Duration // for a document that is being compiled; see Compiler

	// In a local pass, the state is committed and has all decisions from before this time. Otherwise 0.
	appliedAt int64

	banKey     []byte // memory for looking up bans
	steps      []step
	overridden []algo.Limit // memory of the steps' overridden and anchored limits

	billed     []record.BilledLimit // memory for the periods of a bill
	refundable bool                 // the present call notes in spent what a refund needs
	spent      []record.Spent
}

func (p *policyState) reset(tx *txn.Txn) {
	*p = policyState{system: tx, steps: p.steps[:0], overridden: p.overridden[:0], banKey: p.banKey, billed: p.billed}
}

// NewRound returns a round, which can be begun any number of times.
func (e *Engine) NewRound() *Round {
	r := e.newRound(512)
	r.db, r.scripts = &data.DB{}, &scripts{}
	r.ids, r.holds = map[Owner]int{}, map[Owner]int{}
	return r
}

// newRound returns a round that can only read, with that many bytes of scratch space.
func (e *Engine) newRound(scratch int) *Round {
	r := &Round{e: e, tx: state.Tx{Config: &e.bounds, Scratch: make([]byte, 0, scratch)}}
	r.counters = counter.New(&r.tx)
	r.ledger = ledger.New(&r.tx, &r.counters)
	return r
}

// Batch is what a sequence of calls carries from one round to the next.
type Batch struct {
	tab     *fsm.Table // whose Hash the calls carry
	replied int        // see Round.replied
}

// Prepare does what needs no round, so that it can run on the caller's goroutine: it hashes
// keys and plans checks. It also returns about how many bytes the calls take.
func (e *Engine) Prepare(calls []Call) (b Batch, bytes int64) {
	b.tab = e.f.Table()
	for i := range calls {
		c := &calls[i]
		c.Status, c.changes = OK, false
		c.place(b.tab)
		bytes += c.size()
		if c.Op == Check {
			if doc := e.docs.Current(); doc != nil {
				c.plan(doc.Policies[string(c.Body.Check.Policy)]) // the round reports the error
			}
		}
	}
	return b, bytes
}

// Begin discards what the round holds and starts it again on the applied state. number names
// it in traces.
func (r *Round) Begin(turn fsm.Turn, number uint64) {
	r.begin(r.e.f, turn)
	r.number = number
}

// Decide answers the next call of a batch, on the state that the round's earlier calls have
// left. The answer holds once the round's entry is applied; see also [Changes].
func (r *Round) Decide(b *Batch, c *Call) {
	if b.tab != r.tx.Table { // a snapshot has replaced the table
		c.place(r.tx.Table)
	}
	r.replied = b.replied
	r.chooseTiming(c)
	r.decide(c)
	b.replied, c.timing = r.replied, r.tx.Timing
	r.countUnrecorded()
}

// countUnrecorded ends a call, whose writes can no longer be rolled back.
func (r *Round) countUnrecorded() {
	if r.unrecorded > 0 {
		r.e.unrecorded.Add(uint64(r.unrecorded))
		r.unrecorded = 0
	}
}

// Calls is the number of calls that the round has decided.
func (r *Round) Calls() int { return r.seq }

// NeedsEntry reports whether any answer depends on an entry being committed.
func (r *Round) NeedsEntry() bool { return r.must || len(r.final) > 0 || r.tx.Size() > 0 }

// Entry returns the round's effects as a log entry, in new memory. No entry may be in flight.
func (r *Round) Entry() []byte {
	r.tx.Seal()
	return fsm.AppendEntry(make([]byte, 0, r.tx.Size()+64), r.tx.Turn, append(r.tx.Effects(), r.final...))
}

// begin starts a round that writes.
func (r *Round) begin(f *fsm.FSM, turn fsm.Turn) {
	r.tx.Begin(f, turn)
	r.counters.Reset()
	r.must, r.final, r.tallies, r.seq = false, nil, tallies{}, 0
	clear(r.ids)
	clear(r.holds)
	r.policyState.reset(&r.tx.Txn)
}

// work estimates the processing that the round has done, in the units of [txn.Txn.Work].
func (r *Round) work() int { return r.tx.Work() + 16*r.tx.Listed }

// Full reports whether further calls should wait for the next round.
func (r *Round) Full() bool { return r.filled(1) }

// filled reports whether the round has used the n-th part of one of its bounds.
func (r *Round) filled(n int) bool {
	return n*r.tx.Size() >= roundBytes || n*r.work() >= roundWork || n*r.seq >= roundMost || n*r.tx.Exposed() >= txn.MaxSize/2 || len(r.final) > 0
}

// decide answers one call, which may be part of a transaction.
func (r *Round) decide(c *Call) {
	c.Status, c.Detail, c.changes, c.Repeated, c.paid = OK, "", false, false, 0
	r.trace(c)
	r.seq++
	switch {
	case c.undecodable:
		c.Status = Unsupported
	case r.tx.Turn.Version < fsm.ReadsEntry && Level(c) > max(1, r.tx.Turn.Version) && !c.blocked():
		c.Status = NeedsUpgrade
	default:
		writes := r.tx.Writes()
		operations[c.Op].exec(r, c)
		if !r.failed(c) && r.tx.Writes() != writes {
			c.changes = true
		}
		r.tx.EndCall()
	}
}

// agreed makes the answer of a call wait for an entry, even if the call changed nothing.
func (r *Round) agreed(c *Call) {
	if c.Status == OK {
		r.must, c.changes = true, true
		r.tx.Synchronously()
	}
}

// savepoint is all that a round has to restore when it discards writes.
type savepoint struct {
	tx    state.Savepoint
	final int
	tallies
}

// savepoint opens one. End it with r.tx.Release or rollback, innermost first.
func (r *Round) savepoint() savepoint {
	return savepoint{tx: r.tx.Savepoint(), final: len(r.final), tallies: r.tallies}
}

func (r *Round) rollback(sp savepoint) {
	r.tx.Rollback(sp.tx)
	r.tallies, r.final = sp.tallies, r.final[:sp.final]
	r.doc = nil // it may have been replaced
}

// atomically runs fn and discards its writes if it fails the call.
func (r *Round) atomically(c *Call, fn func()) {
	sp := r.savepoint()
	fn()
	if r.failed(c) {
		r.rollback(sp)
		c.changes = false
		return
	}
	r.tx.Release()
}

// forever is the expiry of a record that does not expire.
const forever = record.Forever

// loadSystem is [state.Load] for a record that r.system reads.
func loadSystem[T any](r *Round, k txn.Key, subkey []byte, decode func([]byte) (T, error)) (v T, expiry int64) {
	b, expiry, found := r.system.Get(k, subkey)
	if !found {
		return v, 0
	}
	v, err := decode(b)
	r.tx.Decoded(err)
	return v, expiry
}

// failed reports whether the call has failed, or has met a record that cannot be decoded.
func (r *Round) failed(c *Call) bool {
	c.failOn(r.tx.Err())
	return c.Status != OK
}

// classOf says how much memory the writes of a call may use.
func (r *Round) classOf(c *Call) state.Class {
	switch {
	case c.Op == Settle, r.share > 0: // the counters of on_error = "local" have their own bound
		return state.Unbounded
	case c.Op == Command:
		return state.Admin
	case c.Op == Check:
		return state.Enforced
	}
	return state.Ordinary
}

// classFor is classOf for the counters of a rule, which is optional if it is not enforced.
func (r *Round) classFor(c *Call, optional bool) state.Class {
	class := r.classOf(c)
	if optional && class == state.Enforced {
		return state.Ordinary
	}
	return class
}

// put writes a record within the bounds on memory and disk. It does nothing if c has
// failed, and fails c if it cannot write.
func (r *Round) put(c *Call, k txn.Key, subkey, value []byte, expiry int64) {
	if c.Status == OK {
		c.failOn(r.tx.Store(r.classOf(c), k, subkey, value, expiry))
	}
}

// putUnbounded is put without the bounds.
func (r *Round) putUnbounded(c *Call, k txn.Key, subkey, value []byte, expiry int64) {
	if c.Status == OK {
		c.failOn(r.tx.StoreUnbounded(k, subkey, value, expiry))
	}
}

// remove is put for deleting.
func (r *Round) remove(c *Call, k txn.Key, subkey []byte) {
	if c.Status == OK {
		c.failOn(r.tx.Remove(k, subkey))
	}
}
