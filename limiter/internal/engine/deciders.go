package engine

import (
	"limitd/fsm"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/shard"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
)

// deciders are the packages that decide calls, connected to one transaction. They refer to each
// other, so the struct must not be copied.
type deciders struct {
	tx        state.Tx
	counters  counter.Counters
	ledger    ledger.Ledger
	documents document.Store
	bans      ban.List
	rules     rule.Rules
	taker     take.Taker
	checker   check.Checker
	holds     check.Holds
	guard     shard.Guard
}

// connect sets up the deciders for an engine, with that many bytes of scratch space.
func (d *deciders) connect(e *Engine, scratch int) {
	d.tx = state.Tx{Config: &e.bounds, Scratch: make([]byte, 0, scratch)}
	d.counters = counter.New(&d.tx)
	d.ledger = ledger.New(&d.tx, &d.counters)
	d.documents = document.New(&d.tx, e.compiler)
	d.bans = ban.New(&d.tx, &e.shapes)
	d.rules = rule.New(&d.tx, &d.counters, &d.ledger)
	d.taker = take.New(&d.tx, &d.counters)
	d.checker = check.NewChecker(d.parts())
	d.holds = check.NewHolds(d.parts())
}

func (d *deciders) parts() check.Parts {
	return check.Parts{
		Tx: &d.tx, Counters: &d.counters, Ledger: &d.ledger, Documents: &d.documents, Bans: &d.bans, Rules: &d.rules, Taker: &d.taker,
	}
}

// reset forgets what was read in the previous transaction. [check.Checker.Reset] explains appliedAt.
func (d *deciders) reset(appliedAt int64) {
	d.counters.Reset()
	d.documents.Reset()
	d.rules.Reset()
	d.checker.Reset(appliedAt)
}

// beginReadOnly starts a transaction that refuses writes.
func (d *deciders) beginReadOnly(table *fsm.Table, now, offset, appliedAt int64) {
	d.tx.BeginReadOnly(table, now, offset)
	d.reset(appliedAt)
}

// read returns new deciders that read the applied state at a cluster time.
func (e *Engine) read(now int64) *deciders {
	d := &deciders{}
	d.connect(e, 0)
	d.beginReadOnly(e.f.Table(), now, e.f.State().Offset, 0)
	return d
}
