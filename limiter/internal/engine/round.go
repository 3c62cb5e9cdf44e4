package engine

import (
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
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
	tx     txn.Txn
	tab    *fsm.Table
	turn   fsm.Turn
	now    int64
	offset int64 // of the calendar
	inExec bool  // the calls of an Exec are being decided
	must   bool  // propose even without effects

	backdated bool // now is the time of a regional admission, and later periods may have totals

	timing  Timing // of the present call
	barrier bool   // a call has administered or flushed: no later one is answered early

	final  []fsm.Effect  // table-wide effects that follow those of tx and end the round
	ids    map[Owner]int // idempotency keys added by this round
	tags   uint64        // charges tracked by this round
	seq    int           // calls decided
	listed int           // records decoded for List, and similar work

	tallies
	unreadable error // of a record that the present call has read

	leading  bool // of a read-only round: this node leads
	optional bool // the present writes are those of a shadow or flag rule

	holds   map[Owner]int // holds added by this round
	metHold bool          // a decision has read live holds
	tree    heldTree

	policyState

	db      *data.DB
	scripts *scripts
	replied int // bytes of replies in the present batch

	next []byte // room for a decision's new state
}

// tallies counts what a round has written, where the table cannot say so yet.
type tallies struct {
	added                            int64 // bytes of records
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

	subkey     []byte               // memory for that of a total
	billed     []record.BilledLimit // memory for the periods of a bill
	refundable bool                 // the present call notes in spent what a refund needs
	spent      []record.Spent
}

func (p *policyState) reset(tx *txn.Txn) {
	*p = policyState{system: tx, steps: p.steps[:0], overridden: p.overridden[:0], banKey: p.banKey, subkey: p.subkey, billed: p.billed}
}

// NewRound returns a round, which can be begun any number of times.
func (e *Engine) NewRound() *Round {
	return &Round{e: e, db: &data.DB{}, scripts: &scripts{}, ids: map[Owner]int{}, holds: map[Owner]int{}, next: make([]byte, 0, 512)}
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
	if b.tab != r.tab { // a snapshot has replaced the table
		c.place(r.tab)
	}
	r.replied = b.replied
	r.chooseTiming(c)
	r.decide(c)
	b.replied, c.timing = r.replied, r.timing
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
	return fsm.AppendEntry(make([]byte, 0, r.tx.Size()+64), r.turn, append(r.tx.Effects(), r.final...))
}

// begin starts a round that writes.
func (r *Round) begin(f *fsm.FSM, turn fsm.Turn) {
	r.tab, r.turn, r.now, r.offset = f.Table(), turn, turn.At, f.State().Offset
	r.must, r.final, r.tallies, r.tags, r.seq, r.listed = false, nil, tallies{}, 0, 0, 0
	r.timing, r.barrier = AfterCommit, false
	clear(r.ids)
	clear(r.holds)
	r.policyState.reset(&r.tx)
	r.tx.Begin(r.tab, r.now)
}

// legacy reports whether some member may not read the record formats of entry version 3.
func (r *Round) legacy() bool { return r.turn.Version < fsm.VersionTxn }

// hasLedger reports whether all members read the record formats of entry version 5.
func (r *Round) hasLedger() bool { return r.turn.Version >= fsm.VersionLedger }

// work estimates the processing that the round has done, in the units of [txn.Txn.Work].
func (r *Round) work() int { return r.tx.Work() + 16*r.listed }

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
	case r.turn.Version < fsm.ReadsEntry && Level(c) > max(1, r.turn.Version) && !c.blocked():
		c.Status = NeedsUpgrade
	default:
		operations[c.Op].exec(r, c)
		r.failed(c)
		r.unreadable = nil
	}
}

// agreed makes the answer of a call wait for an entry, even if the call changed nothing.
func (r *Round) agreed(c *Call) {
	if c.Status == OK {
		r.must, c.changes = true, true
		r.synchronously()
	}
}

// savepoint is all that a round has to restore when it discards writes.
type savepoint struct {
	tx    txn.Savepoint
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

// statusOf maps the result of a write.
func statusOf(err error) Status {
	switch err {
	case nil:
		return OK
	case txn.ErrTooLarge:
		return TooLarge
	}
	return TryAgain // the table changed under the round: this node no longer leads
}

// forever is the expiry of a record that does not expire.
const forever = record.Forever

// load reads a record. Its value is zero if it is absent, and then the expiry is 0. Slices in the
// value are valid until the transaction is used again.
func load[T any](r *Round, tx *txn.Txn, k txn.Key, subkey []byte, decode func([]byte) (T, error)) (v T, expiry int64) {
	b, expiry, found := tx.Get(k, subkey)
	if !found {
		return v, 0
	}
	v, err := decode(b)
	r.decoded(err)
	return v, expiry
}

// decoded takes the error of a decoder. It fails the present call before that can write again.
func (r *Round) decoded(err error) {
	if err != nil {
		r.unreadable = err
	}
}

// failed reports whether the call has failed, or has met a record that cannot be decoded.
func (r *Round) failed(c *Call) bool {
	if r.unreadable != nil && c.Status == OK {
		c.fail(Unsupported, "ERR "+r.unreadable.Error()+"; nothing was changed. Run the same limitd release on all members")
	}
	return c.Status != OK
}

// put writes a record within the bounds on memory and disk. It does nothing if c has
// failed, and fails c if it cannot write.
func (r *Round) put(c *Call, k txn.Key, ident, value []byte, expiry int64) {
	if r.failed(c) {
		return
	}
	size := 0
	r.tx.View(k, ident, func(v txn.Value) { size = v.Len() })
	grown, isNew := len(value)-size, size == 0 && expiry > r.now
	if isNew {
		grown += len(ident)
	}
	if c.Status = r.room(c, k, grown, isNew); c.Status == OK {
		c.Status, c.changes = statusOf(r.tx.Put(k, ident, value, expiry)), true
	}
}

// putUnbounded is put without the bounds. It is for a small record that exists, or that belongs to
// one that does: refusing it would stop counting for a caller who is already known.
func (r *Round) putUnbounded(c *Call, k txn.Key, ident, value []byte, expiry int64) {
	if !r.failed(c) {
		c.Status, c.changes = statusOf(r.tx.Put(k, ident, value, expiry)), true
	}
}

// putBeside is put, without the bounds if the key already has a record.
func (r *Round) putBeside(c *Call, k txn.Key, ident, value []byte, expiry int64) {
	if r.failed(c) {
		return
	}
	r.put(c, k, ident, value, expiry)
	if c.Status == OOM && r.records(k) > 0 {
		c.fail(OK, "")
		r.putUnbounded(c, k, ident, value, expiry)
	}
}

// remove is put for deleting.
func (r *Round) remove(c *Call, k txn.Key, ident []byte) {
	if c.Status == OK {
		c.Status, c.changes = statusOf(r.tx.Delete(k, ident)), true
	}
}
