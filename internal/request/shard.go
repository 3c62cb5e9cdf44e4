package request

// Names of the commands on a shard; see internal/base/shards.
const (
	NameGetShard     = "shard.get"
	NameSetShard     = "shard.set"
	NameDisableShard = "shard.disable"
	NameLoadShard    = "shard.load"
	NameTrimShard    = "shard.trim"
)

// GetShard describes the cluster. The reply is a shards.Info in JSON.
type GetShard struct{}

func (q *GetShard) layout() (string, []any) { return NameGetShard, nil }

// AnyEarlier is the SetShard.IfVersion of a map that shard 0 has committed.
const AnyEarlier = -1

// SetShard stores a version of the map.
type SetShard struct {
	IfVersion int64  // the version that it must replace; 0 for none
	Map       []byte // JSON
}

func (q *SetShard) layout() (string, []any) { return NameSetShard, []any{&q.IfVersion, &q.Map} }

// DisableShard removes a map that has one shard. The reply is 1 if there was one.
type DisableShard struct{}

func (q *DisableShard) layout() (string, []any) { return NameDisableShard, nil }

// LoadShard stores records that another shard has exported.
type LoadShard struct {
	Version int64    // that the map must have; 0 only checks the records
	Parts   [][]byte // of one load
}

func (q *LoadShard) layout() (string, []any) { return NameLoadShard, []any{&q.Version, &q.Parts} }

// TrimShard deletes some of the keys that belong to other shards. The reply is the next cursor, or 0.
type TrimShard struct{ Cursor uint64 }

func (q *TrimShard) layout() (string, []any) { return NameTrimShard, []any{&q.Cursor} }
