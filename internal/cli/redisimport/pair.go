package redisimport

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// maxCompared is the longest string and the largest hash whose content is compared. Of others, the length is.
const maxCompared = 1000

// Pair is the same database in Redis and in limitd, while a mirror writes to both.
type Pair struct {
	from   *reader
	to     *target
	strict bool // compare without a tolerance
}

// NewPair uses the Source, Target, Cell and Fence of the options.
func NewPair(o Options, db int) Pair {
	o.Source.DB = db
	return Pair{
		from: &reader{addr: o.Source.addr, redis: o.Source.Connect(), cell: o.Cell},
		to:   &target{client: o.Target, db: db, fence: o.Fence},
	}
}

// Close closes the connections.
func (p Pair) Close() { p.from.redis.Close() }

// pipeline sends commands to a store, and returns an error only if a reply is missing.
type pipeline func(context.Context, [][]any) ([]*redis.Cmd, error)

func (p Pair) redis() pipeline  { return p.from.pipeline }
func (p Pair) limitd() pipeline { return p.to.pipeline }

func (r *reader) pipeline(ctx context.Context, commands [][]any) (replies []*redis.Cmd, err error) {
	pipe := r.redis.Pipeline()
	for _, args := range commands {
		replies = append(replies, pipe.Do(ctx, args...))
	}
	if _, err := pipe.Exec(ctx); err != nil && !errors.As(err, new(redis.Error)) {
		return nil, sourceError(r.addr, err)
	}
	return replies, nil
}

func (t *target) pipeline(ctx context.Context, commands [][]any) ([]*redis.Cmd, error) {
	replies, err := t.send(ctx, []*entry{{}}, func(*entry) [][]any { return commands })
	if err != nil {
		return nil, err
	}
	return replies[0], nil
}

// ask sends the command of each key that has one, and returns the results. There is none for a key that has
// changed its type meanwhile, or that the store could not have.
func (send pipeline) ask(ctx context.Context, keys []string, command func(i int) []any) ([]any, error) {
	var commands [][]any
	var asked []int
	for i, key := range keys {
		if args := command(i); args != nil && len(key) <= maxArgument/2 {
			commands = append(commands, slices.Insert(slices.Clone(args), 1, any(key)))
			asked = append(asked, i)
		}
	}
	replies, err := send(ctx, commands)
	results := make([]any, len(keys))
	for i, reply := range replies {
		if err := reply.Err(); err != nil && err != redis.Nil && !hasPrefix(err, "WRONGTYPE", "key is too long") {
			return nil, err
		}
		results[asked[i]] = reply.Val()
	}
	return results, err
}

// ttls returns the TTL of each key, which is negative if the key is absent.
func (send pipeline) ttls(ctx context.Context, keys []string) (all []time.Duration, err error) {
	results, err := send.ask(ctx, keys, func(int) []any { return []any{"PTTL"} })
	for _, result := range results {
		switch ms, ok := result.(int64); {
		case !ok:
			all = append(all, -1)
		case ms == -1:
			all = append(all, forever)
		default:
			all = append(all, time.Duration(min(ms, forever.Milliseconds()))*time.Millisecond)
		}
	}
	return all, err
}

// states reads keys in several steps, so that a large value is never fetched.
func (send pipeline) states(ctx context.Context, keys []string) ([]state, error) {
	types, err := send.ask(ctx, keys, func(int) []any { return []any{"TYPE"} })
	if err != nil {
		return nil, err
	}
	all := make([]state, len(keys))
	lengths, err := send.ask(ctx, keys, func(i int) []any {
		all[i].kind, _ = types[i].(string)
		if k := kinds[all[i].kind]; k != nil {
			return []any{k.length}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	values, err := send.ask(ctx, keys, func(i int) []any {
		all[i].length, _ = lengths[i].(int64)
		if k := kinds[all[i].kind]; (k == stringKind || k == hashKind) && all[i].length <= maxCompared {
			return k.read
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	ttls, err := send.ttls(ctx, keys)
	for i, ttl := range ttls {
		all[i].ttl = ttl
		all[i].items = itemsOf(values[i])
		if ttl < 0 || all[i].kind == "none" {
			all[i] = state{}
		}
	}
	return all, err
}

// look reads keys in both stores at the same time, and compares them.
func (p Pair) look(ctx context.Context, keys []string) (map[string]Difference, error) {
	var inRedis []state
	var redisErr error
	var reading sync.WaitGroup
	reading.Go(func() { inRedis, redisErr = p.redis().states(ctx, keys) })
	inLimitd, err := p.limitd().states(ctx, keys)
	reading.Wait()
	if err := cmp.Or(redisErr, err); err != nil {
		return nil, err
	}
	compare := differ
	if p.strict {
		compare = differStrictly
	}
	found := map[string]Difference{}
	for i, key := range keys {
		isNative := inRedis[i].kind == "" && !p.from.couldHave(inLimitd[i].kind)
		if d := compare(inRedis[i], inLimitd[i]); d != "" && !isNative {
			found[key] = d.of(key)
		}
	}
	return found, nil
}

// couldHave reports whether a key of one of limitd's types can have come from the source.
func (r *reader) couldHave(kind string) bool {
	return kinds[kind] != nil || (r.cell && kind == cellKind.name)
}

// differences returns the keys that differ at each of three looks. A call that is on its way to the second store
// has arrived by the last one.
func (p Pair) differences(ctx context.Context, keys []string, matters func(Difference) bool) (all map[string]Difference, err error) {
	for _, wait := range []time.Duration{0, 100 * time.Millisecond, 400 * time.Millisecond} {
		if len(keys) == 0 {
			break
		}
		time.Sleep(wait)
		all = map[string]Difference{}
		for batch := range slices.Chunk(keys, batchKeys) {
			found, err := p.look(ctx, batch)
			if err != nil {
				return nil, err
			}
			maps.Copy(all, found)
		}
		maps.DeleteFunc(all, func(_ string, d Difference) bool { return !matters(d) })
		keys = slices.Collect(maps.Keys(all))
	}
	return all, nil
}

// AdviseOnRedis begins the advice for a difference after going back. A higher number in limitd proves nothing, because
// the application may since have spent credits or lifted a lockout. incomplete is as in [Options].
func AdviseOnRedis(incomplete bool) string {
	if incomplete {
		return "Redis has missed calls or lost keys while limitd answered"
	}
	return "if Redis has stayed healthy, accept its counts with `limitd mirror switch URL redis --force`, and import with --replace --prune"
}

// skipBetter skips the keys of which limitd may have the better value.
func (p Pair) skipBetter(ctx context.Context, entries []*entry, incomplete bool) error {
	mayBeBetter := func(d Difference) bool { return d == Ahead || d == SlightlyAhead || d == Unlike || d == NoTTLInRedis }
	found, err := p.differences(ctx, pendingKeys(entries), mayBeBetter)
	for _, e := range entries {
		if found[e.key] != "" {
			e.skip("limitd has answered, and has a higher count, a longer TTL or another value; %s; "+
				"a switch without --exact keeps the counts that Redis may have lost", AdviseOnRedis(incomplete))
		}
	}
	return err
}
