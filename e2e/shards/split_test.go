//go:build e2e || shards

package shards

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
)

// tags has a hash tag for each quarter of the slots, in their order.
var tags = []string{"{b}", "{c}", "{d}", "{a}"}

func TestOneSplit(t *testing.T) {
	s := startSite(t)
	p := s.startProxy()
	r, watcher := p.clusterClient(), p.clusterClient()
	watchEach(t, watcher)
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
	watchEach(t, watcher)
	for i, key := range tags {
		framework.WantReply(t, dial(t, p.addr(i/2), nil), "1", "EXISTS", key)
	}
}

// watchEach runs transactions with WATCH. After a split, the second has the connection on which the first was redirected.
func watchEach(t *testing.T, r *redis.ClusterClient) {
	for _, key := range []string{tags[3] + "watched", tags[0] + "watched"} {
		err := r.Watch(t.Context(), func(tx *redis.Tx) error {
			_, err := tx.TxPipelined(t.Context(), func(p redis.Pipeliner) error { return p.Incr(t.Context(), key).Err() })
			return err
		}, key)
		if err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
}
