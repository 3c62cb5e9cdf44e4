package ledger

import (
	"bytes"
	"cmp"
	"slices"

	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Grant is a [record.Grant] with what its subkey and the table say about it. It is stored
// under the key of its counter.
//
//   - A check's limit and remaining include credits, and holds reserve them. A denial's wait is -1
//     if the next period would not cover the cost either. Other nodes can miss a new grant for a
//     moment.
//
// Credits add to the caller's one fixed limit under the rule; other algorithms still apply. They
// have no effect if the caller has several fixed limits or none, under a zero or unlimited
// override, where the rule is not enforced, or under on_error = "local". A commit that
// reset_on_success clears spends none. Renaming the policy, the rule or an attribute of the key
// makes them unusable until you rename it back.
type Grant struct {
	record.Grant
	ID     string
	expiry int64 // 0: it is not stored yet
}

func usable(g *record.Grant, at int64) int64 {
	if g.Until <= at {
		return 0
	}
	return g.Left
}

// Usable is what is left of a grant at a time.
func (g *Grant) Usable(at int64) int64 { return usable(&g.Grant, at) }

// grantIDKey names the record that remembers an ID. The keys of one rule share their IDs.
func (l *Ledger) grantIDKey(key []byte, id string) txn.Key {
	return l.tx.Key(record.CreditSpace, record.UsedIDKey(key, id))
}

// Grants returns the grants of a key in the order in which they are spent.
func (l *Ledger) Grants(key []byte) (all []Grant) {
	l.tx.Range(l.tx.Key(record.CreditSpace, key), func(subkey []byte, v txn.Value) {
		g, err := record.DecodeGrant(bytes.Clone(v.Head))
		l.tx.Decoded(err)
		all = append(all, Grant{Grant: g, ID: record.IDOfGrant(subkey), expiry: v.Expiry})
	})
	slices.SortFunc(all, func(a, b Grant) int {
		return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.At, b.At), cmp.Compare(a.ID, b.ID))
	})
	l.tx.Listed += len(all) / 4
	return all
}

// GrantsLast returns the latest expiry of a key's grants, or 0 without any.
func (l *Ledger) GrantsLast(key []byte) (expiry int64) {
	l.tx.Range(l.tx.Key(record.CreditSpace, key), func(_ []byte, v txn.Value) { expiry = max(expiry, v.Expiry) })
	return expiry
}

// EarlierUse is what an ID has granted before.
type EarlierUse struct {
	Same    bool // as many units, to the same key
	Revoked bool // or purged
}

// GrantedBefore reports whether the ID of a new grant is in use.
func (l *Ledger) GrantedBefore(key []byte, g *Grant) (_ EarlierUse, used bool) {
	id, expiry := state.Load(l.tx, l.grantIDKey(key, g.ID), record.GrantIDSubkey, record.DecodeUsedID)
	return EarlierUse{Same: id.Digest == digestOfUse(key, g.Units), Revoked: id.Revoked}, expiry != 0
}

// AddGrant stores a grant whose ID is not in use.
//
// Invariants of credits:
//
//   - A unit is paid by the allowance or by a grant, never by both. Each granted unit is spent,
//     left, expired or revoked.
//   - A forced cost, or a commit above its hold, uses up the credits and then exceeds the limit.
//     Later grants do not pay for that excess.
func (l *Ledger) AddGrant(key []byte, g *Grant) error { return l.putGrant(key, g, false) }

// Revoke ends a grant.
func (l *Ledger) Revoke(key []byte, g *Grant) error {
	g.Left = 0
	g.Until = l.tx.Now
	return l.putGrant(key, g, true)
}

// putGrant stores a grant for as long as it can be spent or refunded to, and its ID for longer.
func (l *Ledger) putGrant(key []byte, g *Grant, revoked bool) error {
	tx := l.tx
	tx.Synchronously()
	expiry := tx.Now
	if g.Left > 0 {
		expiry = max(expiry, g.Until)
	}
	if g.Spent > 0 {
		expiry = max(expiry, g.Period-tx.Offset)
	}
	if g.Refundable != 0 {
		expiry = max(expiry, g.Refundable-tx.Offset)
	}
	store := func(k txn.Key, subkey, value []byte, expiry int64) error {
		if g.expiry == 0 {
			return tx.Store(state.Admin, k, subkey, value, expiry)
		}
		return tx.StoreUnbounded(k, subkey, value, expiry)
	}
	tx.Scratch = g.Append(tx.Scratch[:0])
	if err := store(tx.Key(record.CreditSpace, key), record.GrantSubkey(g.ID), tx.Scratch, expiry); err != nil {
		return err
	}

	k := l.grantIDKey(key, g.ID)
	idExpiry := expiry + min(usedIDTTL, record.Forever-expiry)
	id, storedExpiry := state.Load(tx, k, record.GrantIDSubkey, record.DecodeUsedID)
	if storedExpiry == idExpiry && !revoked {
		return nil
	}
	id = record.UsedID{Digest: digestOfUse(key, g.Units), Revoked: id.Revoked || revoked}
	return store(k, record.GrantIDSubkey, id.Append(nil), idExpiry)
}

// UntouchedCredits returns the credits of an account without allocating, which is enough for a
// charge within the allowance. It reports false if some were spent in the present period, or
// can still be refunded.
func (l *Ledger) UntouchedCredits(a *Account) (credits int64, untouched bool) {
	date, grants := l.tx.Date(), 0
	untouched = true
	l.tx.Range(l.tx.Key(record.CreditSpace, a.CounterKey.Name), func(_ []byte, v txn.Value) {
		g, err := record.DecodeGrant(v.Head)
		l.tx.Decoded(err)
		grants++
		credits += usable(&g, l.tx.Now)
		spentNow := g.Spent != 0 && g.Period > date
		if spentNow || g.Refundable > date {
			untouched = false
		}
	})
	l.tx.Listed += grants / 4
	return credits, untouched
}
