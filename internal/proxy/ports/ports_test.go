package ports

import (
	"testing"

	"limitd/internal/base/shards"
	"limitd/internal/proxy"
	"limitd/internal/proxy/link"
)

// An empty node can become a cluster without a map while a call waits in it.
func TestEmptyNodeServesNoShard(t *testing.T) {
	ps, err := New(proxy.DefaultConfig(), "127.0.0.1:6380")
	if err != nil {
		t.Fatal(err)
	}
	empty := link.Status{Process: "p"}
	if err := ps.admit(0, empty); err != nil {
		t.Errorf("without shards: %v", err)
	}
	ps.newest = shards.Map{ID: "m", Shards: make([]shards.Shard, 2)}
	ps.tried = 2
	if ps.admit(1, empty) == nil {
		t.Error("the node may serve shard 1")
	}
}
