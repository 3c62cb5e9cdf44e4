// Package checktest gives tests all that a check is decided with, on an empty table under a policy
// document.
//
//	db := checktest.New(t, `policy.p.rule = {name = "r", by = "user", limits = "2/1h"}`)
//	c := db.Check(checktest.Call(1, "user=ann"))
//	db.Commit() // the table has the charge
package checktest

import (
	"cmp"
	"crypto/sha256"
	"strings"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state/statetest"
	"limitd/limiter/internal/take"
)

// Compiler is a [document.Compiler] that works on its caller's goroutine.
type Compiler struct{ last, current *policy.Compiled }

// Use implements [document.Compiler].
func (c *Compiler) Use(doc *policy.Compiled) { c.current = doc }

// Current implements [document.Compiler].
func (c *Compiler) Current() *policy.Compiled { return c.current }

// Compiled implements [document.Compiler].
func (c *Compiler) Compiled(sum [sha256.Size]byte, text func() []byte, _ time.Duration) *policy.Compiled {
	if c.last == nil || c.last.Sum != sum {
		doc, err := policy.Load(text())
		c.last = &policy.Compiled{Document: cmp.Or(doc, &policy.Document{}), Sum: sum, Err: err}
	}
	return c.last
}

// DB is a table and the parts of its open transaction.
type DB struct {
	check.Parts
	Checker *check.Checker
	Holds   *check.Holds
	FSM     *fsm.FSM

	table *statetest.DB
	t     testing.TB
}

// New returns a table on which a document is in force.
func New(t testing.TB, text string) *DB {
	t.Helper()
	table := statetest.New(t)
	p := check.Parts{Tx: table.Tx, Counters: new(counter.New(table.Tx))}
	p.Ledger = new(ledger.New(p.Tx, p.Counters))
	p.Documents = new(document.New(p.Tx, &Compiler{}))
	p.Bans = new(ban.New(p.Tx, &ban.ShapeCache{}))
	p.Rules = new(rule.New(p.Tx, p.Counters, p.Ledger))
	p.Taker = new(take.New(p.Tx, p.Counters))
	db := &DB{Parts: p, Checker: new(check.NewChecker(p)), Holds: new(check.NewHolds(p)), FSM: table.FSM, table: table, t: t}
	db.Apply(text)
	return db
}

// Apply puts another document in force, and commits.
func (db *DB) Apply(text string) {
	db.t.Helper()
	db.Documents.Patience = document.UntilCompiled
	doc, err := db.Documents.Accept([]byte(text), nil, true)
	db.Must(err)
	db.Must(db.Documents.Replace(doc, []byte(text), &document.PolicyVersion{}))
	db.Commit()
}

// Commit applies the transaction, and begins it again.
func (db *DB) Commit() { db.Advance(0) }

// Advance is Commit, with the next transaction later by d.
func (db *DB) Advance(d time.Duration) {
	db.t.Helper()
	db.table.Commit(db.Tx.Final...)
	db.table.Advance(d)
	db.Counters.Reset()
	db.Documents.Reset()
	db.Rules.Reset()
	db.Checker.Reset(0)
}

// Must fails the test after an error.
func (db *DB) Must(err error) {
	db.t.Helper()
	if err != nil {
		db.t.Fatal(err)
	}
}

// Policy returns the policy p of the document in force.
func (db *DB) Policy() *policy.Policy {
	db.t.Helper()
	p, err := db.Documents.Policy([]byte("p"))
	db.Must(err)
	return p
}

// Check decides a check that must not fail, and returns it.
func (db *DB) Check(c *call.Call) *call.Call {
	db.t.Helper()
	call.Place(c, db.Tx.Table)
	db.Must(db.Checker.Check(c))
	return c
}

// Attrs reads attributes that are written name=value.
func Attrs(written ...string) (attrs []policy.Attr) {
	for _, text := range written {
		name, value, _ := strings.Cut(text, "=")
		attrs = append(attrs, policy.Attr{Name: []byte(name), Value: []byte(value)})
	}
	return attrs
}

// Call returns a check of the policy p.
func Call(cost int64, attrs ...string) *call.Call {
	c := &call.Call{Op: call.Check, Body: call.NewCheck([]byte("p"))}
	c.Body.Check.AddItem(cost).Attrs = Attrs(attrs...)
	return c
}

// Reserve is Call with a hold that lasts for a minute.
func Reserve(hold string, cost int64, attrs ...string) *call.Call {
	c := Call(cost, attrs...)
	c.Body.Hold = call.Hold{Name: []byte(hold), TTL: int64(time.Minute)}
	return c
}
