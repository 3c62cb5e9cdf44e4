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
// The operation table in ops.go describes each kind of call, and ../../FORMAT.md its encoding.
package engine

import (
	"sync"
	"time"

	"limitd/algo"
	"limitd/fsm"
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
}

// Engine is safe for concurrent use.
type Engine struct {
	cfg      Config
	f        *fsm.FSM
	docs     Compiler
	limits   Limits
	fallback fallback
}

// New returns an engine over the applied state of f.
func New(cfg Config, f *fsm.FSM, docs Compiler) *Engine { return &Engine{cfg: cfg, f: f, docs: docs} }

// Parse reads a limit expression, from memory if it was read before.
func (e *Engine) Parse(expr []byte) (algo.Limit, error) { return e.limits.Parse(expr) }

// Limits reads limit expressions and remembers them, so that one in use is read once.
// Its memory is bounded: it forgets what was not asked for while limitsKept others
// were. Its method may be used by many goroutines at once. The zero value is ready.
type Limits struct {
	mu         sync.RWMutex
	young, old map[string]algo.Limit
}

// limitsKept is how many expressions are kept at least; at most twice as many are.
const limitsKept = 2048

// Parse is [algo.Parse]. What is wrong is not remembered.
func (l *Limits) Parse(text []byte) (algo.Limit, error) {
	l.mu.RLock()
	limit, young := l.young[string(text)]
	known := young
	if !young {
		limit, known = l.old[string(text)]
	}
	l.mu.RUnlock()
	if young {
		return limit, nil
	}
	if !known {
		if len(text) > algo.MaxExpr {
			text = text[:algo.MaxExpr+1] // enough to be told that it is too long
		}
		var err error
		// Not under the lock: a time zone may be read from disk.
		if limit, err = algo.Parse(string(text)); err != nil {
			return algo.Limit{}, err
		}
	}
	return l.keep(text, limit), nil
}

// keep remembers a limit, and returns the one that is remembered: another caller may
// have read the same text meanwhile.
func (l *Limits) keep(text []byte, limit algo.Limit) algo.Limit {
	l.mu.Lock()
	defer l.mu.Unlock()
	if first, ok := l.young[string(text)]; ok {
		return first
	}
	if l.young == nil || len(l.young) >= limitsKept {
		l.young, l.old = make(map[string]algo.Limit, limitsKept), l.young
	}
	l.young[string(text)] = limit
	return limit
}
