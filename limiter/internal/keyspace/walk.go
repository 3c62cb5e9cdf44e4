// Package keyspace walks the plain keys of a table, to search them and to sum their memory by prefix.
//
// A walk reads small pages, so that its caller can rest between them. It holds a lock of the table
// only while it copies names.
package keyspace

import (
	"bytes"

	"limitd/fsm"
	"limitd/internal/base/glob"
	"limitd/internal/store/data"
)

// pageSlots is about how many records of the table one page covers.
const pageSlots = 1024

// Entry is a key that a walk has met.
type Entry struct {
	Name      []byte
	Place     uint64 // the cursor from which a walk meets it first
	Bytes     int64
	Permanent bool // it has no TTL
}

// Walker reads pages. The zero value is ready.
type Walker struct {
	entries []Entry
	names   []byte
}

// Page returns the keys of ns that follow a cursor, which are valid until the next call, and
// the next cursor. Cursors are those of [fsm.Table.Scan].
func (w *Walker) Page(table *fsm.Table, ns uint8, cursor uint64, now int64) ([]Entry, uint64) {
	w.entries = w.entries[:0]
	w.names = w.names[:0]
	next := table.Visit(ns, cursor, pageSlots, now, func(key []byte, place uint64, r fsm.Record, size int64) {
		e := w.entry(key, place)
		e.Bytes += size
		if r.Ident[0] == data.Kind {
			e.Bytes += data.PageBytes(r.State)
			e.Permanent = r.Expiry == data.Forever
		}
	})
	return w.entries, next
}

// entry returns a key's entry, which an earlier record may have made.
func (w *Walker) entry(key []byte, place uint64) *Entry {
	for i := len(w.entries) - 1; i >= 0 && w.entries[i].Place == place; i-- {
		if bytes.Equal(w.entries[i].Name, key) {
			return &w.entries[i]
		}
	}
	from := len(w.names)
	w.names = append(w.names, key...)
	w.entries = append(w.entries, Entry{Name: w.names[from:], Place: place})
	return &w.entries[len(w.entries)-1]
}

// maxPattern bounds the work for one key. A longer text is taken literally.
const maxPattern = 256

// Matches reports whether a key contains text, or matches it as a glob pattern. Keys often have
// a URL in them, so a ? or a [ must not hide a key from a search for its own name.
func Matches(text, key []byte) bool {
	return bytes.Contains(key, text) || (len(text) <= maxPattern && glob.Match(text, key))
}
