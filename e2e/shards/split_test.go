//go:build e2e || shards

package shards

import (
	"context"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// tags has a hash tag for each quarter of the slots, in their order.
var tags = []string{"{b}", "{c}", "{d}", "{a}"}

func TestOneSplit(t *testing.T) {
	s := startSite(t)
	p := s.startProxy()
	r := p.clusterClient()
	counters := &framework.Counters{T: t}
	defer counters.Stop()
	for _, key := range tags {
		counters.Start(key, func(n int64) error {
			time.Sleep(framework.Pace)
			got, err := r.Incr(context.Background(), key).Result()
			return framework.CompareCount(got, n, err)
		})
	}
	counters.AwaitProgress()
	s.enable()
	s.split(s.shards[0]).killLeader()
	counters.AwaitProgress()
	for i, key := range tags {
		framework.WantReply(t, dial(t, p.addr(i/2), nil), "1", "EXISTS", key)
	}
}
