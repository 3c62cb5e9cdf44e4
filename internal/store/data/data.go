// Package data implements the Redis strings, hashes, sets, sorted sets and lists that rate
// limiting libraries use, on a transaction. Replies and errors are those of Redis 7.0.
//
// A value is one head record under its key. A collection is a B+tree whose root is in the
// head and whose other nodes are records of their own, so a change replicates a few small
// nodes. FORMAT.md describes the records.
package data

import (
	"fmt"
	"math"

	"limitd/internal/store/txn"
)

// Limits of values.
const (
	MaxString  = 1 << 20  // bytes of a string
	MaxElement = 64 << 10 // bytes of a list element or a hash value
	MaxMember  = 1 << 10  // bytes of a member or a hash field
	MaxLength  = 100_000  // entries of a collection
	MaxBytes   = 16 << 20 // of a collection; a sorted-set member counts twice
)

const (
	// Kind is the subkey of a value's head record.
	Kind = 230
	// PageSpace is added to a namespace for the nodes of its collections.
	PageSpace = 96
	// Forever is the expiry of a key without a TTL.
	Forever = math.MaxInt64
)

var ident = []byte{Kind}

// Type is the type of a value, and the first byte of its head. Never renumber.
type Type uint8

const (
	None Type = iota
	Limit
	String
	Hash
	ZSet
	List
	Set
)

// Host is what commands need from the round that runs them.
type Host interface {
	// Stamp returns a number that it has never returned before.
	Stamp() uint64
	// Room returns the error reply for a write that adds that many bytes, or "".
	Room(bytes int) string
	// ReturnRoom takes back bytes that were granted and not used.
	ReturnRoom(bytes int)
}

// DB runs commands on one namespace. It keeps its memory between commands and is not safe
// for concurrent use.
type DB struct {
	Host
	Tx     *txn.Txn
	NS     uint8
	Offset int64 // the date is Tx.Now() + Offset

	ResetLimit bool // set by a command that overwrites the counters of a limit

	visited int // records of the keys that the command has opened
	cmd     *Command
	v       value // the open key
	streak  streak
	digits  [20]byte // a buffer
}

// Command is a row of [Commands].
type Command struct {
	Name, Syntax, Summary string
	Group                 string // as in COMMAND DOCS
	Arity                 int    // with the name: exactly n, or at least -n
	Access                Access
	Keys                  int   // how many of the first arguments are keys
	KeyStep               int   // if not 0, every n-th argument is a key
	Counted               bool  // the first argument is the number of keys; see CountedKeys
	Since                 uint8 // the feature level that it needs

	run func(db *DB, args [][]byte) Reply
}

// Access says what a command can do to a key.
type Access uint8

const (
	Reads Access = iota
	Shrinks
	Grows
)

// Accepts reports whether the command takes n arguments after its name.
func (c *Command) Accepts(n int) bool { return n+1 == c.Arity || c.Arity < 0 && n+1 >= -c.Arity }

// Run runs a command. After an error reply, the caller must roll back its writes.
func (db *DB) Run(cmd *Command, args [][]byte) (reply Reply) {
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		reply = errorFor(cause)
		if db.streak.open && db.v.changed { // a page was unreadable, and half of the change cannot be undone
			db.streak.failure = reply
		}
	}()
	db.cmd, db.visited = cmd, 0
	if !cmd.Accepts(len(args)) {
		db.failArity()
	}
	return cmd.run(db, args)
}

// errorFor returns the reply for a panic.
func errorFor(cause any) Reply {
	if text, ok := cause.(failure); ok {
		return Error(string(text))
	}
	// A new leader can change the table under a round, whose entry is then rejected.
	return Error(fmt.Sprintf("ERR cannot read the value: %v", cause))
}

// failure is an error reply. Commands raise it with fail, and Run returns it.
type failure string

// WrongType is the error for a key that holds another type.
const WrongType = "WRONGTYPE Operation against a key holding the wrong kind of value"

const (
	errSyntax  = "ERR syntax error"
	errInteger = "ERR value is not an integer or out of range"
	errFloat   = "ERR value is not a valid float"
)

func fail(text string) { panic(failure(text)) }

func failIf(wrong bool, text string) {
	if wrong {
		fail(text)
	}
}

func (db *DB) failArity() { fail("ERR wrong number of arguments for '" + db.cmd.Name + "' command") }

func must(err error) {
	if err != nil {
		fail("ERR " + err.Error() + "; nothing was changed")
	}
}

func bounded(b []byte, most int, what string) []byte {
	if len(b) > most {
		fail(fmt.Sprintf("ERR %s has at most %d bytes, not %d", what, most, len(b)))
	}
	return b
}
