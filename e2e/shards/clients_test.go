//go:build shards

package shards

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/timing"
)

// neededSettings are the only departures from the clients' defaults. docs/clients-reference.md has them, and
// TestClientsFailLikewiseOnRedisCluster shows what happens without them.
var neededSettings = map[string][]string{
	"GLIDE":    {"requestTimeout"}, // see countWithGLIDEDefaults
	"Lettuce6": {"validateClusterNodeMembership"},
}

// followsNoRedirect has the uses that fail in a split with any settings. The same page and test have them.
var followsNoRedirect = map[string][]string{"Jedis": {"pipeline"}}

// countWith has each use of a client count a key in each quarter of the slots. A use stops at its first error or wrong count.
func countWith(counters *framework.Counters, client string, d driver, except ...string) {
	var longest time.Duration
	counters.T.Cleanup(func() { counters.T.Logf("%s: the longest call took %v", client, longest.Round(time.Millisecond)) })
	counters.Start(client, func(n int64) error {
		tag, want := tags[n%4], (n+3)/4
		for _, use := range d.Names() {
			time.Sleep(5 * framework.Pace)
			if slices.Contains(except, use) {
				continue
			}
			began := time.Now()
			got := d.Ask(use, "hit", tag+client+use)
			longest = max(longest, time.Since(began))
			if got != strconv.FormatInt(want, 10) {
				counters.T.Errorf("%s, %s, call %d on %s: %s", client, use, want, tag, got)
				except = append(except, use)
			}
		}
		return nil
	})
}

func TestClientsWhileOneShardGrowsToFour(t *testing.T) {
	s := startSite(t)
	p := s.startProxy()
	counters := &framework.Counters{T: t}
	defer counters.Stop()
	drivers := map[string]driver{}
	for _, client := range []string{"Lettuce6", "Lettuce", "Jedis", "go-redis", "ioredis", "redis-py", "redis-py8", "GLIDE"} {
		drivers[client] = startDriver(t, client, p.port, neededSettings[client]...)
	}
	glide := startDriver(t, "GLIDE", p.port)
	for client, d := range drivers {
		countWith(counters, client, d, followsNoRedirect[client]...)
	}
	counters.AwaitProgress()
	timeouts := countWithGLIDEDefaults(counters, glide)
	counters.AwaitProgress()
	var changes []timing.Span
	change := func(do func()) {
		began := time.Now()
		do()
		changes = append(changes, timing.Since(began))
		counters.AwaitProgress()
	}

	t.Log("killing the leader of the unsharded cluster")
	change(s.shards[0].killLeader)

	s.enable()
	for _, source := range []int{0, 1, 0} {
		t.Log("splitting shard", source)
		added := s.startNodes()
		change(func() { s.run("shard", "split", "--addr", s.shards[source].addr, "--to", added.addr) })
	}
	for i, sh := range s.shards {
		t.Log("killing the leader of shard", i)
		change(sh.killLeader)
	}
	for quarter, shard := range []int{0, 3, 1, 2} {
		framework.WantReply(t, dial(t, p.addr(shard), nil), "1", "EXISTS", tags[quarter]+"go-redismulti")
	}
	counters.Stop()
	checkTimeouts(t, *timeouts, changes)
	s.checkRouting(drivers)
}

// misrouted has the uses that the manual says are redirected even long after a split.
var misrouted = map[string][]string{
	"go-redis": {"takeall"},
	"ioredis":  {"throttle", "takeall"},
	"GLIDE":    {"takeall"},
	"Lettuce6": {"throttle", "takeall", "incr", "bucket4j"},
}

// checkRouting checks that all other uses have learnt the slots, and find their keys in the commands.
func (s *site) checkRouting(drivers map[string]driver) {
	for client, d := range drivers {
		for _, use := range d.Names() {
			if slices.Contains(misrouted[client], use) || slices.Contains(followsNoRedirect[client], use) {
				continue
			}
			direct := framework.Poll(time.Minute, func() bool {
				before := s.countRedirects()
				for _, tag := range slices.Repeat(tags, 3) {
					d.Ask(use, "hit", tag+client+use)
				}
				return s.countRedirects() == before
			})
			if !direct {
				s.t.Errorf("%s, %s: the calls are still redirected", client, use)
			}
		}
	}
}

func (s *site) countRedirects() (sum int) {
	for _, sh := range s.shards {
		for _, nd := range sh.Nodes {
			field := nd.Client.InfoMap(s.t.Context(), "errorstats").Item("Errorstats", "errorstat_MOVED")
			n, _ := strconv.Atoi(strings.TrimPrefix(field, "count="))
			sum += n
		}
	}
	return sum
}
