// Package statetest gives tests a transaction on an empty table, and applies it as a leader would.
//
//	db := statetest.New(t)
//	err := db.Tx.Store(state.Ordinary, db.Key("k"), subkey, value, record.Forever)
//	db.Commit()           // the table has the record, and db.Tx has begun again
//	db.Advance(time.Hour) // the same, an hour later
package statetest

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/state"
)

// Start is the cluster time at first: noon on a Monday.
var Start = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

// DB is a table and its open transaction.
type DB struct {
	FSM *fsm.FSM
	// Tx stays the same pointer, so what is built on it lasts across commits. It has no bound on
	// memory until the test sets one in Tx.Config.
	Tx *state.Tx

	t testing.TB
}

// New returns an empty table, with a transaction at [Start] and the newest feature level.
func New(t testing.TB) *DB {
	cfg := &state.Config{
		Node:          "n1",
		MaxLogEntries: 100_000,
		MaxIDs:        100_000,
		IDTTL:         time.Minute,
		Parse:         func(expr []byte) (algo.Limit, error) { return algo.Parse(string(expr)) },
	}
	db := &DB{FSM: fsm.New(nil), Tx: &state.Tx{Config: cfg}, t: t}
	db.begin(Start.UnixNano())
	return db
}

// Key returns a key in namespace 0.
func (db *DB) Key(name string) txn.Key { return db.Tx.Key(0, []byte(name)) }

// Limit parses a limit expression, or fails the test.
func (db *DB) Limit(expr string) *algo.Limit {
	db.t.Helper()
	limit, err := algo.Parse(expr)
	if err != nil {
		db.t.Fatal(err)
	}
	return &limit
}

// Commit applies the transaction, followed by any table-wide effects, and begins it again.
func (db *DB) Commit(final ...fsm.Effect) {
	db.t.Helper()
	db.Tx.Seal()
	entry := fsm.AppendEntry(nil, db.Tx.Turn, append(db.Tx.Effects(), final...))
	result := db.FSM.Apply(&raft.Log{Index: db.FSM.Applied() + 1, Data: entry}).(fsm.Result)
	if result.Outcome != fsm.Applied {
		db.t.Fatalf("the entry was not applied: %+v", result)
	}
	db.begin(db.Tx.Now)
}

// Advance is Commit, with the next transaction later by d, which is at most a year.
func (db *DB) Advance(d time.Duration) {
	db.t.Helper()
	db.Commit()
	db.begin(db.Tx.Now + int64(d))
}

func (db *DB) begin(now int64) {
	db.Tx.Begin(db.FSM, fsm.Turn{Base: db.FSM.State().Last, At: now, Version: fsm.ReadsEntry})
}
