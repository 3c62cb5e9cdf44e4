package peer

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// refusalLog writes a warning once per key and minute, so that a peer that tries
// again ten times a second does not fill the log.
type refusalLog struct {
	logger *slog.Logger
	mu     sync.Mutex
	seen   map[string]time.Time
}

const (
	refusalEvery = time.Minute
	refusalKeys  = 256 // more are forgotten: strangers choose their names
)

func newRefusalLog(l *slog.Logger) *refusalLog {
	return &refusalLog{logger: l, seen: make(map[string]time.Time)}
}

func (r *refusalLog) warn(key, msg string, args ...any) {
	if due, _ := r.due(key); due {
		r.logger.Warn(msg, args...)
	}
}

// refused logs a refused handshake. An unexpected Raft ID is normal while a member is replaced
// or moves, so it becomes a warning, with its advice, only if it lasts.
func (r *refusalLog) refused(key string, ref *Refusal, msg string, args ...any) {
	if ref.Code == RefusedNotReady {
		return
	}
	due, lasting := r.due(fmt.Sprintf("%s %s %d", key, ref.RaftID, ref.Code))
	unexpectedID := ref.Code == RefusedReceiver || ref.Code == RefusedMismatch
	switch {
	case !due:
	case unexpectedID && !lasting:
		r.logger.Info("a member has a new data directory or address; waiting for the membership to change", args...)
	default:
		r.logger.Warn(msg, append(args, "reason", ref.Error())...)
	}
}

// due reports whether to write a line for key now, and whether one was written in the
// interval before, so that its cause has lasted.
func (r *refusalLog) due(key string) (due, lasting bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	age := time.Since(r.seen[key])
	if age < refusalEvery {
		return false, false
	}
	if len(r.seen) >= refusalKeys {
		clear(r.seen)
	}
	r.seen[key] = time.Now()
	return true, age < 2*refusalEvery
}
