// Package engine decides calls. It starts no goroutine and reads no clock: callers pass in the
// cluster time, and carry the results to the other nodes.
//
// An [Engine] reads the applied state of one node and never changes it. There are three ways to
// get an answer:
//
//   - A [Round] is a transaction. Its owner begins it, decides calls into it one by one, and
//     takes its effects as one log entry when it chooses. It is not tied to a goroutine.
//   - [Engine.AnswerLocally] gives the answers that need no write, such as most denials.
//   - [Engine.Degrade] answers a check that the cluster could not decide.
//
// Packages state, counter and ledger do the reading and writing. They return errors, which this
// package turns into the [Status] of a call.
//
// The operation table in ops.go describes each kind of call, and ../../FORMAT.md its encoding.
package engine

import (
	"sync/atomic"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/base/pubsub"
	"limitd/internal/base/refusal"
	"limitd/limiter/internal/state"
)

// Config holds the bounds of an engine. The fields are those of limiter.Config.
type Config struct {
	Node             string
	MaxMemory        int64
	MaxLogEntries    int
	MaxIDs           int
	MaxRecordsPerKey int
	MaxKey           int
	NoScripts        bool
	IDTTL            time.Duration
	DiskLow          func() bool
	OwnDiskLow       func() bool

	Subscribers func(kind pubsub.Kind, channel string) int // on this node; may be nil
	Unsupported func(command []byte)                       // is told when a script calls one; may be nil
	Refusals    *refusal.Log                               // is told of errors that a script could swallow; may be nil
}

// Engine is safe for concurrent use.
type Engine struct {
	cfg      Config
	bounds   state.Config
	f        *fsm.FSM
	docs     Compiler
	limits   Limits
	fallback fallback
	shapes   atomic.Pointer[shapeCache]

	unrecorded atomic.Uint64
}

// Unrecorded is how many units this node, as the leader, could not add to a total for lack of room.
func (e *Engine) Unrecorded() uint64 { return e.unrecorded.Load() }

// New returns an engine over the applied state of f.
func New(cfg Config, f *fsm.FSM, docs Compiler) *Engine {
	e := &Engine{cfg: cfg, f: f, docs: docs}
	e.bounds = state.Config{
		Node: cfg.Node, MaxMemory: cfg.MaxMemory, MaxLogEntries: cfg.MaxLogEntries, MaxRecordsPerKey: cfg.MaxRecordsPerKey,
		DiskLow: cfg.DiskLow, OwnDiskLow: cfg.OwnDiskLow, Parse: e.limits.Parse,
	}
	return e
}

// MemoryReserve returns how many bytes of a memory limit only policy checks and administration can use.
func MemoryReserve(limit int64) int64 { return state.MemoryReserve(limit) }

// Parse reads a limit expression, from memory if it was read before.
func (e *Engine) Parse(expr []byte) (algo.Limit, error) { return e.limits.Parse(expr) }
