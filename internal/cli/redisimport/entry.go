package redisimport

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"limitd/internal/store/data"
)

const (
	maxArgument    = 64 << 10 // the default of resp.max_arg_bytes
	maxBatchLength = 100_000  // elements that are read from the source at once
	maxBatchBytes  = 1 << 20  // sent to the target at once, and read back to compare

	// sameExpiry allows for the time between reading a TTL and writing it.
	sameExpiry = 2 * time.Second
)

// kind is a type of key, with the commands for it.
type kind struct {
	name   string
	length string
	read   []any // the key goes after the first word
	add    string
	width  int // items of one element
	member int // the most bytes of an element's first item
}

var (
	stringKind = &kind{"string", "STRLEN", []any{"GET"}, "", 1, maxArgument}
	hashKind   = &kind{"hash", "HLEN", []any{"HGETALL"}, "HSET", 2, data.MaxMember}
	listKind   = &kind{"list", "LLEN", []any{"LRANGE", 0, -1}, "RPUSH", 1, data.MaxElement}
	setKind    = &kind{"set", "SCARD", []any{"SMEMBERS"}, "SADD", 1, data.MaxMember}
	zsetKind   = &kind{"zset", "ZCARD", []any{"ZRANGE", 0, -1, "WITHSCORES"}, "ZADD", 2, data.MaxMember}
	cellKind   = &kind{name: "limit"} // a bucket of CL.THROTTLE, which is full when the key expires

	kinds = map[string]*kind{"string": stringKind, "hash": hashKind, "list": listKind, "set": setKind, "zset": zsetKind}
)

func (k *kind) readCommand(key string) []any { return slices.Insert(slices.Clone(k.read), 1, any(key)) }

type outcome int

const (
	toCopy outcome = iota
	toReplace
	unchanged
	expired
	skipped
)

// entry is one key on its way.
type entry struct {
	key      string
	kind     *kind
	length   int       // elements, before they are read
	items    []string  // as the read command returns them
	expires  time.Time // on this process's clock; zero: never
	likeCell bool

	outcome outcome
	reason  string // why it is skipped
}

func (e *entry) isPending() bool { return e.outcome == toCopy || e.outcome == toReplace }

// pending returns the entries that are still to be written.
func pending(entries []*entry) []*entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e *entry) bool { return !e.isPending() })
}

func pendingKeys(entries []*entry) (keys []string) {
	for _, e := range pending(entries) {
		keys = append(keys, e.key)
	}
	return keys
}

func (e *entry) skip(format string, args ...any) {
	e.outcome, e.reason, e.items = skipped, fmt.Sprintf(format, args...), nil
}

func (e *entry) bytes() int {
	const overhead = 16
	n := len(e.key)
	for _, item := range e.items {
		n += len(item) + overhead
	}
	return n
}

// checkSize skips a value that limitd cannot store.
func (e *entry) checkSize() {
	total := 0
	for i, item := range e.items {
		limit := data.MaxElement
		if i%e.kind.width == 0 {
			limit = e.kind.member
		}
		if len(item) > limit {
			e.skip("a %s with a value or member of more than %d bytes", e.kind.name, limit)
			return
		}
		total += len(item)
	}
	if total > data.MaxBytes {
		e.skip("a %s of more than %d bytes", e.kind.name, data.MaxBytes)
	}
}

// itemsOf flattens the reply of a read command.
func itemsOf(reply any) (items []string) {
	list, ok := reply.([]any)
	if !ok {
		list = []any{reply}
	}
	for _, item := range list {
		if text, ok := item.(string); ok {
			items = append(items, text)
		}
	}
	return items
}

// expiryOf converts the reply of PTTL for a key that exists.
func expiryOf(ms int64, now time.Time) time.Time {
	const longest = 200 * 365 * 24 * time.Hour / time.Millisecond
	if ms < 0 {
		return time.Time{}
	}
	return now.Add(time.Duration(min(ms, int64(longest))) * time.Millisecond)
}

// equals reports whether a key of the same kind has the entry's value and expiry.
func (e *entry) equals(items []string, expires time.Time) bool {
	switch {
	case e.expires.Sub(expires).Abs() > sameExpiry:
		return false
	case e.kind == cellKind, slices.Equal(e.items, items):
		return true
	case e.kind == listKind:
		return false
	}
	return maps.Equal(e.kind.elements(e.items), e.kind.elements(items))
}

// elements maps each member to its value. Servers differ in how they print scores.
func (k *kind) elements(items []string) map[string]any {
	m := map[string]any{}
	for element := range slices.Chunk(items, k.width) {
		m[element[0]] = element[len(element)-1]
		if k == zsetKind {
			m[element[0]], _ = strconv.ParseFloat(element[len(element)-1], 64)
		}
	}
	return m
}
