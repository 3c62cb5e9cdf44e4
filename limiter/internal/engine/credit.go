package engine

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"time"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// Credits are units beyond the allowance of a fixed limit. Each grant is a record under the key of
// its counter. The counter holds only what the allowance paid for, or what was forced past both.

// Limits of credits.
const (
	MaxGrants      = 1_000_000 // of all keys, counting remembered IDs
	MaxGrantsOfKey = 256
	MaxCreditUnits = 1 << 50 // of one grant

	usedIDTTL = int64(30 * 24 * time.Hour) // for which an ID outlives its grant or total
)

// grant is a [record.Grant] with what its subkey and the table say about it.
type grant struct {
	record.Grant
	id      string
	expiry  int64 // 0: it is not stored yet
	revoked bool  // by this call; that is stored with the ID
}

// creditIDKey names the record that remembers an ID. The keys of one rule share their IDs.
func (r *Round) creditIDKey(key []byte, id string) txn.Key {
	return r.tx.Key(record.CreditSpace, record.UsedIDKey(key, id))
}

// grantsOf returns the grants of a key in the order in which they are spent.
func (r *Round) grantsOf(key []byte) (all []grant) {
	r.tx.Range(r.tx.Key(record.CreditSpace, key), func(ident []byte, v txn.Value) {
		g, err := record.DecodeGrant(bytes.Clone(v.Head))
		r.decoded(err)
		all = append(all, grant{Grant: g, id: record.IDOfGrant(ident), expiry: v.Expiry})
	})
	slices.SortFunc(all, func(a, b grant) int {
		return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.At, b.At), cmp.Compare(a.id, b.id))
	})
	r.listed += len(all) / 4
	return all
}

// grantsLast returns the latest expiry of a key's grants, or 0 without any.
func (r *Round) grantsLast(key []byte) (expiry int64) {
	if r.mayHave(record.CreditSpace) || r.grants > 0 {
		r.tx.Range(r.tx.Key(record.CreditSpace, key), func(_ []byte, v txn.Value) { expiry = max(expiry, v.Expiry) })
	}
	return expiry
}

// putGrant stores a grant for as long as it can be spent or refunded to. Only a new one can lack room.
func (r *Round) putGrant(c *Call, key []byte, g *grant) {
	r.synchronously()
	expiry := r.now
	if g.Left > 0 {
		expiry = max(expiry, g.Until)
	}
	if g.Spent > 0 {
		expiry = max(expiry, g.Period-r.offset)
	}
	if g.Refundable != 0 {
		expiry = max(expiry, g.Refundable-r.offset)
	}
	put := r.putUnbounded
	if g.expiry == 0 {
		put = r.put
	}
	r.next = g.Append(r.next[:0])
	put(c, r.tx.Key(record.CreditSpace, key), record.GrantSubkey(g.id), r.next, expiry)

	k, want := r.creditIDKey(key, g.id), expiry+min(usedIDTTL, forever-expiry)
	used, stored := load(r, &r.tx, k, record.GrantIDSubkey, record.DecodeUsedID)
	if (stored != want || g.revoked) && !mutant.On("credit-id-not-kept") {
		used = record.UsedID{Digest: digestOfUse(key, g.Units), Revoked: used.Revoked || g.revoked}
		put(c, k, record.GrantIDSubkey, used.Append(nil), want)
	}
}

// digestOfUse tells apart what is granted or adjusted under one ID.
func digestOfUse(key []byte, units int64) [16]byte {
	sum := sha256.Sum256(appendVarints(slices.Clone(key), units))
	return [16]byte(sum[:])
}

// usable is what is left of a grant at a time.
func usable(g *record.Grant, at int64) int64 { return g.Left * int64(oneIf(g.Until > at)) }

// untouchedCredits returns the credits of an account without allocating, which is enough for a
// charge within the allowance. It reports false if some were spent in the present period, or
// can still be refunded.
func (r *Round) untouchedCredits(a *account) (credits int64, ok bool) {
	n, ok := 0, true
	r.tx.Range(r.tx.Key(record.CreditSpace, a.key.Name), func(_ []byte, v txn.Value) {
		g, err := record.DecodeGrant(v.Head)
		r.decoded(err)
		n, credits, ok = n+1, credits+usable(&g, r.now), ok && (g.Spent == 0 || g.Period <= r.now+r.offset) && g.Refundable <= r.now+r.offset
	})
	r.listed += n / 4
	return credits, ok
}

