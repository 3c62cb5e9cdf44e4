package limiter

import (
	"time"

	"limitd/internal/auth"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
)

// CatchUp waits until this node has applied every change that any node had answered before the call.
// It costs one log entry. It returns OK, TryAgain, or NeedsUpgrade if the leader is too old.
func (l *Limiter) CatchUp() Status {
	deadline := l.clock.After(l.cfg.RequestTimeout)
	chunk := Chunk{Calls: []Call{call.ForRequest(&request.CatchUp{})}}
	chunk.Calls[0].Body.User = auth.Anyone
	l.submitSupported(&chunk, chunk.Calls)
	switch chunk.Calls[0].Status {
	case OK:
	case Unsupported, NeedsUpgrade:
		return NeedsUpgrade
	default:
		return TryAgain
	}
	for l.f.Applied() < chunk.batch.Index() {
		if l.clock.Now() >= deadline {
			return TryAgain
		}
		time.Sleep(time.Millisecond)
	}
	return OK
}
