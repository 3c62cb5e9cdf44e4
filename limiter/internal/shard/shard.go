// Package shard makes a cluster one shard of several. It keeps the map, refuses the calls that belong elsewhere,
// and copies keys in a split. internal/base/shards defines the map, and internal/cli/shardctl drives a split.
//
// # Terms
//
//   - A shard is stale if its map names another cluster for it, because it has been restored or recovered.
//   - To export keys is to read their records, and to load them is to write those in the new shard.
//   - To trim a shard is to delete the keys that it has given away.
package shard

import (
	"fmt"
	"sync/atomic"

	"limitd/fsm"
	"limitd/internal/base/shards"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// View is the decoded record. It is not modified.
type View struct {
	shards.State
	Record string
	Stale  bool
}

// Serves reports whether the shard may answer for its slots.
func (v *View) Serves() bool { return !v.Stale && !v.Arriving(v.Self) }

// Cache decodes each version of the record once. Any number of goroutines may use it.
type Cache struct {
	FSM  *fsm.FSM
	last atomic.Pointer[View]
}

// Cluster returns the name that this cluster has in a map.
func (c *Cache) Cluster() string {
	st := c.FSM.State()
	return fmt.Sprintf("%x/%d", st.ClusterID, st.Generation)
}

// Applied returns the view of the applied state, or nil if the cluster is no shard.
func (c *Cache) Applied() *View {
	var text string
	t := c.FSM.Table()
	t.View(t.Hash(record.SystemSpace, record.ShardKey), record.SystemSpace, record.ShardKey, record.ShardSubkey, func(b []byte, _ int64) {
		text = c.intern(b)
	})
	return c.decode(text)
}

// In is Applied for a transaction.
func (c *Cache) In(tx *state.Tx) *View {
	var text string
	tx.View(keyIn(tx), record.ShardSubkey, func(v txn.Value) { text = c.intern(v.Head) })
	return c.decode(text)
}

func keyIn(tx *state.Tx) txn.Key { return tx.Key(record.SystemSpace, record.ShardKey) }

// intern copies a record only if it has changed.
func (c *Cache) intern(b []byte) string {
	if v := c.last.Load(); v != nil && v.Record == string(b) {
		return v.Record
	}
	return string(b)
}

func (c *Cache) decode(text string) *View {
	if text == "" {
		return nil
	}
	if v := c.last.Load(); v != nil && v.Record == text {
		return v
	}
	v := &View{Record: text, Stale: true}
	if s, err := shards.Decode([]byte(text)); err == nil {
		v.State = *s
		v.Stale = s.Find(c.Cluster()) != s.Self
	}
	if !v.Stale { // while a snapshot is installed, the table can be ahead of the cluster's ID
		c.last.Store(v)
	}
	return v
}
