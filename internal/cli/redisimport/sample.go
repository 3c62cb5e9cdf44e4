package redisimport

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"limitd/internal/proxy/mirror/board"
)

const (
	// SampleSize is the most keys of one pattern that are taken from each store.
	SampleSize  = 5000
	maxPrefixes = 32 // outside the imported patterns; further ones are compared as one
)

// Sample is the comparison of the keys that match one pattern.
type Sample struct {
	Pattern  string
	Imported bool // otherwise the pattern is a guess at what else the clients use
	Keys     int  // that were compared
	Partial  bool // there are more
	Found    map[Difference][]string

	inRedis, inLimitd []string
}

// Scope says which keys a comparison covers.
type Scope struct {
	Imported []string // patterns
	Exact    []string // patterns that are left out, because the switch copies them
	Used     bool     // clients have used the database
	Examples []string // of their keys
}

// samples is a list in which a key belongs to the first that matches it.
type samples []*Sample

func (all samples) of(key string) *Sample {
	for _, s := range all {
		if (patterns{s.Pattern}).match(key) && !isOwn(key) {
			return s
		}
	}
	return nil
}

func (all samples) filter() string {
	var list patterns
	for _, s := range all {
		list = append(list, s.Pattern)
	}
	return list.filter()
}

// newSamples puts the longer patterns first, so that a narrow one gets a sample of its own.
func newSamples(list []string, imported bool) (all samples) {
	longer := func(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) }
	for _, pattern := range slices.Compact(slices.SortedFunc(slices.Values(list), longer)) {
		all = append(all, &Sample{Pattern: pattern, Imported: imported, Found: map[Difference][]string{}})
	}
	return all
}

func (s *Sample) add(to *[]string, key string) {
	if len(*to) < SampleSize {
		*to = append(*to, key)
	} else {
		s.Partial = true
	}
}

// Compare scans both stores, and compares a sample of each pattern. A sample of the keys in use would miss the spent
// quotas, which are idle.
func (p Pair) Compare(ctx context.Context, scope Scope) ([]*Sample, error) {
	exact := newSamples(scope.Exact, true)
	all := slices.Concat(exact, newSamples(scope.Imported, true))
	others := map[string][]string{} // by prefix
	err := p.to.eachBatch(ctx, "*", func(keys []string) error {
		for _, key := range keys {
			if s := all.of(key); s != nil {
				s.add(&s.inLimitd, key)
			} else {
				addByPrefix(others, key)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	examples := slices.DeleteFunc(slices.Clone(scope.Examples), func(key string) bool { return isOwn(key) || all.of(key) != nil })
	guessed, err := p.guessPatterns(ctx, others, examples)
	if err != nil {
		return nil, err
	}
	// In a database without an import, nothing tells the clients' idle keys from those of a cache.
	blind := scope.Used && len(scope.Imported) == 0 && !slices.Contains(guessed, "*")
	if blind {
		guessed = append(guessed, "*")
	}
	all = append(all, newSamples(guessed, false)...)
	for _, key := range slices.Concat(slices.Collect(maps.Values(others))...) {
		if s := all.of(key); s != nil {
			s.add(&s.inLimitd, key)
		}
	}
	if err := p.sampleRedis(ctx, all); err != nil {
		return nil, err
	}
	if blind && slices.ContainsFunc(exact, func(s *Sample) bool { return len(s.inRedis) > 0 }) {
		// --exact takes the place of the import, and says which keys are the limiter's.
		all = slices.DeleteFunc(all, func(s *Sample) bool { return !s.Imported && s.Pattern == "*" })
	}
	all = all[len(exact):]
	return all, p.compareSamples(ctx, all)
}

func addByPrefix(groups map[string][]string, key string) {
	prefix := board.Prefix(key)
	if groups[prefix] == nil && len(groups) >= maxPrefixes {
		prefix = ""
	}
	if len(groups[prefix]) < SampleSize {
		groups[prefix] = append(groups[prefix], key)
	}
}

// guessPatterns returns patterns for what the clients use outside the imported ones. A key that both stores have was
// written through the mirror, unlike those of a cache in Redis, or of another application in limitd.
func (p Pair) guessPatterns(ctx context.Context, inLimitd map[string][]string, examples []string) (guessed []string, err error) {
	used := map[string][]string{}
	for _, key := range examples {
		addByPrefix(used, key)
	}
	for _, keys := range inLimitd {
		ttls, err := p.redis().ttls(ctx, keys)
		if err != nil {
			return nil, err
		}
		for i, ttl := range ttls {
			if ttl >= 0 {
				addByPrefix(used, keys[i])
			}
		}
	}
	for prefix := range used {
		guessed = append(guessed, quote(prefix)+"*")
	}
	return guessed, nil
}

func (p Pair) sampleRedis(ctx context.Context, all samples) error {
	hasRoom := func(s *Sample) bool { return !s.Partial || len(s.inRedis) < SampleSize }
	for cursor, more := uint64(0), true; more && slices.ContainsFunc(all, hasRoom); more = cursor != 0 {
		keys, next, err := p.from.redis.Scan(ctx, cursor, all.filter(), scanCount)
		if err != nil {
			return sourceError(p.from.addr, err)
		}
		cursor = next
		for _, key := range keys {
			if s := all.of(key); s != nil {
				s.add(&s.inRedis, key)
			}
		}
	}
	return nil
}

func (p Pair) compareSamples(ctx context.Context, all samples) error {
	var keys []string
	for _, s := range all {
		own := slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.inRedis, s.inLimitd))))
		s.Keys = len(own)
		keys = append(keys, own...)
	}
	found, err := p.differences(ctx, keys, func(Difference) bool { return true })
	for _, key := range keys {
		if d := found[key]; d != "" {
			s := all.of(key)
			s.Found[d] = append(s.Found[d], key)
		}
	}
	return err
}
