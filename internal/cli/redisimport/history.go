package redisimport

import (
	"context"
	"fmt"
	"slices"

	"limitd/internal/base/glob"
)

const reasonAbsent = "absent in limitd after an earlier import, so it may have been deleted there; --replace copies it"

// history is the set of patterns that have been imported from one source. It is stored in limitd,
// which keeps no trace of a deleted key: once an application may be using the keys, an absent one
// cannot be told from one that it has deleted.
type history struct {
	to       *target
	key      string
	patterns []string
}

func readHistory(ctx context.Context, to *target, from Source) (*history, error) {
	h := &history{to: to, key: fmt.Sprintf("limitd:imported:%s/%d", from.addr, from.DB)}
	reply, err := h.do(ctx, "SMEMBERS", h.key)
	h.patterns = itemsOf(reply)
	return h, err
}

func (h *history) record(ctx context.Context, pattern string) error {
	_, err := h.do(ctx, "SADD", h.key, pattern)
	return err
}

func (h *history) do(ctx context.Context, command ...any) (any, error) {
	replies, err := h.to.send(ctx, []*entry{{}}, func(*entry) [][]any { return [][]any{command} })
	if err != nil {
		return nil, err
	}
	return replies[0][0].Result()
}

// skipAbsent skips the keys that limitd lacks although an earlier import has covered them.
func (h *history) skipAbsent(entries []*entry) {
	for _, e := range entries {
		covers := func(pattern string) bool { return glob.Match([]byte(pattern), []byte(e.key)) }
		if e.outcome == toCopy && slices.ContainsFunc(h.patterns, covers) {
			e.skip(reasonAbsent)
		}
	}
}
