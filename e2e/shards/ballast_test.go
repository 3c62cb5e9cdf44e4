//go:build shards

package shards

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
)

// ballast is keys that nobody writes during a split. A quarter of them is more than one page of a copy.
type ballast struct {
	t        *testing.T
	r        *redis.ClusterClient
	from, to time.Time // between which it was stored
}

const (
	ballastKeys = 3000
	ballastTTL  = 24 * time.Hour
)

func ballastValue(i int) string { return fmt.Sprintf("%01000d", i) }

func (p proxy) patientClient() *redis.ClusterClient {
	r := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{p.addr(0)}, Password: password, ReadTimeout: patience})
	p.T.Cleanup(func() { r.Close() })
	return r
}

func storeBallast(t *testing.T, r *redis.ClusterClient) ballast {
	b, ctx, pipe := ballast{t: t, r: r}, t.Context(), r.Pipeline()
	for i := range ballastKeys {
		pipe.Set(ctx, fmt.Sprint("ballast:", i), ballastValue(i), 0)
		pipe.ZAdd(ctx, tags[i%len(tags)]+"set", redis.Z{Score: float64(i), Member: i})
	}
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	b.from = time.Now()
	for _, tag := range tags {
		framework.WantReply(t, r, "OK", "SET", tag+"ageing", 1, "PX", ballastTTL.Milliseconds())
	}
	b.to = time.Now()
	return b
}

func (b ballast) check() {
	b.t.Helper()
	ctx, pipe := b.t.Context(), b.r.Pipeline()
	for _, tag := range tags {
		const lead, lag = 250 * time.Millisecond, time.Minute // a failover may hold cluster time back
		least := time.Since(b.to)
		left, err := b.r.PTTL(ctx, tag+"ageing").Result()
		if err != nil {
			b.t.Fatal(err)
		}
		if aged := ballastTTL - left; aged > time.Since(b.from)+lead || aged < least-lag {
			b.t.Fatalf("%s has aged by %v in %v", tag, aged, least)
		}
		if members, err := b.r.ZRange(ctx, tag+"set", 0, -1).Result(); len(members) != ballastKeys/len(tags) {
			b.t.Fatalf("the set of %s has %d members: %v", tag, len(members), err)
		}
	}
	for i := range ballastKeys {
		pipe.Get(ctx, fmt.Sprint("ballast:", i))
	}
	replies, _ := pipe.Exec(ctx)
	for i, reply := range replies {
		if reply.(*redis.StringCmd).Val() != ballastValue(i) {
			b.t.Fatalf("%.100v", reply)
		}
	}
}
