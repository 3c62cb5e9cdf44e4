package peer

import (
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
