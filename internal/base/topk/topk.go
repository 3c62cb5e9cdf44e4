// Package topk counts the most frequent keys of a stream in bounded memory.
//
// It runs the Misra-Gries algorithm on each of many small sets. A count is never too high,
// and is exact unless more than eight keys share the set. A key that makes up more than a
// ninth of its set's share of the stream is always present.
package topk

const (
	sets = 256
	ways = 8

	// MaxKey is the length of the longest key that is counted.
	MaxKey = 2048
)

// Counter counts keys, each with a tag. The zero value is ready. It is not safe for
// concurrent use.
type Counter[Tag any] struct {
	hashes [sets][ways]uint64
	counts [sets][ways]int64
	keys   [sets][ways][]byte
	tags   [sets][ways]Tag
}

// Add counts one occurrence. The hash identifies key and tag, and must be unpredictable.
func (c *Counter[Tag]) Add(hash uint64, tag Tag, key []byte) { c.AddMany(hash, tag, key, 1) }

// AddMany counts n occurrences.
func (c *Counter[Tag]) AddMany(hash uint64, tag Tag, key []byte, n int64) {
	set, least := hash%sets, 0
	counts := &c.counts[set]
	for i, h := range &c.hashes[set] {
		if h == hash {
			counts[i] += n
			return
		}
		if counts[i] <= counts[least] {
			least = i
		}
	}
	if len(key) > MaxKey {
		return
	}
	cancelled := min(n, counts[least])
	for i := range counts {
		counts[i] -= cancelled
	}
	if n > cancelled {
		counts[least] = n - cancelled
		c.hashes[set][least] = hash
		c.tags[set][least] = tag
		c.keys[set][least] = append(c.keys[set][least][:0], key...)
	}
}

// Count returns the count of the key with a hash.
func (c *Counter[Tag]) Count(hash uint64) int64 {
	for i, h := range &c.hashes[hash%sets] {
		if h == hash {
			return c.counts[hash%sets][i]
		}
	}
	return 0
}

// Each calls fn for every counted key. The key is valid during the call.
func (c *Counter[Tag]) Each(fn func(tag Tag, key []byte, count int64)) {
	for set := range sets {
		for i, count := range c.counts[set] {
			if count > 0 {
				fn(c.tags[set][i], c.keys[set][i], count)
			}
		}
	}
}

// Delete forgets the keys for which gone reports true.
func (c *Counter[Tag]) Delete(gone func(key []byte) bool) {
	for set := range sets {
		for i, key := range c.keys[set] {
			if key != nil && gone(key) {
				c.hashes[set][i], c.counts[set][i], c.keys[set][i] = 0, 0, nil
			}
		}
	}
}
