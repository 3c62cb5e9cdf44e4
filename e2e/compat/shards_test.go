//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
)

// quarterTags has a hash tag for each quarter of the slots, in their order.
var quarterTags = []string{"{b}", "{c}", "{d}", "{a}"}

// split has a build move half of a shard to one new node of that build.
func split(t *testing.T, bin string, source *framework.Cluster) *framework.Cluster {
	t.Helper()
	c := startEmpty(t, bin)
	framework.MustRun(t, ".", bin, "shard", "split", "--addr", fixture.Addresses(source.Nodes...), "--to", c.Nodes[0].Addr, "--allow-pause")
	return c
}

// shardMap returns the fields of a node's shard map.
func shardMap(t *testing.T, nd *framework.Node) map[string]any {
	t.Helper()
	var info struct{ State map[string]any }
	framework.Eventually(t, time.Minute, nd.ID+" has a shard map", func() bool {
		return json.Unmarshal([]byte(textReply(nd.Client, "RL.SHARD GET")), &info) == nil && len(info.State) > 0
	})
	return info.State
}

func wantShardMap(t *testing.T, nd *framework.Node, want map[string]any) {
	t.Helper()
	got := shardMap(t, nd)
	for field := range want {
		if !reflect.DeepEqual(got[field], want[field]) {
			t.Errorf("the map of %s has %s = %v, want %v", nd.ID, field, got[field], want[field])
		}
	}
}

// The release splits a cluster. Cluster clients then count through a proxy of each build, while both
// shards are upgraded and this build splits one again.
func TestReleaseShardsSurviveRollingUpgrade(t *testing.T) {
	forEachReleaseSince(t, functionsEntry, func(t *testing.T, rel release) {
		first := rel.start(t, 3, "")
		rel.awaitLevel(first)
		first.Leader().Client.Expect("visits", "FUNCTION LOAD REPLACE", library("visits", 1))
		for _, tag := range quarterTags {
			first.Leader().Client.MustThrottle(tag, 9, 1, 3600, 4)
		}
		framework.MustRun(t, ".", rel.bin, "shard", "enable", "--addr", fixture.Addresses(first.Nodes...))
		second := split(t, rel.bin, first)

		proxies := []proxy{startProxy(t, rel.bin, first, "--cluster"), startProxy(t, framework.Binary, first, "--cluster"), startProxy(t, framework.Binary, first, "--sharded")}
		wantOwners := func(owners ...int) {
			t.Helper()
			for _, p := range proxies {
				for i, tag := range quarterTags {
					owner := framework.Addr(p.port + owners[i])
					framework.Dial(t, owner).Expect("[0 10 6 ", "CL.THROTTLE "+tag+" 9 1 3600 0")
					if owners[i] != 0 {
						p.client.Expect("MOVED", "EXISTS "+tag)
					}
				}
			}
		}
		wantOwners(0, 0, 1, 1)

		counters := framework.Counters{T: t}
		defer counters.Stop()
		for _, p := range proxies {
			client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{framework.Addr(p.port)}, ReadTimeout: time.Minute})
			t.Cleanup(func() { client.Close() })
			for _, tag := range quarterTags {
				key := fmt.Sprint(tag, p.port)
				counters.Start(key, func(n int64) error {
					time.Sleep(10 * time.Millisecond)
					got, err := client.FCall(t.Context(), "visits_add", []string{key}).Int64()
					return framework.CompareCount(got, n, err)
				})
			}
		}
		counters.AwaitProgress()

		for _, c := range []*framework.Cluster{second, first} {
			// The leader then has the map in a snapshot, and the others in their logs.
			saved, backup := shardMap(t, c.Leader()), c.Leader().Client.Backup()
			wantShardMap(t, startRestored(t, backup), saved)
			for _, nd := range c.Nodes {
				nd.Kill()
				c.Start(nd)
				// MakeLeader would wait for a call that a shard takes only from a proxy.
				framework.Eventually(t, time.Minute, nd.ID+" leads", func() bool {
					nd.Client.Do(t.Context(), "RL.CLUSTER", "TRANSFER", nd.ID)
					return nd.Client.InfoFields()["raft_role"] == "leader"
				})
				wantShardMap(t, nd, saved)
				counters.AwaitProgress()
			}
		}
		wantOwners(0, 0, 1, 1)

		split(t, framework.Binary, second)
		counters.AwaitProgress()
		counters.Stop()
		wantOwners(0, 0, 1, 2)
		framework.MustRun(t, ".", rel.bin, "shard", "list", "--addr", fixture.Addresses(first.Nodes...))
		first.AwaitSameHash(first.Nodes...)
	})
}
