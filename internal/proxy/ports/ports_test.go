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
		d := newDirectory(false)
		if got := d.learn("seed:1", nodeOf("b"), link.History{Cluster: served}); got != want {
			t.Errorf("while %q is served, the map is taken: %v", served, got)
		}
	}
}

func TestSeedsRemainAddressesOfTheirShards(t *testing.T) {
	d := newDirectory(false)
	d.learn("alias:1", nodeOf("b"), link.History{})
	seeds := []client.Target{{Host: "alias:1"}, {Host: "silent:1"}, {Host: "b:1"}}
	for shard, want := range []string{"[{silent:1 <nil>} {a:1 <nil>}]", "[{alias:1 <nil>} {b:1 <nil>}]"} {
		if got := fmt.Sprint(d.targets(shard, seeds)); got != want {
			t.Errorf("shard %d has the targets %s, want %s", shard, got, want)
		}
	}
}

func TestMapThatNamesTheServedAddressIsTaken(t *testing.T) {
	d, empty := newDirectory(false), link.Status{History: link.History{Cluster: "empty"}}
	d.learn("a:1", empty, link.History{})
	d.learn("b:1", nodeOf("b"), empty.History)
	if d.check(empty) == nil {
		t.Error("the cluster that has taken shard 0's name still serves")
	}
}

func TestPlannedMapCanBeRemoved(t *testing.T) {
	for step, wantServes := range map[shards.Step]bool{shards.Planned: true, shards.Done: false} {
		d, a, b := newDirectory(false), nodeOf("a"), nodeOf("b")
		b.Shards.Step, b.Shards.Self = step, 1
		a.Shards, a.Role = nil, link.Leader
		d.learn("b:1", b, a.History)
		d.learn("a:1", a, a.History)
		d.learn("b:1", b, a.History)
		if err := d.check(a); (err == nil) != wantServes {
			t.Errorf("at the step %q: %v", step, err)
		}
	}
}
