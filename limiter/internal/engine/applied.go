package engine

import (
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/listing"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/shard"
	"limitd/limiter/internal/take"
)

// The methods in this file read the applied state of the node. now is the cluster time by which
// records have expired.

// Listing returns a lister, for one listing or one page of it.
func (e *Engine) Listing(now int64) *listing.Lister { return new(listing.New(e.read(now).parts())) }

// Events returns the event feed.
func (e *Engine) Events() event.Feed { return event.New(&e.read(0).tx) }

// DueHolds returns a page of the holds that are charged on expiry.
func (e *Engine) DueHolds(cursor uint64, now int64) check.DuePage {
	return e.read(now).holds.Due(cursor)
}

// IDs is the number of an owner's IDs.
func (e *Engine) IDs(o call.Owner) int { return e.f.Table().Count(call.IDSubkey(o)) }

// TypeOf is the reply of TYPE for a key.
func (e *Engine) TypeOf(ns uint8, key []byte, now int64) string {
	d := e.read(now)
	return take.TypeName(d.taker.TypeOf(d.tx.Key(ns, key)))
}

// Counts reports whether there is a record under the key of a rule.
func (e *Engine) Counts(key []byte, now int64) bool {
	tx := &e.read(now).tx
	return tx.Records(tx.Key(record.PolicySpace, key)) > 0
}

// ExportShard returns a page of the records that a split moves.
func (e *Engine) ExportShard(version int64, cursor uint64) (*shard.Export, error) {
	return shard.ExportPage(&e.read(e.f.Time()).tx, e.Shards.Applied(), version, cursor)
}
