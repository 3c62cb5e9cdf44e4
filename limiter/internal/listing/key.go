package listing

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/take"
)

// The bounds on what is shown of a key's value.
const (
	shownEntries = 20
	shownBytes   = 200 // of each name and value
)

// Key describes a plain key. Its text has passed through policy.Quote.
type Key struct {
	Key   string `json:"key"`
	Type  string `json:"type"`
	TTLMS int64  `json:"ttl_ms"` // -1: none
	Bytes int64  `json:"bytes"`
	Value *Value `json:"value"` // nil if the user may not read it

	// These come from the nodes' traffic, not from the table.
	Calls       int64      `json:"calls"`
	DeniedSince *time.Time `json:"denied_since"`
}

// Value is the beginning of a key's data, or its first limits.
type Value struct {
	Length  int          `json:"length"` // in bytes for a string, and otherwise in entries or limits
	Entries []ValueEntry `json:"entries,omitempty"`
	Limits  []KeyLimit   `json:"limits,omitempty"`
}

// ValueEntry is a [data.PreviewEntry]. A text that was cut ends with "…".
type ValueEntry struct {
	Name  string `json:"name,omitempty"`
	Value string `json:"value"`
}

// KeyLimit is the record of one limit of a key.
type KeyLimit struct {
	Limit      string `json:"limit"` // its algorithm and period
	Used       int64  `json:"used"`  // -1 for a bucket, which stores only a time
	Held       int64  `json:"held"`
	ClearsInMS int64  `json:"clears_in_ms"`
	Capacity   int64  `json:"capacity"`  // of the last call's limit; -1 if no node remembers that
	Remaining  int64  `json:"remaining"` // likewise
	Subkey     string `json:"-"`
}

// Key describes a key, and reports whether it exists.
func (ls *Lister) Key(ns uint8, name []byte) (Key, bool) {
	k := ls.tx.Key(ns, name)
	taker := take.New(ls.tx, ls.counters)
	kind := taker.TypeOf(k)
	key := Key{
		Key: policy.Quote(name), Type: take.TypeName(kind), TTLMS: take.TTLMillis(taker.TTL(k)),
		Bytes: take.Memory(ls.tx.Table, ns, name, ls.tx.Now),
	}
	if kind == int64(data.Limit) {
		key.Value = ls.limitsOf(k)
	} else {
		key.Value = ls.dataOf(k)
	}
	return key, kind != int64(data.None) && key.Bytes > 0 // it can go between two reads
}

func (ls *Lister) dataOf(k txn.Key) *Value {
	preview := data.ReadPreview(&ls.tx.Txn, k.NS, k.Name, shownEntries)
	v := &Value{Length: preview.Length}
	for _, e := range preview.Entries {
		entry := ValueEntry{Value: shown(e.Value)}
		if e.Name != nil {
			entry.Name = shown(e.Name)
		}
		v.Entries = append(v.Entries, entry)
	}
	return v
}

func shown(text []byte) string {
	if len(text) > shownBytes {
		return policy.Quote(text[:shownBytes]) + "…"
	}
	return policy.Quote(text)
}

func (ls *Lister) limitsOf(k txn.Key) *Value {
	bySubkey := map[string]KeyLimit{} // a limit can have a counter, held units, or both
	ls.tx.Range(k, func(stored []byte, v txn.Value) {
		subkey, isHeld := bytes.CutPrefix(stored, []byte{algo.HeldKind})
		id, err := algo.ReadIdent(subkey)
		if err != nil {
			return
		}
		l := bySubkey[string(subkey)]
		l.Subkey = string(subkey)
		l.Limit = strings.TrimSpace(id.Algorithm.Name() + " " + id.String())
		l.ClearsInMS = max(l.ClearsInMS, ls.tx.MillisUntil(v.Expiry))
		if !isHeld {
			l.Used = ls.unitsIn(id.Algorithm, subkey, v)
		}
		bySubkey[l.Subkey] = l
	})
	limits := slices.SortedFunc(maps.Values(bySubkey), func(a, b KeyLimit) int { return cmp.Compare(a.Subkey, b.Subkey) })
	limits = limits[:min(len(limits), shownEntries)]
	for i := range limits {
		l := &limits[i]
		l.Held = ls.counters.Held(k, append([]byte{algo.HeldKind}, l.Subkey...)).Units
		l.Capacity = -1
		l.Remaining = -1
	}
	return &Value{Length: len(bySubkey), Limits: limits}
}

// unitsIn returns [KeyLimit.Used].
func (ls *Lister) unitsIn(a algo.Algorithm, subkey []byte, v txn.Value) int64 {
	if a != algo.Fixed && a != algo.Sliding && a != algo.Log {
		return -1
	}
	return algo.Usage(subkey, algo.State{Head: v.Head, Tail: v.Tail}, ls.tx.Now, ls.tx.Offset)
}

// Peek returns the verdict that a cost would get on a plain key.
func (ls *Lister) Peek(ns uint8, key []byte, l *algo.Limit, cost int64) algo.Verdict {
	return ls.counters.Peek(ls.tx.Key(ns, key), l, cost)
}
