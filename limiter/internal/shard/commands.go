package shard

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"limitd/internal/base/shards"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
)

// Commands runs the steps of limitd shard in a round.
type Commands struct {
	Tx        *state.Tx
	Cache     *Cache
	Guard     *Guard
	Taker     *take.Taker
	Documents *document.Store
}

var errChanged = &call.Error{Status: call.Conflict, Text: "ERR another command has changed the shard map; nothing was changed"}

// Get describes the cluster.
func (s Commands) Get() call.Reply {
	info := shards.Info{
		Cluster: s.Cache.Cluster(), Now: s.Tx.Now, Offset: s.Tx.Offset, Keys: s.Tx.Table.Len(0), MaxMemory: s.Tx.Config.MaxMemory,
	}
	if v := s.Guard.View; v != nil {
		info.State = &v.State
	} else {
		info.Obstacle = s.obstacle()
	}
	return call.JSONReply(info)
}

func (s Commands) has(ns uint8) bool { return s.Tx.Table.Len(ns) > 0 || len(s.Tx.Written(ns)) > 0 }

// obstacle names something stored that a shard cannot have, or returns "".
func (s Commands) obstacle() string {
	switch doc := s.Documents.Current(); {
	case doc.Err != nil || len(doc.Policies) > 0:
		return "policies"
	case s.has(record.TotalSpace), s.has(record.CreditSpace), s.has(record.BanSpace):
		return "totals, credits or bans"
	case s.has(record.HoldSpace):
		return "holds"
	}
	for db := uint8(1); db < record.IDSpace; db++ {
		if s.has(db) {
			return fmt.Sprint("keys in database ", db)
		}
	}
	return ""
}

// Set stores a later map. The calls that follow it in the round already obey it.
func (s Commands) Set(q *request.SetShard) (call.Reply, error) {
	next, err := shards.Decode(q.Map)
	if err != nil {
		return call.Reply{}, err
	}
	next.Self = next.Find(s.Cache.Cluster())
	next.Since = s.Tx.Now
	next.Base = s.Tx.Turn.Base
	if err := s.checkNext(next, q.IfVersion); err != nil {
		return call.Reply{}, err
	}
	text, err := json.Marshal(next)
	if err == nil {
		err = s.Tx.Store(state.Unbounded, keyIn(s.Tx), record.ShardSubkey, text, record.Forever)
	}
	s.Guard.View = s.Cache.In(s.Tx)
	return data.OK, err
}

func (s Commands) checkNext(next *shards.State, ifVersion int64) error {
	var old shards.Map
	if s.Guard.View != nil {
		old = s.Guard.View.Map
	}
	switch {
	case next.Self < 0:
		return errors.New("the map does not name this cluster; if it has been restored or recovered, run limitd shard repair")
	case ifVersion != request.AnyEarlier && ifVersion != old.Version:
		return errChanged
	case next.Version <= old.Version && !reflect.DeepEqual(next.Map, old):
		return errChanged
	case old.ID == next.ID:
		return nil
	case old.ID != "":
		return errors.New("this cluster is a shard of another map")
	case s.obstacle() != "":
		return fmt.Errorf("the cluster has %s, which a sharded cluster cannot; keep those in an unsharded cluster", s.obstacle())
	case next.Arriving(next.Self) && s.has(0):
		return errors.New("a new shard must be empty")
	}
	return nil
}

// Disable makes the only shard an ordinary cluster again.
func (s Commands) Disable() (call.Reply, error) {
	switch v := s.Guard.View; {
	case v == nil:
		return data.Int(0), nil
	case v.Stale:
		return call.Reply{}, errStale
	case len(v.Shards) > 1:
		return call.Reply{}, errors.New("the cluster has been split, and shards cannot be merged")
	}
	err := s.Tx.Remove(keyIn(s.Tx), record.ShardSubkey)
	s.Guard.View = s.Cache.In(s.Tx)
	return data.Int(1), err
}

// Trim deletes the next keys of other shards. Nothing has written them since they were given away, so the table has them all.
func (s Commands) Trim(q *request.TrimShard) (call.Reply, error) {
	v := s.Guard.View
	if v == nil || !v.Serves() {
		return call.Reply{}, errors.New("only a shard that serves its slots can delete other keys")
	}
	keep, budget := v.Stored(v.Self), s.Tx.TotalWork()+state.RoundWork
	keys, next := s.Tx.Table.Scan(0, q.Cursor, state.PageKeys, s.Tx.Now)
	for _, key := range keys {
		if keep.Has(shards.Slot(key)) {
			continue
		}
		if s.Tx.TotalWork() > budget {
			next = s.Tx.Table.Cursor(0, key)
			break
		}
		if err := s.Taker.Reset(&call.Call{Op: call.Reset, Key: key}); err != nil {
			return call.Reply{}, err
		}
	}
	return data.Int(int64(next)), nil
}
