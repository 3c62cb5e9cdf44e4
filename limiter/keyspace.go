package limiter

import (
	"bytes"
	"time"

	"limitd/limiter/internal/keyspace"
)

// A walk over the keys must not slow calls down. A node works on one walk for at most walkTurn, and then rests
// for walkRest times as long. A step of a walk ends after walkStep.
const (
	walkTurn = time.Millisecond
	walkRest = 4
	walkStep = 500 * time.Millisecond
)

// walk calls visit for the keys of ns from a cursor on, and returns the next cursor. If visit reports
// false, the next step begins with that key.
func (l *Limiter) walk(ns uint8, cursor uint64, visit func(*keyspace.Entry) bool) uint64 {
	var w keyspace.Walker
	at := l.listsAt()
	turn := func() (next uint64, stopped bool) {
		l.walking <- struct{}{}
		began := l.clock.Now()
		defer func() {
			time.Sleep(walkRest * time.Duration(l.clock.Now()-began))
			<-l.walking
		}()
		page, next := w.Page(l.f.Table(), ns, cursor, at)
		end := l.clock.After(walkTurn)
		for i := range page {
			e := &page[i]
			if i > 0 && e.Place != page[i-1].Place && l.clock.Now() > end {
				return e.Place, false
			}
			if !visit(e) {
				return e.Place, true
			}
		}
		return next, false
	}
	for end := l.clock.After(walkStep); ; {
		next, stopped := turn()
		if stopped || next == 0 || l.clock.Now() >= end {
			return next
		}
		cursor = next
	}
}

// KeySearch is one step of a search for plain keys.
type KeySearch struct {
	NS        uint8
	Text      []byte // a part of the name, or a glob pattern
	Permanent bool   // only keys without a TTL
	Count     int    // the step ends once it has found about so many
	Cursor    uint64 // 0, or what the previous step has returned
}

// SearchKeys returns names of keys on this node for which visible reports true, and the next cursor, as Scan does.
// A key whose name is the text comes first, however many others contain it.
func (l *Limiter) SearchKeys(q KeySearch, visible func(key []byte) bool) (names [][]byte, next uint64) {
	if q.Cursor == 0 && visible(q.Text) {
		key, exists := l.listing().Key(q.NS, q.Text)
		if exists && (key.TTLMS < 0 || !q.Permanent) {
			names = append(names, q.Text)
		}
	}
	place := q.Cursor // of the last match; a step cannot end between keys that share one
	next = l.walk(q.NS, q.Cursor, func(e *keyspace.Entry) bool {
		if q.Permanent && !e.Permanent {
			return true
		}
		if !visible(e.Name) || !keyspace.Matches(q.Text, e.Name) || bytes.Equal(q.Text, e.Name) {
			return true
		}
		if len(names) >= q.Count && e.Place != place {
			return false
		}
		names = append(names, bytes.Clone(e.Name))
		place = e.Place
		return true
	})
	return names, next
}

// PrefixPage is one step of a walk that sums memory. The sums of all steps add up.
type PrefixPage struct {
	Prefixes []Prefix `json:"prefixes"` // largest first
	Crowded  bool     `json:"crowded"`  // it met too many prefixes, and counts some keys as having none
	Cursor   uint64   `json:"cursor"`   // 0 at the end
}

// Prefixes sums the visible keys of ns on this node that begin with under, by the next part of their names.
func (l *Limiter) Prefixes(ns uint8, under []byte, cursor uint64, visible func(key []byte) bool) PrefixPage {
	sums := keyspace.Prefixes{Under: under}
	next := l.walk(ns, cursor, func(e *keyspace.Entry) bool {
		if visible(e.Name) {
			sums.Add(e)
		}
		return true
	})
	return PrefixPage{Prefixes: sums.Sorted(), Crowded: sums.Crowded, Cursor: next}
}

// Database counts the keys of a namespace on this node. As in Redis, an expired key counts until it is removed.
type Database struct {
	DB        uint8 `json:"db"`
	Keys      int   `json:"keys"`
	Permanent int   `json:"keys_without_ttl"`
	MeanTTLMS int64 `json:"mean_ttl_ms"`
}

// Database takes the same short time for any number of keys.
func (l *Limiter) Database(ns uint8) Database {
	c := l.f.Table().Census(ns)
	return Database{DB: ns, Keys: c.Keys, Permanent: c.Permanent, MeanTTLMS: Millis(max(0, c.MeanExpiry-l.looksAt()))}
}
