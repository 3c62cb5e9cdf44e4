package redisimport

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// RepairTTLs gives the TTL of Redis to all keys of the samples' patterns that have none in limitd. It returns their
// number. A key that Redis lacks stays as it is, because it may be a permanent one that Redis has lost.
func (p Pair) RepairTTLs(ctx context.Context, list []*Sample) (repaired int, err error) {
	all := samples(list)
	err = p.to.eachBatch(ctx, all.filter(), func(keys []string) error {
		keys = slices.DeleteFunc(keys, func(key string) bool { return all.of(key) == nil })
		ttls, err := p.limitd().ttls(ctx, keys)
		if err != nil {
			return err
		}
		var endless []string
		for i, ttl := range ttls {
			if ttl == forever {
				endless = append(endless, keys[i])
			}
		}
		ttls, err = p.redis().ttls(ctx, endless)
		if err != nil {
			return err
		}
		var broken []*entry
		for i, ttl := range ttls {
			if ttl != forever && ttl >= 0 {
				broken = append(broken, &entry{key: endless[i], expires: time.Now().Add(ttl)})
			}
		}
		expire := func(e *entry) [][]any { return [][]any{{"PEXPIRE", e.key, time.Until(e.expires).Milliseconds(), "NX"}} }
		return p.to.change(ctx, broken, expire, func(_ *entry, replies []*redis.Cmd) { repaired += int(integer(replies[0])) })
	})
	return repaired, err
}
