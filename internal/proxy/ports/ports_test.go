package ports

import (
	"fmt"
	"testing"

	"limitd/internal/base/shards"
	"limitd/internal/client"
	"limitd/internal/proxy/link"
)

// nodeOf returns a node of the cluster "a" or "b", with their map.
func nodeOf(cluster string) link.Status {
	m := shards.Map{ID: "m", Version: 5, Shards: []shards.Shard{{Addr: "a:1", Cluster: "a/0"}, {Addr: "b:1", Cluster: "b/0"}}}
	return link.Status{History: link.History{Cluster: cluster}, Shards: &shards.State{Map: m}}
}

// An empty node can become a cluster without a map while a call waits in it.
func TestEmptyNodeServesNoShard(t *testing.T) {
	if err := new(directory).check(link.Status{}); err != nil {
		t.Errorf("without shards: %v", err)
	}
	for _, d := range []directory{{sharded: true}, {newest: nodeOf("a").Shards.Map}} {
		if d.check(link.Status{}) == nil {
			t.Errorf("%+v lets the node serve", d)
		}
	}
}

func TestMapOfAStrangerIsIgnored(t *testing.T) {
	for served, want := range map[string]bool{"": true, "a": true, "unsharded": false} {
		d := directory{ledTo: map[string][]int{}}
		if got := d.learn("seed:1", nodeOf("b"), link.History{Cluster: served}); got != want {
			t.Errorf("while %q is served, the map is taken: %v", served, got)
		}
	}
}

func TestSeedsRemainAddressesOfTheirShards(t *testing.T) {
	d := directory{ledTo: map[string][]int{}}
	d.learn("alias:1", nodeOf("b"), link.History{})
	seeds := []client.Target{{Host: "alias:1"}, {Host: "silent:1"}, {Host: "b:1"}}
	for shard, want := range []string{"[{silent:1 <nil>} {a:1 <nil>}]", "[{alias:1 <nil>} {b:1 <nil>}]"} {
		if got := fmt.Sprint(d.targets(shard, seeds)); got != want {
			t.Errorf("shard %d has the targets %s, want %s", shard, got, want)
		}
	}
}
