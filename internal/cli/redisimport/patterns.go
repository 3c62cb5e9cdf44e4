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
	common := ""
	for i, pattern := range p {
		if i == 0 {
			common = pattern[:strings.IndexAny(pattern+"*", special)]
		}
		for !strings.HasPrefix(pattern, common) {
			common = common[:len(common)-1]
		}
	}
	return common + "*"
}
