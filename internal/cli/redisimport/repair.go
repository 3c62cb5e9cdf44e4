package redisimport

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// OrphansHaveExpired reports whether a key that has no TTL in limitd, and that Redis lacks, has expired there. It could
// also be a permanent key that Redis has lost, or one of another application. Then other keys would show that.
func (s *Sample) OrphansHaveExpired() bool {
	return s.Imported && s.expiring && len(s.Found[RedisLacks]) <= s.Keys/100
}

// RepairTTLs gives the TTL of Redis to all keys of the samples' patterns that have none in limitd. If Redis lacks such a
// key, it deletes that where expired says so. It returns the number of keys that it has changed.
func (p Pair) RepairTTLs(ctx context.Context, list []*Sample, expired func(*Sample) bool) (repaired int, err error) {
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
			if ttl != forever && (ttl >= 0 || expired(all.of(endless[i]))) {
				broken = append(broken, &entry{key: endless[i], expires: time.Now().Add(ttl)})
			}
		}
		expire := func(e *entry) [][]any { return [][]any{{"PEXPIRE", e.key, time.Until(e.expires).Milliseconds(), "NX"}} }
		return p.to.change(ctx, broken, expire, func(_ *entry, replies []*redis.Cmd) { repaired += int(integer(replies[0])) })
	})
	return repaired, err
}
