package redisimport

import (
	"slices"
	"strings"

	"limitd/internal/base/glob"
)

// The keys that limitd's own tools write.
const (
	historyPrefix = "limitd:imported:"
	mirrorPrefix  = "limitd:mirror:"
)

// special are the bytes that have a meaning in a pattern.
const special = `*?[\`

// quote returns a pattern that matches only the text.
var quote = strings.NewReplacer(`*`, `\*`, `?`, `\?`, `[`, `\[`, `\`, `\\`).Replace

// patterns selects the keys that match any of its globs.
type patterns []string

func (p patterns) match(key string) bool {
	return slices.ContainsFunc(p, func(pattern string) bool { return glob.Match([]byte(pattern), []byte(key)) })
}

// filter returns one pattern for SCAN that matches at least the same keys.
func (p patterns) filter() string {
	if len(p) == 1 {
		return p[0]
	}
	return p.prefix() + "*"
}

// prefix returns text with which every matching key begins.
func (p patterns) prefix() string {
	common := ""
	for i, pattern := range p {
		if i == 0 {
			common = pattern[:strings.IndexAny(pattern+"*", special)]
		}
		for !strings.HasPrefix(pattern, common) {
			common = common[:len(common)-1]
		}
	}
	return common
}

// companion returns a pattern for a key that begins with a matching name in braces, or else "".
// Redisson keeps the rate of quota:ann under that name, and its count in {quota:ann}:value.
func (p patterns) companion(key string) string {
	tag, _, closed := strings.Cut(key, "}")
	name, opened := strings.CutPrefix(tag, "{")
	if !opened || !closed {
		return ""
	}
	for _, pattern := range p {
		if (patterns{pattern}).match(name) {
			return "{" + pattern + "}*"
		}
	}
	return ""
}
