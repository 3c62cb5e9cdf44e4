package engine

import (
	"encoding/binary"
	"math"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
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

	timing  Timing // of the present call
	barrier bool   // a call has administered or flushed: no later one is answered early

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
	doc     *Document // nil until it is read
	version int64     // of doc
	share   int64     // for on_error = "local": what limits are divided by; otherwise 0

	patience time.Duration // for a document that is being compiled; see Compiler

	// In a local pass, the state is committed and has all decisions from before this time. Otherwise 0.
	appliedAt int64

	overrides, signals int    // added by this round
	bans, grants       int    // likewise
	banKey             []byte // memory for looking up bans
	steps              []step
	overridden         []algo.Limit // memory of the steps' overridden and anchored limits
}

func (p *policyState) reset(tx *txn.Txn) {
	*p = policyState{system: tx, steps: p.steps[:0], overridden: p.overridden[:0], banKey: p.banKey}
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
}

// Calls is the number of calls that the round has decided.
func (r *Round) Calls() int { return r.seq }

// NeedsEntry reports whether any answer depends on an entry being committed.
func (r *Round) NeedsEntry() bool { return r.must || r.final != nil || r.tx.Size() > 0 }

// Entry returns the round's effects as a log entry, in new memory. No entry may be in flight.
func (r *Round) Entry() []byte {
	r.tx.Seal()
	return fsm.AppendEntry(make([]byte, 0, r.tx.Size()+64), r.turn, append(r.tx.Effects(), r.final...))
}

// begin starts a round that writes.
func (r *Round) begin(f *fsm.FSM, turn fsm.Turn) {
	r.tab, r.turn, r.now, r.offset = f.Table(), turn, turn.At, f.State().Offset
	r.must, r.final, r.added, r.tags, r.seq, r.listed = false, nil, 0, 0, 0, 0
	r.timing, r.barrier = AfterCommit, false
	clear(r.ids)
	clear(r.holds)
	r.policyState.reset(&r.tx)
	r.tx.Begin(r.tab, r.now)
}

// legacy reports whether some member may not read the record formats of entry version 3.
func (r *Round) legacy() bool { return r.turn.Version < fsm.VersionTxn }

// work estimates the processing that the round has done, in the units of [txn.Txn.Work].
func (r *Round) work() int { return r.tx.Work() + 16*r.listed }

// Full reports whether further calls should wait for the next round.
func (r *Round) Full() bool { return r.filled(1) }

// filled reports whether the round has used the n-th part of one of its bounds.
func (r *Round) filled(n int) bool {
	return n*r.tx.Size() >= roundBytes || n*r.work() >= roundWork || n*r.seq >= roundMost || n*r.tx.Exposed() >= txn.MaxSize/2 || r.final != nil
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
	}
}

// agreed makes the answer of a call wait for an entry, even if the call changed nothing.
func (r *Round) agreed(c *Call) {
	if c.Status == OK {
		r.must, c.changes = true, true
		r.synchronously()
	}
}

// atomically runs fn and discards its writes if it fails the call.
func (r *Round) atomically(c *Call, fn func()) {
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

// Namespaces that clients cannot select. FORMAT.md describes their records.
const (
	holdSpace     = 32  // added to a namespace for the holds on its limits
	policySpace   = 48  // counters of policy rules
	eventSpace    = 250 // FLUSHALL keeps this one and the following
	meterSpace    = 251 // totals of calendar periods
	creditSpace   = 252
	banSpace      = 253
	overrideSpace = 254
	systemSpace   = 255 // policy documents, signals and adapted limits
)

// Subkeys of the records that belong to no limit.
var (
	pageIdent    = []byte{240}
	blockIdent   = []byte{241}
	gapIdent     = []byte{242}
	ratioIdent   = []byte{243}
	versionIdent = []byte{244}
	textIdent    = []byte{245}
	levelIdent   = []byte{246}
	profileIdent = []byte{250}
	receiptIdent = []byte{249}
	signalIdent  = []byte{fsm.CountedIdent, 3}
)

// holdIdent and overrideIdent are counted by the table, for each owner and each rule.
func holdIdent(o Owner) []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, 10), fsm.CountedIdent, 1), uint64(o))
}

func overrideIdent(scopeHash uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, 10), fsm.CountedIdent, 2), scopeHash)
}

// forever is the expiry of a record that does not expire.
const forever = math.MaxInt64

// getNumbers reads a record of varints. The numbers are 0 if it is absent.
func getNumbers(tx *txn.Txn, k txn.Key, ident []byte, into ...*int64) bool {
	b, _, ok := tx.Get(k, ident)
	r := frameReader{b: b}
	for _, n := range into {
		*n = r.varint()
	}
	return ok
}

// put writes a record within the bounds on memory and disk. It does nothing if c has
// failed, and fails c if it cannot write.
func (r *Round) put(c *Call, k txn.Key, ident, value []byte, expiry int64) {
	if c.Status != OK {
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

// remove is put for deleting.
func (r *Round) remove(c *Call, k txn.Key, ident []byte) {
	if c.Status == OK {
		c.Status, c.changes = statusOf(r.tx.Delete(k, ident)), true
	}
}
