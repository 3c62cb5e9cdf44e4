package redisimport

import (
	"context"
	"maps"
	"slices"
)

// A call that is mirrored between an import's read of a key and its write is missing in limitd. One that was
// still in a proxy's queue counts twice. So the import compares the keys that it has written, and copies
// those again that differ. Each round has fewer keys, and so a shorter time in which a call can interfere.

// maxRecopies bounds the rounds, because a key that is charged all the time may never compare as equal.
const maxRecopies = 5

// recopies reports whether the import overwrites keys while calls are mirrored.
func (r *run) recopies() bool {
	if r.DryRun || r.KeysOnly { // the copy of --exact is repeated in a pause
		return false
	}
	return r.Mirrored && r.Replace
}

// recopy corrects the keys that the import has written from a node. Options.Protect applies here too, because
// Redis may have evicted a key since its first copy.
func (r *run) recopy(ctx context.Context, from *reader) error {
	report := r.report
	r.report = &Report{} // each key has been counted
	defer func() { r.report, r.written = report, nil }()
	pair := Pair{from: from, to: r.to, strict: true}
	for range maxRecopies {
		raced, err := pair.differences(ctx, r.written, func(Difference) bool { return true })
		if err != nil || len(raced) == 0 {
			return err
		}
		r.written = nil // importKeys adds those of this round
		for keys := range slices.Chunk(slices.Collect(maps.Keys(raced)), batchKeys) {
			if err := r.importKeys(ctx, from, keys); err != nil {
				return err
			}
		}
	}
	return nil
}
