package redisimport

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/redisclient"
	"limitd/internal/store/data"
)

// reader reads keys from one node of the source. It sends no command that writes.
type reader struct {
	addr        string
	redis       *redisclient.Client
	cell        bool
	noFieldTTLs bool // the server is older than Redis 7.4
}

// each sends commands for every pending entry, and passes their replies to use.
func (r *reader) each(ctx context.Context, entries []*entry, commands func(*entry) [][]any, use func(*entry, []*redis.Cmd)) error {
	entries = pending(entries)
	pipe, replies := r.redis.Pipeline(), make([][]*redis.Cmd, len(entries))
	for i, e := range entries {
		for _, args := range commands(e) {
			replies[i] = append(replies[i], pipe.Do(ctx, args...))
		}
	}
	if _, err := pipe.Exec(ctx); err != nil && !errors.As(err, new(redis.Error)) {
		return err
	}
	for i, e := range entries {
		is := func(prefixes ...string) bool { return hasPrefix(firstError(replies[i]), prefixes...) }
		switch err := firstError(replies[i]); {
		case err == nil:
			use(e, replies[i])
		case is("MOVED", "ASK", "TRYAGAIN", "WRONGTYPE"):
			e.skip("moved or changed its type while it was read; run the import again with --replace")
		case is("NOPERM No permissions to access", "NOPERM this user has no permissions to access"):
			e.skip("the source's user may not read it")
		default:
			return err
		}
	}
	return nil
}

func hasPrefix(err error, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return redis.HasErrorPrefix(err, prefix) })
}

// firstError also looks inside the reply of EXEC.
func firstError(replies []*redis.Cmd) error {
	for _, reply := range replies {
		if err := reply.Err(); err != nil && err != redis.Nil {
			return err
		}
		list, _ := reply.Val().([]any)
		for _, item := range list {
			if err, ok := item.(error); ok {
				return err
			}
		}
	}
	return nil
}

func integer(reply *redis.Cmd) int64 {
	n, _ := reply.Val().(int64)
	return n
}

// measure finds the type and length of keys, so that a huge one is never read.
func (r *reader) measure(ctx context.Context, keys []string) (entries []*entry, err error) {
	for _, key := range keys {
		entries = append(entries, &entry{key: key})
	}
	err = r.each(ctx, entries, func(e *entry) [][]any { return [][]any{{"TYPE", e.key}} }, func(e *entry, replies []*redis.Cmd) {
		name, _ := replies[0].Text()
		switch e.kind = kinds[name]; {
		case name == "none":
			e.outcome = expired
		case name == cellKind.name: // the source is limitd
			e.skip("the keys of CL.THROTTLE and the RL commands cannot be copied from limitd")
		case e.kind == nil:
			e.skip("limitd has no type %.32q", name)
		case len(e.key) > maxArgument/2:
			e.skip("the key is too long")
		}
	})
	if err != nil {
		return nil, err
	}
	return entries, r.each(ctx, entries, func(e *entry) [][]any { return [][]any{{e.kind.length, e.key}} }, func(e *entry, replies []*redis.Cmd) {
		switch n := int(integer(replies[0])); {
		case e.kind == stringKind && n > maxArgument:
			e.skip("a string of more than %d bytes", maxArgument)
		case e.kind == stringKind:
			e.length = 1
		case n > data.MaxLength:
			e.skip("a %s of more than %d entries", e.kind.name, data.MaxLength)
		default:
			e.length = n
		}
	})
}

// read fetches each value together with its TTL.
func (r *reader) read(ctx context.Context, entries []*entry) error {
	date, err := r.redis.Time(ctx).Result()
	if err != nil {
		return err
	}
	began := time.Now()
	err = r.each(ctx, entries, func(e *entry) [][]any {
		return [][]any{{"MULTI"}, e.kind.readCommand(e.key), {"PTTL", e.key}, {"EXEC"}}
	}, func(e *entry, replies []*redis.Cmd) {
		results, _ := replies[3].Slice()
		if len(results) != 2 {
			e.skip("the source's reply is invalid")
			return
		}
		ttl, _ := results[1].(int64)
		e.items, e.expires = itemsOf(results[0]), expiryOf(ttl, began)
		if len(e.items) == 0 {
			e.outcome = expired
			return
		}
		r.convert(e, began, date)
		e.checkSize()
	})
	if err != nil {
		return err
	}
	return r.skipFieldTTLs(ctx, entries)
}

// convert recognises a key of redis-cell, which holds the time at which its bucket is full, in
// nanoseconds since 1970, and expires then. The source's clock showed date at the local time now.
func (r *reader) convert(e *entry, now, date time.Time) {
	const year2001 = 1e18
	ns, err := strconv.ParseInt(e.items[0], 10, 64)
	if e.kind != stringKind || err != nil || ns < year2001 {
		return
	}
	full := now.Add(time.Unix(0, ns).Sub(date))
	if r.cell {
		e.kind, e.items, e.expires = cellKind, nil, full
	} else {
		e.likeCell = e.expires.Sub(full).Abs() < sameExpiry
	}
}

// skipFieldTTLs skips hashes whose fields expire, because the copies would stay for ever.
func (r *reader) skipFieldTTLs(ctx context.Context, entries []*entry) error {
	hashes := slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool { return e.kind != hashKind || r.noFieldTTLs })
	err := r.each(ctx, hashes, func(e *entry) [][]any {
		args := []any{"HPTTL", e.key, "FIELDS", len(e.items) / 2}
		for field := range slices.Chunk(e.items, 2) {
			args = append(args, field[0])
		}
		return [][]any{args}
	}, func(e *entry, replies []*redis.Cmd) {
		if ttls, _ := replies[0].Int64Slice(); slices.ContainsFunc(ttls, func(ms int64) bool { return ms >= 0 }) {
			e.skip("a hash whose fields have their own TTLs")
		}
	})
	if hasPrefix(err, "unknown command") {
		r.noFieldTTLs = true
		return nil
	}
	return err
}
