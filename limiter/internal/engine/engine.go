// Package engine gives each call to the package that decides it, and collects the results into
// rounds. It starts no goroutine and reads no clock: its callers pass in the cluster time, and
// carry the results to the other nodes.
//
// An [Engine] reads the applied state of one node and never changes it. There are three ways to
// get an answer:
//
//   - A [Round] is a transaction. Its owner begins it, decides calls into it one by one, and
//     takes its effects as one log entry when it chooses. It is not tied to a goroutine.
//   - [Engine.AnswerLocally] gives the answers that need no write, such as most denials.
//   - [Engine.Degrade] answers a check that the cluster could not decide.
//
// The packages that decide return errors, and this one sets the status of a call from them.
// dispatch.go shows which package has each operation and command.
//
// # Terms
//
//   - The applied state is the table after the last log entry that this node has applied.
//   - An effect is a change to stored records. A round's writes become its effects.
//   - An early answer leaves before the entry of its round is committed; see async.go.
//   - An obstacle is the limit that has denied a call which is willing to wait.
package engine

import (
	"sync/atomic"
	"time"

	"limitd/fsm"
	"limitd/internal/base/pubsub"
	"limitd/internal/base/refusal"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/scripting"
	"limitd/limiter/internal/shard"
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
	Observer    scripting.Observer                         // may be nil
}

// Engine is safe for concurrent use.
type Engine struct {
	Limits call.Limits // the node's cache of limit expressions
	Shards shard.Cache

	cfg      Config
	bounds   state.Config
	f        *fsm.FSM
	compiler document.Compiler
	shapes   ban.ShapeCache
	fallback fallback

	unrecorded atomic.Uint64
}

// New returns an engine over the applied state of f.
func New(cfg Config, f *fsm.FSM, compiler document.Compiler) *Engine {
	e := &Engine{cfg: cfg, f: f, compiler: compiler, Shards: shard.Cache{FSM: f}}
	e.bounds = state.Config{
		Node: cfg.Node, MaxMemory: cfg.MaxMemory, MaxLogEntries: cfg.MaxLogEntries, MaxRecordsPerKey: cfg.MaxRecordsPerKey,
		MaxIDs: cfg.MaxIDs, IDTTL: cfg.IDTTL, DiskLow: cfg.DiskLow, OwnDiskLow: cfg.OwnDiskLow, Parse: e.Limits.Parse,
	}
	return e
}

// Unrecorded is how many units this node could not add to a total, for lack of room or of a cluster.
func (e *Engine) Unrecorded() uint64 { return e.unrecorded.Load() }
