package limiter

import (
	"slices"
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/shard"
)

type (
	// Shard is what a node knows of the shards.
	Shard = shard.View
	// Export is a page of the records that a split moves.
	Export = shard.Export
)

const (
	// MovedFormat is the error for a key of another shard, with its slot and that shard's number.
	MovedFormat = shard.MovedFormat

	CommandSetShard     = request.NameSetShard
	CommandDisableShard = request.NameDisableShard
	CommandLoadShard    = request.NameLoadShard
	CommandTrimShard    = request.NameTrimShard
)

// Shard returns the map that this node has applied, or nil if the cluster is no shard.
func (l *Limiter) Shard() *Shard { return l.engine.Shards.Applied() }

// ExportShard returns a page of the records that a split moves, from this node's state under a version of the map.
func (l *Limiter) ExportShard(version int64, cursor uint64) (*Export, error) {
	// The entry with the map may also have the last writes of the moving keys, so all of it must be applied.
	applied := func(v *Shard) bool { return v != nil && v.Version >= version && l.f.State().Last > v.Base }
	if !l.awaitShard(l.cfg.RequestTimeout, applied) {
		return nil, TryAgain
	}
	return l.engine.ExportShard(version, cursor)
}

func (l *Limiter) awaitShard(timeout time.Duration, holds func(*Shard) bool) bool {
	for end := l.clock.After(timeout); !holds(l.Shard()); time.Sleep(2 * time.Millisecond) {
		if l.clock.Now() >= end {
			return false
		}
	}
	return true
}

var errNotRouted = call.Errorf(Invalid, "ERR this cluster is sharded, and serves keys only to a cluster client behind limitd proxy --cluster; not charged. Keep other uses in an unsharded cluster")

const (
	// longestMove is how long calls wait for arriving keys. After it, the split has probably stopped, and they fail at once.
	longestMove = 15 * time.Second
	// afterMove is the part of a batch's timeout that is kept for deciding it.
	afterMove = 100 * time.Millisecond
)

// enterShard prepares a batch if the cluster is a shard, and reports whether to decide it.
func (l *Limiter) enterShard(c *Chunk) bool {
	v := l.Shard()
	switch a := c.Attempt; {
	case v == nil:
	case !c.Routed && slices.ContainsFunc(c.Calls, needsRouting) && (a == nil || !a.Again):
		// The client would work with one shard, and break at the first split, which cannot be undone. A resend goes
		// on to the leader, because its first copy may have been charged before the cluster became a shard.
		for i := range c.Calls {
			call.SetError(&c.Calls[i], errNotRouted)
		}
		return false
	case c.Routed && a != nil && v.Arriving(v.Self) && slices.ContainsFunc(c.Calls, v.Postpones):
		began := l.clock.Now()
		l.awaitShard(a.Timeout-afterMove, func(v *Shard) bool {
			return !v.Arriving(v.Self) || l.looksAt() > v.Since+int64(longestMove)
		})
		a.Timeout = max(afterMove, a.Timeout-time.Duration(l.clock.Now()-began))
	}
	return true
}

// needsRouting reports whether a call charges or writes a key. An operator may read and delete keys at their shard.
func needsRouting(c Call) bool {
	if c.Op == Exec {
		return slices.ContainsFunc(c.Body.Calls, needsRouting)
	}
	_, keyed := c.KeyAt(0)
	return (keyed || shard.RunsScript(&c)) && !c.ReadOnly() && c.Op != Reset
}
