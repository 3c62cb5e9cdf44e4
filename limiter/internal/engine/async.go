package engine

import (
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// An asynchronous call is answered before its entry commits. This file decides which calls
// qualify, and lets a round stay open above the one in flight. The bounds that need a clock
// are in package limiter.

// Asynchronous reports whether all the calls ask for an early answer and can have one. Only such
// calls may be decided in a round above another. The round may still delay an answer; see [call.Meta.Timing].
func (e *Engine) Asynchronous(calls []call.Call) bool {
	doc := e.compiler.Current()
	for i := range calls {
		if !asynchronous(&calls[i], calls[i].Async, doc) {
			return false
		}
	}
	return true
}

// asynchronous reports whether a call asks for an early answer, and is of a kind that can have one.
// wanted is the Async of the call, or of its Exec. A check's policy overrules it. doc may be nil.
func asynchronous(c *call.Call, wanted bool, doc *policy.Compiled) bool {
	if c.Op == call.Exec {
		return asynchronousExec(c, wanted, doc)
	}
	if c.Op == call.Check && doc != nil {
		if p := doc.Policies[string(c.Body.Check.Policy)]; p != nil && p.Durability != policy.Inherit {
			wanted = p.Durability == policy.Async
		}
	}
	return wanted && call.MayBeEarly(c)
}

// asynchronousExec reports whether all calls of an Exec are asynchronous. The guards of WATCH do not count.
func asynchronousExec(c *call.Call, wanted bool, doc *policy.Compiled) bool {
	onlyGuards := true
	for i := range c.Body.Calls {
		sub := &c.Body.Calls[i]
		if call.IsCommand(sub, call.CommandUnchanged) {
			continue
		}
		if !asynchronous(sub, wanted, doc) {
			return false
		}
		onlyGuards = false
	}
	return wanted || !onlyGuards
}

// chooseTiming sets when the answer of a call may leave, before the call is decided. The decision
// can still make it wait for the commit.
func (r *Round) chooseTiming(c *call.Call) {
	var doc *policy.Compiled
	if c.Op == call.Check || c.Op == call.Exec {
		doc = r.documents.Current()
	}
	r.tx.Timing = state.AfterCommit
	if r.tx.Turn.Version >= fsm.VersionAsync && !r.tx.Barrier && asynchronous(c, c.Async, doc) {
		r.tx.Timing = state.Early
	}
}

// Stackable reports whether a round can begin above this one. It cannot after administration
// or a flush, whose effects are not only records.
func (r *Round) Stackable() bool { return !r.tx.Barrier }

// BeginAbove starts the round on the state that below will leave, whose Entry has been taken.
// If that entry is applied, call Rebase. Otherwise this round must be discarded.
func (r *Round) BeginAbove(below *Round, number uint64) {
	r.Begin(below.tx.Turn, number)
	r.tx.Stack(&below.tx)
	r.counters.Stack(&below.counters)
	r.scripts.Stack(&below.scripts)
}

// Rebase continues the round on the table, which now holds the effects of below.
func (r *Round) Rebase(below *Round, turn fsm.Turn) {
	r.tx.Unstack(&below.tx, turn)
	r.Advance(turn.At)
}

// Advance moves the time of the round's further calls, and of its entry, forward.
func (r *Round) Advance(now int64) {
	if now > r.tx.Now && len(r.tx.Final) == 0 {
		r.tx.Advance(now)
	}
}

// Turn returns the header of the round's entry.
func (r *Round) Turn() fsm.Turn { return r.tx.Turn }

// HalfFull reports whether the rest of the round should be kept for calls that have queued.
func (r *Round) HalfFull() bool { return r.filled(2) }

// Sign stores a receipt in the round's entry, where a [request.Committed] finds it, and reports
// whether that worked. The low byte of Run selects the record, so a later run can replace it.
func (r *Round) Sign(x call.Receipt) bool {
	value := record.Receipt(x).Append(r.tx.Scratch[:0])
	return r.tx.Put(r.receiptKey(x.Run), record.ReceiptSubkey, value, record.Forever) == nil
}

func (r *Round) receiptKey(run uint64) txn.Key {
	return r.tx.Key(record.SystemSpace, []byte{byte(run)})
}

// committed reports whether the rounds of all the receipts are known to be committed.
func (r *Round) committed(receipts []call.Receipt) bool {
	for _, x := range receipts {
		last, _ := state.Load(&r.tx, r.receiptKey(x.Run), record.ReceiptSubkey, record.DecodeReceipt)
		if last.Run != x.Run || last.Round < x.Round {
			return false
		}
	}
	return true
}
