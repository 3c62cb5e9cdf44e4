package limiter

import (
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/forward"
)

// confirmPause is the time between two attempts to ask the leader about receipts.
const confirmPause = 5 * time.Millisecond

// Confirm waits at most d until the writes are committed, and reports whether all are known to
// be. It forgets them once the leader has answered, so a loss is reported once.
func (l *Limiter) Confirm(r *Receipts, d time.Duration) bool {
	end := l.clock.After(d)
	if !l.awaitReport(forward.LastReport(r), d) {
		return false
	}
	receipts := forward.Unconfirmed(r)
	if len(receipts) == 0 {
		return !forward.TakeDropped(r)
	}
	chunk := Chunk{Calls: []Call{call.ForRequest(&request.Committed{Receipts: receipts})}}
	c := &chunk.Calls[0]
	for l.clock.Now() < end {
		l.sender.Submit(chunk.client(), chunk.Calls, min(end, l.clock.After(l.cfg.RequestTimeout)))
		if c.Status == OK {
			committed := c.Body.Reply.Int == 1 && !forward.TakeDropped(r)
			*r = Receipts{}
			return committed
		}
		select {
		case <-l.stop:
			return false
		case <-time.After(confirmPause):
		}
	}
	return false
}
