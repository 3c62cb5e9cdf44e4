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
func (c *Counter[Tag]) Add(hash uint64, tag Tag, key []byte) {
	set, free := hash%sets, -1
	counts := &c.counts[set]
	for i, h := range &c.hashes[set] {
		if h == hash {
			counts[i]++
			return
		}
		if counts[i] == 0 {
			free = i
		}
	}
	switch {
	case len(key) > MaxKey:
	case free >= 0:
		counts[free], c.hashes[set][free], c.tags[set][free] = 1, hash, tag
		c.keys[set][free] = append(c.keys[set][free][:0], key...)
	default:
		for i := range counts {
			counts[i]--
		}
	}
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
