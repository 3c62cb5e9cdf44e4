package engine

import "limitd/limiter/internal/record"

// TotalKeys returns a page of the keys that have totals, from this node's state, and the next cursor, as Scan does.
func (e *Engine) TotalKeys(cursor uint64, now int64) (keys [][]byte, next uint64) {
	next = e.reader(now).scan(record.TotalSpace, cursor, pageKeys, func(key []byte) { keys = append(keys, key) })
	return keys, next
}
