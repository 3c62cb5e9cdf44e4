package engine

import (
	"maps"
	"strconv"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Asynchronous calls are answered before their entry commits. This file decides which calls
// qualify, and lets a round stay open above the one in flight. The bounds that need a clock
// are the caller's.

// Timing says when the answer of a decided call may leave.
type Timing = state.Timing

const (
	AfterCommit = state.AfterCommit
	Early       = state.Early
	OverAmount  = state.OverAmount
)

// TimingOf returns the timing of a call that a round has decided.
func TimingOf(c *Call) Timing { return c.timing }

// Asynchronous reports whether all the calls are expected to be. Only such calls may be decided
// in a round above another. The round has the last word; see [TimingOf].
func (e *Engine) Asynchronous(calls []Call) bool {
	doc := e.docs.Current()
	for i := range calls {
		if !calls[i].asynchronous(calls[i].Async, doc) {
			return false
		}
	}
	return true
}

// asynchronous reports whether the call asks for an early answer, and is of a kind that can have one.
// wanted is the Async of the call, or of its Exec.
func (c *Call) asynchronous(wanted bool, doc *Document) bool {
	if c.Op == Check && doc != nil {
		if p := doc.Policies[string(c.Body.Check.Policy)]; p != nil && p.Durability != policy.Inherit {
			wanted = p.Durability == policy.Async
		}
	}
	if c.Op == Exec {
		// A WATCH only guards the other calls.
		guards := func(s *Call) bool { return s.Op == Command && s.command() == commands[CommandUnchanged] }
		return (wanted || c.anySub(func(s *Call) bool { return !guards(s) })) &&
			!c.anySub(func(s *Call) bool { return !guards(s) && !s.asynchronous(wanted, doc) })
	}
	early := operations[c.Op].early
	return wanted && early != nil && early(c) && !c.namesHold()
}

// chooseTiming is called before a call is decided. The decision may delay its answer.
func (r *Round) chooseTiming(c *Call) {
	var doc *Document
	if c.Op == Check || c.Op == Exec {
		doc = r.document()
	}
	r.tx.Timing = AfterCommit
	if r.tx.Turn.Version >= fsm.VersionAsync && !r.tx.Barrier && c.asynchronous(c.Async, doc) {
		r.tx.Timing = Early
	}
}

// uncommitted reports whether a stored answer may yet be lost. Its repeat then waits for the
// commit, because the first call may be waiting for it too.
func (r *Round) uncommitted(k txn.Key, ident []byte) bool {
	changed := r.tx.Changed(k, ident)
	if changed {
		r.tx.Synchronously()
	}
	return changed
}

// Stackable reports whether a round can begin above this one. It cannot after administration
// or a flush, whose effects are not only records.
func (r *Round) Stackable() bool { return !r.tx.Barrier }

// BeginAbove starts the round on the state that below will leave, whose Entry has been taken.
// If that is applied, call Rebase. Otherwise the round is worthless.
func (r *Round) BeginAbove(below *Round, number uint64) {
	r.Begin(below.tx.Turn, number)
	r.tx.Stack(&below.tx)
	r.counters.Stack(&below.counters)
	r.scripts = below.scripts
	maps.Copy(r.ids, below.ids)
	maps.Copy(r.holds, below.holds)
}

// Rebase continues the round on the table, which now holds the effects of below.
func (r *Round) Rebase(below *Round, turn fsm.Turn) {
	r.tx.Unstack(&below.tx, turn)
	subtract(r.ids, below.ids)
	subtract(r.holds, below.holds)
	r.Advance(turn.At)
}

func subtract(from, counts map[Owner]int) {
	for owner, n := range counts {
		if from[owner] -= n; from[owner] == 0 {
			delete(from, owner)
		}
	}
}

// Advance moves the time of the round's further calls, and of its entry, forward.
func (r *Round) Advance(now int64) {
	if now > r.tx.Now && len(r.final) == 0 {
		r.tx.Advance(now)
	}
}

// Turn is what the round's entry is decided on.
func (r *Round) Turn() fsm.Turn { return r.tx.Turn }

// HalfFull reports whether the rest of the round should be kept for calls that have queued.
func (r *Round) HalfFull() bool { return r.filled(2) }

// Receipt names a round with early answers. A run is a sequence of rounds of one leader, of which
// each was applied before the next. The zero Receipt stands for none.
type Receipt struct{ Run, Round uint64 }

// Sign stores the receipt in the round's entry, where [CommandCommitted] finds it, and reports
// whether that worked. The low byte of Run selects the record, so a later run can replace it.
func (r *Round) Sign(x Receipt) bool {
	value := record.Receipt(x).Append(r.tx.Scratch[:0])
	return r.tx.Put(r.receiptKey(x.Run), record.ReceiptSubkey, value, forever) == nil
}

func (r *Round) receiptKey(run uint64) txn.Key {
	return r.tx.Key(record.SystemSpace, []byte{byte(run)})
}

// CommandCommitted takes the run and the round of receipts, in decimal. It replies 1 if all are
// known to be committed, and otherwise 0.
const CommandCommitted = "committed"

func (r *Round) committed(_ *Call, args [][]byte) Reply {
	for ; len(args) >= 2; args = args[2:] {
		run, _ := strconv.ParseUint(string(args[0]), 10, 64)
		round, err := strconv.ParseUint(string(args[1]), 10, 64)
		last, _ := state.Load(&r.tx, r.receiptKey(run), record.ReceiptSubkey, record.DecodeReceipt)
		if err != nil || last.Run != run || last.Round < round {
			return data.Bool(false)
		}
	}
	return data.Bool(true)
}
