package limiter

import (
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/data"
	"limitd/internal/txn"
)

// round is the context in which operations run: a transaction at one cluster time. The
// leader's rounds write to it; local answers use a read-only one.
type round struct {
	l      *Limiter
	tx     txn.Txn
	tab    *fsm.Table
	turn   fsm.Turn
	now    int64
	offset int64 // of the calendar
	inExec bool  // the calls of an Exec are being decided
	must   bool  // propose even without effects

	final  []fsm.Effect  // table-wide effects that follow those of tx and end the round
	added  int64         // bytes of records that the table does not hold yet
	ids    map[Owner]int // idempotency keys added by this round
	tags   uint64        // charges tracked by this round
	seq    int           // calls decided
	listed int           // records decoded for List, and similar work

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

// policyState is what a round needs to decide checks.
type policyState struct {
	system  *txn.Txn  // reads documents, overrides and signals; the round's own, unless share is set
	doc     *compiled // nil until it is read
	version int64     // of doc
	share   int64     // for on_error = "local": what limits are divided by; otherwise 0

	patience time.Duration // for a document that is being compiled; see compiled.await

	overrides, signals int // added by this round
	steps              []step
	overridden         []algo.Limit // memory of the steps' overrides
}

func (p *policyState) reset(tx *txn.Txn) {
	*p = policyState{system: tx, steps: p.steps[:0], overridden: p.overridden[:0]}
}

func (l *Limiter) newRound() *round {
	return &round{l: l, db: &data.DB{}, scripts: &scripts{}, ids: map[Owner]int{}, holds: map[Owner]int{}, next: make([]byte, 0, 512)}
}

// begin starts a round that writes.
func (r *round) begin(f *fsm.FSM, turn fsm.Turn) {
	r.tab, r.turn, r.now, r.offset = f.Table(), turn, turn.At, f.State().Offset
	r.must, r.final, r.added, r.tags, r.seq, r.listed = false, nil, 0, 0, 0, 0
	clear(r.ids)
	clear(r.holds)
	r.policyState.reset(&r.tx)
	r.tx.Begin(r.tab, r.now)
}

// legacy reports whether some member may not read the record formats of entry version 3.
func (r *round) legacy() bool { return r.turn.Version < fsm.VersionTxn }

// work estimates the processing that the round has done, in the units of [txn.Txn.Work].
func (r *round) work() int { return r.tx.Work() + 16*r.listed }

// full reports whether further calls should wait for the next round.
func (r *round) full() bool {
	return r.tx.Size() >= roundBytes || r.work() >= roundWork || r.seq >= roundMost || r.final != nil
}

// decide answers one call.
func (r *round) decide(c *Call) {
	c.Status, c.Detail, c.changes, c.Repeated, c.paid = OK, "", false, false, 0
	r.trace(c)
	r.seq++
	switch {
	case c.undecodable:
		c.Status = Unsupported
	case r.turn.Version < fsm.ReadsEntry && c.version() > max(1, r.turn.Version) && !c.blocked():
		c.Status = NeedsUpgrade
	default:
		operations[c.Op].exec(r, c)
	}
}

// agreed makes the answer of a call wait for an entry, even if the call changed nothing.
func (r *round) agreed(c *Call) {
	if c.Status == OK {
		r.must, c.changes = true, true
	}
}

// atomically runs fn and discards its writes if it fails the call.
func (r *round) atomically(c *Call, fn func()) {
	sp, added := r.tx.Savepoint(), r.added
	if fn(); c.Status == OK {
		r.tx.Release()
		return
	}
	r.tx.Rollback(sp)
	r.added, r.doc, c.changes = added, nil, false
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
