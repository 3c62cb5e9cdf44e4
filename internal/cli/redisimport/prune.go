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
	match := patterns(r.Match)
	for cursor, more := "0", true; more; more = cursor != "0" {
		keys, next, err := r.to.scan(ctx, cursor, match.filter())
		if err != nil {
			return fmt.Errorf("listing limitd's keys: %w", err)
		}
		cursor = next
		keys = slices.DeleteFunc(keys, func(key string) bool { return r.found[key] || isOwn(key) || !match.match(key) })
		// Under a mirror, both stores have gained keys since the source was scanned.
		for _, from := range sources {
			keys, err = from.lacks(ctx, keys)
			if err != nil {
				return sourceError(from.addr, err)
			}
		}
		if err := r.remove(ctx, keys); err != nil {
			return err
		}
	}
	return nil
}

func isOwn(key string) bool {
	return strings.HasPrefix(key, historyPrefix) || strings.HasPrefix(key, mirrorPrefix)
}

// remove deletes those of the keys that have a type that the import could have written.
func (r *run) remove(ctx context.Context, keys []string) error {
	var entries, stale []*entry
	for _, key := range keys {
		entries = append(entries, &entry{key: key})
	}
	err := r.to.each(ctx, entries, func(e *entry) [][]any { return [][]any{{"TYPE", e.key}} }, func(e *entry, replies []*redis.Cmd) {
		name, _ := replies[0].Text()
		if kinds[name] != nil || (r.Cell && name == cellKind.name) {
			stale = append(stale, e)
		}
	})
	if err != nil {
		return err
	}
	if !r.Prune {
		r.report.Stale += len(stale)
		return nil
	}
	if r.DryRun {
		r.report.Deleted += len(stale)
		return nil
	}
	return r.to.change(ctx, stale, func(e *entry) [][]any { return [][]any{{"DEL", e.key}} }, func(_ *entry, replies []*redis.Cmd) {
		r.report.Deleted += int(integer(replies[0]))
	})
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