// balance is a fixed limit together with the grants of its key.
type balance struct {
	key    txn.Key
	limit  *algo.Limit
	period algo.Period
	grants []grant
}

// balance returns nil unless credits apply to the limit.
func (r *Round) balance(a *account, l *algo.Limit) *balance {
	if !a.takesCredits(l) {
		return nil
	}
	grants := r.grantsOf(a.key.Name)
	if grants == nil {
		return nil
	}
	b := &balance{a.key, l, r.period(a.key, l), grants}
	for i := range grants {
		if g := &grants[i]; g.Period != b.period.End {
			g.Period, g.Spent = b.period.End, 0
		}
	}
	return b
}

// credits is what can be spent at a time. b may be nil.
func (b *balance) credits(at int64) (n int64) {
	for i := 0; b != nil && i < len(b.grants); i++ {
		n += usable(&b.grants[i].Grant, at)
	}
	return n
}

// spent is what the present period has taken from credits. b may be nil.
func (b *balance) spent() (n int64) {
	for i := 0; b != nil && i < len(b.grants); i++ {
		n += b.grants[i].Spent
	}
	return n
}

// peekBalance decides a cost on a limit that is widened by the credits, so that holds count against both.
func (r *Round) peekBalance(b *balance, cost int64) algo.Verdict {
	wide, credits := *b.limit, b.credits(r.now)
	if credits > 0 {
		wide.Burst = max(wide.Burst, b.period.Used) + credits
	}
	v := r.peek(b.key, &wide, cost)
	if v.RetryAfter > 0 && cost > b.limit.Burst+b.credits(r.now+v.RetryAfter) {
		v.RetryAfter = algo.Never
	}
	v.Limit = b.limit.Burst + b.spent() + credits
	return v
}

// chargeBalance takes a cost from the allowance and then from credits. A negative cost undoes that in
// reverse, within the period. It returns what is left when holds are not counted.
func (r *Round) chargeBalance(c *Call, a *account, b *balance, cost int64, force bool, v *algo.Verdict) (left int64) {
	if cost == 0 || cost > 0 && !force {
		*v = r.peekBalance(b, cost)
		if !v.Allowed || cost == 0 {
			return v.Remaining
		}
	}
	move := func(g *grant, n int64) {
		if n == 0 {
			return
		}
		g.Left, g.Spent, a.paid = g.Left-n*int64(oneIf(!mutant.On("credit-not-spent"))), g.Spent+n, a.paid+n
		if r.refundable && n > 0 {
			g.Refundable = max(g.Refundable, b.period.End) // a later call may have a shorter period
			r.spending(a).Grants = append(r.spending(a).Grants, record.Paid{ID: g.id, Units: n})
		}
		r.putGrant(c, b.key.Name, g)
	}
	room := b.limit.Burst - b.period.Used
	if cost > 0 {
		for i := range b.grants {
			move(&b.grants[i], min(usable(&b.grants[i].Grant, r.now), max(0, cost-max(0, room))-a.paid))
		}
	} else {
		for i := range slices.Backward(b.grants) {
			move(&b.grants[i], max(-b.grants[i].Spent, min(0, cost-min(0, room))-a.paid))
		}
	}
	var receipt algo.Receipt
	over := cost - a.paid - max(0, room)
	if cost != a.paid && c.Status == OK {
		counter, tag := recording(b.limit), r.tagFor(cost)
		if tag == 0 && cost > 0 && over > 0 && b.refundable() > r.now+r.offset {
			tag = r.newTag() // the refund of an earlier call may cover it
		}
		receipt = r.apply(c, b.key, &counter, cost-a.paid, tag, cost > 0, v)
		r.noteCounted(a, record.Counted{Limit: *b.limit, Credited: true, Units: cost - a.paid, Receipt: receipt}, v)
		b.period = r.period(b.key, b.limit)
	}
	if cost > 0 {
		r.noteExcess(c, a, b, over, max(0, -room), receipt)
	} else {
		r.lowerExcess(c, b, a.paid-cost)
	}
	*v = r.peekBalance(b, 0)
	v.Allowed, v.RetryAfter = true, 0
	return max(0, b.limit.Burst-b.period.Used) + b.credits(r.now)
}
