package engine

import (
	"slices"

	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// TotalKeys returns a page of the keys that have totals, from this node's state, and the next cursor, as Scan does.
func (e *Engine) TotalKeys(cursor uint64, now int64) (keys [][]byte, next uint64) {
	r := e.reader(now)
	hasTotal := func(s ledger.Series) bool {
		return slices.ContainsFunc(s.Totals, func(t ledger.Total) bool { return !t.MarksOnly })
	}
	next = r.scan(record.TotalSpace, cursor, pageKeys, func(key []byte) {
		if slices.ContainsFunc(r.ledger.Totals(key), hasTotal) {
			keys = append(keys, key)
		}
	})
	return keys, next
}
