package limiter

import (
	"limitd/fsm"
	"limitd/limiter/internal/forward"
	"limitd/limiter/internal/rounds"
)

// Group lets one goroutine have many independent batches decided in one round. It divides [Limiter.Do]
// into three steps: [Limiter.Stage] for each batch, [Limiter.Submit] once, and [Limiter.Finish] for each.
// The zero value is empty.
type Group struct{ tasks rounds.Group }

// staged is what Stage leaves in a chunk for Finish.
type staged struct {
	began int64
	local int // calls that needed no round: none or all
}

// Stage adds a batch to a group without waiting. If it reports false, the caller must use Do instead.
func (l *Limiter) Stage(g *Group, c *Chunk) bool {
	if !l.needsOnlyARound(c) {
		return false
	}
	c.staged = staged{began: l.clock.Now(), local: l.answerLocally(c)}
	if c.staged.local == len(c.Calls) {
		return true
	}
	return l.sender.Stage(&g.tasks, c.client(), c.Calls, c.staged.began+int64(l.timeoutOf(c)))
}

// needsOnlyARound reports whether Do would take a batch straight to this node's rounds, and whether the
// client would resend it if that failed. It must exclude every wait and refusal in answer.
func (l *Limiter) needsOnlyARound(c *Chunk) bool {
	if a := c.Attempt; a == nil || a.Number == 0 || a.Again || a.Last {
		return false
	}
	if !l.node.Leading() || l.node.EntryVersion() < fsm.ReadsEntry || l.sender.InOutage(c.Attempt) || l.loading() {
		return false
	}
	if shard := l.Shard(); shard != nil && (!c.Routed || shard.Arriving(shard.Self)) {
		return false
	}
	return !l.engine.MayCompile(c.Calls) && l.followReports(c.Calls, 0) == OK
}

// Submit hands the staged batches to the rounds, and empties the group.
func (l *Limiter) Submit(g *Group) { l.rounds.Submit(&g.tasks) }

// Finish waits for the answers of a batch whose group has been submitted.
func (l *Limiter) Finish(c *Chunk) {
	if c.staged.local < len(c.Calls) {
		forward.Await(c.client(), c.Calls)
	}
	l.conclude(c, c.staged.local)
	if !c.retried() {
		l.count(c.Calls, c.staged.began)
	}
}
