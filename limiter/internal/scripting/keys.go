package scripting

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"

	"limitd/fsm"
	"limitd/internal/base/glob"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
)

// MaxKeysRecords is the most records, in all namespaces, with which KEYS runs. It reads the
// whole table while other calls wait.
const MaxKeysRecords = 100_000

// maxSortedKeys is the longest reply of KEYS that is sorted for its reader. Redis promises no
// order, and sorting takes longer than the scan.
const maxSortedKeys = 1000

func (r *Runner) matchingKeys(c *call.Call, pattern []byte) call.Reply {
	records := 0
	for ns := range 256 {
		records += r.tx.Table.Len(uint8(ns))
	}
	if records > MaxKeysRecords {
		return data.Error(fmt.Sprintf("ERR KEYS is refused above %d stored records, and there are %d; use SCAN", MaxKeysRecords, records))
	}
	found := newKeyList(r.tx.Table.Len(c.NS))
	user, work := call.UserOf(c), 256+records
	last, lastPlace := []byte{}, uint64(math.MaxUint64)
	consider := func(key []byte, place uint64) {
		if place == lastPlace && bytes.Equal(key, last) {
			return // another of its limits
		}
		last, lastPlace = append(last[:0], key...), place
		work += 1 + len(key)*len(pattern)/256
		if work <= 2*state.CallWork && glob.Match(pattern, key) && user.MayUse(key) {
			found.add(key, place)
		}
	}
	r.tx.Table.Visit(c.NS, 0, math.MaxInt, r.tx.Now, func(key []byte, place uint64, _ fsm.Record, _ int64) { consider(key, place) })
	written := r.tx.Written(c.NS)
	for _, key := range written {
		consider(key, r.tx.Table.Cursor(c.NS, key))
	}
	r.tx.AddWork(min(work, state.RoundWork))
	if work > 2*state.CallWork {
		return data.Error("ERR the pattern is too long for this many keys; use SCAN")
	}
	keys := found.replies()
	pending := len(written) > 0 || r.tx.Barrier // a flush may have removed any
	if pending {
		keys = slices.DeleteFunc(keys, func(key call.Reply) bool { return r.tx.Records(r.tx.Key(c.NS, []byte(key.Text))) == 0 })
	}
	if pending || len(keys) <= maxSortedKeys {
		slices.SortFunc(keys, func(a, b call.Reply) int { return strings.Compare(a.Text, b.Text) })
		keys = slices.CompactFunc(keys, func(a, b call.Reply) bool { return a.Text == b.Text })
	}
	return data.Array(keys...)
}

// keyList collects keys without an allocation for each, which would take longer than the scan.
type keyList struct {
	text  []byte
	spans [][2]int // in text
	place uint64   // of the last key
	first int      // the first span with that place
}

func newKeyList(keys int) keyList {
	const usualKey = 16
	return keyList{text: make([]byte, 0, keys*usualKey), spans: make([][2]int, 0, keys)}
}

// add ignores a key that it has just had. The table has a record for each of a key's limits, all at one place.
func (l *keyList) add(key []byte, place uint64) {
	if place != l.place {
		l.place, l.first = place, len(l.spans)
	}
	for _, s := range l.spans[l.first:] {
		if bytes.Equal(l.text[s[0]:s[1]], key) {
			return
		}
	}
	l.spans = append(l.spans, [2]int{len(l.text), len(l.text) + len(key)})
	l.text = append(l.text, key...)
}

func (l *keyList) replies() []call.Reply {
	text := string(l.text)
	keys := make([]call.Reply, len(l.spans))
	for i, s := range l.spans {
		keys[i] = data.Bulk(text[s[0]:s[1]])
	}
	return keys
}
