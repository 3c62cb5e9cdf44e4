//go:build shards

package shards

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// neededSettings are the only departures from the clients' defaults. docs/clients-reference.md has them, and
// TestClientsFailLikewiseOnRedisCluster shows what happens without them.
var neededSettings = map[string][]string{
	"GLIDE":    {"requestTimeout"}, // "GLIDE-defaults" runs beside it
	"Lettuce6": {"validateClusterNodeMembership"},
}

// glideDefaults has a timeout that a busy machine cannot meet.
const glideDefaults = "GLIDE-defaults"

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
			if client == glideDefaults && strings.Contains(got, "timed out") {
				testenv.Inconclusive(counters.T, "%s, %s: a pause has outlasted its 250 ms", client, use)
				except = append(except, use)
			} else if got != strconv.FormatInt(want, 10) {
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
	countWith(counters, glideDefaults, startDriver(t, "GLIDE", p.port))
	for client, d := range drivers {
		countWith(counters, client, d, followsNoRedirect[client]...)
	}
	counters.AwaitProgress()

	t.Log("killing the leader of the unsharded cluster")
	s.shards[0].killLeader()
	counters.AwaitProgress()

	s.enable()
	for _, source := range []int{0, 1, 0} {
		t.Log("splitting shard", source)
		s.split(s.shards[source])
		counters.AwaitProgress()
	}
	for i, sh := range s.shards {
		t.Log("killing the leader of shard", i)
		sh.killLeader()
		counters.AwaitProgress()
	}
	for quarter, shard := range []int{0, 3, 1, 2} {
		framework.WantReply(t, dial(t, p.addr(shard), nil), "1", "EXISTS", tags[quarter]+"go-redismulti")
	}
	counters.Stop()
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
