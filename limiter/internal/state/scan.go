package state

import "limitd/fsm"

// PageKeys is about how many keys one page of a listing covers.
const PageKeys = 1000

// pageScans bounds the scans of the table for one page, in a namespace that has few of its records.
const pageScans = 64

// Scan calls fn for about count keys of a namespace from the cursor on, and returns the next
// cursor, or 0 at the end. It reads the table, and so does not see the transaction's writes.
func (tx *Tx) Scan(ns uint8, cursor uint64, count int, fn func(key []byte)) uint64 {
	for n := 0; n < pageScans && count > 0; n++ {
		if tx.Table.Len(ns) == 0 {
			return 0
		}
		var keys [][]byte
		keys, cursor = tx.Table.Scan(ns, cursor, min(count, 256), tx.Now)
		for _, key := range keys {
			fn(key)
		}
		count -= len(keys)
		if cursor == 0 {
			break
		}
	}
	return cursor
}

// ScanRecords is Scan, but calls fn for each record of those keys. Some may have expired.
func (tx *Tx) ScanRecords(ns uint8, cursor uint64, count int, fn func(key []byte, r fsm.Record)) uint64 {
	return tx.Scan(ns, cursor, count, func(key []byte) {
		tx.Table.Records(tx.Table.Hash(ns, key), ns, key, func(r fsm.Record) { fn(key, r) })
	})
}
