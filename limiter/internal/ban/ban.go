// Package ban stores bans, and finds those that match a check. A ban denies every check that
// carries a value, such as an address in a range, whatever the rules say.
//
// A ban is a record under its normalised value, whose subkey names its policy. FLUSHALL keeps it.
//
// # Terms
//
//   - The scope of a ban is the name of its policy, or * for all policies.
//   - A shape is an attribute's name, its type and, for a range of addresses, the prefix length.
//     One record lists the shapes that bans have. A check makes one lookup for each, however many
//     bans there are.
//   - A target is a value after its normalisation to one shape.
package ban

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Max bounds the bans of all policies.
const Max = 1_000_000

// Ban is a ban as it is listed.
type Ban struct {
	Policy      string    `json:"policy"`
	Key         string    `json:"key"`
	ExpiresInMS int64     `json:"expires_in_ms"` // -1: never
	Time        time.Time `json:"time"`
	User        string    `json:"user"`
	Note        string    `json:"note"`
}

// List is the bans in a transaction.
type List struct {
	tx    *state.Tx
	cache *ShapeCache
	key   []byte // memory for lookups
}

// New returns the bans of tx. All transactions of a node can share the cache.
func New(tx *state.Tx, cache *ShapeCache) List { return List{tx: tx, cache: cache} }

// Any reports whether there may be a ban. It costs no lookup.
func (l *List) Any() bool { return l.tx.Barrier || l.tx.System().Table.Len(record.BanSpace) > 0 }

// Terms are what a ban stores besides its target.
type Terms struct {
	Until      int64 // or record.Forever
	User, Note string
}

// Add stores or replaces a ban.
func (l *List) Add(scope string, t *policy.Target, terms Terms) (Ban, error) {
	k, subkey := l.place(scope, t)
	_, before, exists := l.tx.Get(k, subkey)
	if !exists {
		l.tx.Pending.Bans++
		if l.tx.Table.Len(record.BanSpace)+l.tx.Pending.Bans > Max {
			return Ban{}, fmt.Errorf("there are already %d bans; remove some, or ban ranges", Max)
		}
	}
	stored := record.Ban{Text: []byte(t.Text), At: l.tx.Now, User: []byte(terms.User), Note: []byte(terms.Note)}
	value := stored.Append(nil)
	if err := l.tx.Store(state.Admin, k, subkey, value, terms.Until); err != nil {
		return Ban{}, err
	}
	if err := l.countShape(t.Shape, before, terms.Until); err != nil {
		return Ban{}, err
	}
	return l.describe(subkey, value, terms.Until), nil
}

// Remove deletes a ban, and reports whether there was one.
func (l *List) Remove(scope string, t *policy.Target) (bool, error) {
	k, subkey := l.place(scope, t)
	_, before, exists := l.tx.Get(k, subkey)
	if !exists {
		return false, nil
	}
	if err := l.tx.Remove(k, subkey); err != nil {
		return false, err
	}
	return true, l.countShape(t.Shape, before, 0)
}

func (l *List) place(scope string, t *policy.Target) (k txn.Key, subkey []byte) {
	return l.tx.Key(record.BanSpace, t.Key), record.BanScope{Policy: []byte(scope), Range: t.Range}.Append(nil)
}

func (l *List) describe(subkey, value []byte, expiry int64) Ban {
	scope, badScope := record.DecodeBanScope(subkey)
	stored, err := record.DecodeBan(value)
	l.tx.Decoded(cmp.Or(badScope, err))
	return Ban{
		Policy: string(scope.Policy), Key: string(stored.Text), ExpiresInMS: l.tx.MillisUntil(expiry),
		Time: l.tx.DateAt(stored.At), User: string(stored.User), Note: string(stored.Note),
	}
}

// Page returns some of all bans, and the next cursor, as [state.Tx.Scan] does.
func (l *List) Page(cursor uint64) (bans []Ban, next uint64) {
	next = l.tx.ScanRecords(record.BanSpace, cursor, state.PageKeys, func(key []byte, r fsm.Record) {
		if len(key) > 0 && r.Expiry > l.tx.Now { // the empty key has the shapes
			bans = append(bans, l.describe(r.Ident, r.State, r.Expiry))
		}
	})
	return bans, next
}

// On returns the bans of all policies that match one of the attributes.
func (l *List) On(doc *policy.Document, attrs []policy.Attr) (bans []Ban) {
	for _, a := range attrs {
		for _, t := range doc.Readings(a) {
			for _, key := range l.keysCovering(&t) {
				l.tx.Range(l.tx.Key(record.BanSpace, key), func(subkey []byte, v txn.Value) {
					if b := l.describe(subkey, v.Head, v.Expiry); t.NamedBy(b.Key) && !slices.Contains(bans, b) {
						bans = append(bans, b)
					}
				})
			}
		}
	}
	return bans
}

// keysCovering returns the key of a target and, for an address, those of ranges of other lengths.
func (l *List) keysCovering(t *policy.Target) [][]byte {
	keys := [][]byte{t.Key}
	for _, s := range l.shapes().Shapes {
		if !t.Range.IsValid() || s.Name != t.Name || s.Kind != t.Kind || s.Bits == t.Bits {
			continue
		}
		if key, _, ok := s.AppendKey(nil, nil, nil, new(t.Range.Addr()), false); ok {
			keys = append(keys, key)
		}
	}
	return keys
}
