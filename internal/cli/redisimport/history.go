package redisimport

import (
	"context"
	"fmt"
)

const reasonAbsent = "absent in limitd after an earlier import, so it may have been deleted there; --replace copies it"

// history is the set of patterns that have been imported from one source. It is stored in limitd,
// which keeps no trace of a deleted key: once an application may be using the keys, an absent one
// cannot be told from one that it has deleted.
//
// If the limitd user may not use that set, the import warns and records nothing.
type history struct {
	to       *target
	key      string
	patterns patterns
}

func readHistory(ctx context.Context, to *target, from Source) (*history, error) {
	h := &history{to: to, key: fmt.Sprintf("%s%s/%d", historyPrefix, from.addr, from.DB)}
	reply, err := to.do(ctx, "SMEMBERS", h.key)
	h.patterns = itemsOf(reply)
	return h, err
}

// Imported returns the patterns that were imported from Redis under any of its addresses.
func (p Pair) Imported(ctx context.Context, addrs []string) (all []string, err error) {
	for _, addr := range addrs {
		h, err := readHistory(ctx, p.to, Source{addr: addr, DB: p.to.db})
		if err != nil {
			return nil, err
		}
		all = append(all, h.patterns...)
	}
	return all, nil
}

// Record notes that patterns were imported.
func (p Pair) Record(ctx context.Context, imported []string) error {
	h, err := readHistory(ctx, p.to, Source{addr: p.from.addr, DB: p.to.db})
	if err != nil {
		return err
	}
	return h.record(ctx, imported)
}

func (h *history) record(ctx context.Context, imported []string) error {
	command := []any{"SADD", h.key}
	for _, pattern := range imported {
		command = append(command, pattern)
	}
	_, err := h.to.do(ctx, command...)
	return err
}

// skipAbsent skips the keys that limitd lacks although an earlier import has covered them.
func (h *history) skipAbsent(entries []*entry) {
	for _, e := range entries {
		if e.outcome == toCopy && h.patterns.match(e.key) {
			e.skip(reasonAbsent)
		}
	}
}
