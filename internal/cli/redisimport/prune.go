package redisimport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// prune deletes from limitd the matching keys that the source lacks. Without Prune, it counts them.
func (r *run) prune(ctx context.Context, sources []*reader) error {
	var stale []string
	match := patterns(r.Match)
	err := r.to.eachBatch(ctx, match.filter(), func(keys []string) error {
		keys = slices.DeleteFunc(keys, func(key string) bool { return r.found[key] || !match.match(key) })
		absent, err := lacking(ctx, sources, keys)
		if err != nil {
			return err
		}
		return r.to.each(ctx, absent, func(e *entry) [][]any { return [][]any{{"TYPE", e.key}} }, func(e *entry, replies []*redis.Cmd) {
			if kind, _ := replies[0].Text(); sources[0].couldHave(kind) {
				stale = append(stale, e.key)
			}
		})
	})
	var lasting map[string]Difference
	if err == nil && r.Prune && r.Protect {
		lasting, err = Pair{from: sources[0], to: r.to}.differences(ctx, stale, func(d Difference) bool { return d != Brief })
	}
	switch {
	case err != nil:
		return err
	case !r.Prune:
		r.report.Stale = len(stale)
	case len(lasting) > 0:
		r.report.Kept = len(lasting)
	case r.DryRun:
		r.report.Deleted = len(stale)
	default:
		r.report.Deleted, err = r.remove(ctx, sources, stale)
	}
	return err
}

// lacking returns the keys that no source has now. Under a mirror, both stores gain keys all the time.
func lacking(ctx context.Context, sources []*reader, keys []string) (absent []*entry, err error) {
	for _, from := range sources {
		keys, err = from.lacks(ctx, keys)
		if err != nil {
			return nil, sourceError(from.addr, err)
		}
	}
	for _, key := range keys {
		absent = append(absent, &entry{key: key})
	}
	return absent, nil
}

func isOwn(key string) bool {
	return strings.HasPrefix(key, historyPrefix) || strings.HasPrefix(key, mirrorPrefix)
}

// remove deletes those of the keys that the sources lack now.
func (r *run) remove(ctx context.Context, sources []*reader, keys []string) (deleted int, err error) {
	for batch := range slices.Chunk(keys, batchKeys) {
		absent, err := lacking(ctx, sources, batch)
		if err != nil {
			return deleted, err
		}
		err = r.to.change(ctx, absent, func(e *entry) [][]any { return [][]any{{"DEL", e.key}} }, func(_ *entry, replies []*redis.Cmd) {
			deleted += int(integer(replies[0]))
		})
		if err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// eachBatch scans limitd, and leaves out the keys of its own tools.
func (t *target) eachBatch(ctx context.Context, filter string, use func(keys []string) error) error {
	for cursor, more := "0", true; more; more = cursor != "0" {
		keys, next, err := t.scan(ctx, cursor, filter)
		if err != nil {
			return fmt.Errorf("listing limitd's keys: %w", err)
		}
		cursor = next
		if err := use(slices.DeleteFunc(keys, isOwn)); err != nil {
			return err
		}
	}
	return nil
}

// scan is one step of SCAN. A follower's own copy lacks the latest writes, so the step runs on the
// leader as a script, unless the script is refused.
func (t *target) scan(ctx context.Context, cursor, filter string) (keys []string, next string, err error) {
	const count = 4000
	args := []any{"SCAN", cursor, "MATCH", filter, "COUNT", count}
	reply, err := t.do(ctx, append([]any{"EVAL", "return redis.call(unpack(ARGV))", 0}, args...)...)
	if errors.As(err, new(redis.Error)) {
		reply, err = t.do(ctx, args...)
	}
	if err != nil {
		return nil, "", err
	}
	parts, _ := reply.([]any)
	if len(parts) != 2 {
		return nil, "", errors.New("the reply to SCAN is invalid")
	}
	return itemsOf(parts[1]), fmt.Sprint(parts[0]), nil
}

// lacks returns the keys that the node does not hold.
func (r *reader) lacks(ctx context.Context, keys []string) (absent []string, err error) {
	pipe := r.redis.Pipeline()
	var replies []*redis.IntCmd
	for _, key := range keys {
		replies = append(replies, pipe.Exists(ctx, key))
	}
	if _, err := pipe.Exec(ctx); err != nil && !hasPrefix(err, "MOVED") {
		return nil, err
	}
	for i, reply := range replies {
		if err := reply.Err(); err != nil && !hasPrefix(err, "MOVED") {
			return nil, err
		}
		if reply.Val() == 0 {
			absent = append(absent, keys[i])
		}
	}
	return absent, nil
}
