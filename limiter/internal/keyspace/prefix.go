package keyspace

import (
	"bytes"
	"cmp"
	"slices"
	"unicode"

	"limitd/internal/policy"
)

// MaxPrefixes is how many prefixes a [Prefixes] tells apart.
const MaxPrefixes = 1000

// Prefix sums the keys that begin alike. Its text has passed through policy.Quote.
type Prefix struct {
	Prefix         string `json:"prefix"` // empty for the keys that have no longer prefix than the one asked for
	Keys           int64  `json:"keys"`
	Bytes          int64  `json:"bytes"`
	PermanentKeys  int64  `json:"keys_without_ttl"`
	PermanentBytes int64  `json:"bytes_without_ttl"`
	Example        string `json:"example"` // a key, without a TTL if there is one
}

// Prefixes sums the keys that begin with Under, by the part of their name that follows.
type Prefixes struct {
	Under   []byte
	Crowded bool // there were too many prefixes, and some keys are counted as having none

	byPart map[string]*Prefix
}

// Add counts a key, if it begins with p.Under.
func (p *Prefixes) Add(e *Entry) {
	rest, found := bytes.CutPrefix(e.Name, p.Under)
	if !found {
		return
	}
	sum := p.sumOf(firstPart(rest))
	if sum.Keys == 0 || (e.Permanent && sum.PermanentKeys == 0) {
		sum.Example = policy.Quote(e.Name)
	}
	sum.Keys++
	sum.Bytes += e.Bytes
	if e.Permanent {
		sum.PermanentKeys++
		sum.PermanentBytes += e.Bytes
	}
}

func (p *Prefixes) sumOf(part []byte) *Prefix {
	sum := p.byPart[string(part)]
	if sum != nil {
		return sum
	}
	if len(part) > 0 && len(p.byPart) >= MaxPrefixes {
		p.Crowded = true
		return p.sumOf(nil)
	}
	if p.byPart == nil {
		p.byPart = map[string]*Prefix{}
	}
	sum = &Prefix{}
	if len(part) > 0 {
		sum.Prefix = policy.Quote(slices.Concat(p.Under, part))
	}
	p.byPart[string(part)] = sum
	return sum
}

// firstPart returns a name up to and including its first separator, or nil. The weaker separators
// count only if the others give no part, so that "rate-limit:42" begins with "rate-limit:".
func firstPart(name []byte) []byte {
	for _, separators := range []string{":/|", "_.-"} {
		part := name[:bytes.IndexAny(name, separators)+1]
		if len(part) > 0 && !looksLikeID(part) {
			return part
		}
	}
	return nil
}

// looksLikeID reports whether a part is probably a number, an address or a hash. Those would
// give each caller a prefix. Names such as "2fa:", "sha256:" and "app2024:" are not.
func looksLikeID(part []byte) bool {
	afterWord := bytes.TrimLeftFunc(part, unicode.IsLetter)
	if len(afterWord) < len(part) && len(afterWord) <= len("2024:") && unicode.IsDigit(rune(afterWord[0])) {
		return false
	}
	digits := 0
	for _, c := range part {
		if '0' <= c && c <= '9' {
			digits++
		}
	}
	return digits >= 3
}

// Sorted returns the sums, largest first.
func (p *Prefixes) Sorted() []Prefix {
	all := make([]Prefix, 0, len(p.byPart))
	for _, sum := range p.byPart {
		all = append(all, *sum)
	}
	slices.SortFunc(all, func(a, b Prefix) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Prefix, b.Prefix)) })
	return all
}
