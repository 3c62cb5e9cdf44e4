package check

import (
	"bytes"
	"cmp"
	"slices"

	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// store reads and writes holds and stored checks.
type store struct {
	tx        *state.Tx
	ledger    *ledger.Ledger
	documents *document.Store
}

func storeOf(p Parts) store { return store{tx: p.Tx, ledger: p.Ledger, documents: p.Documents} }

// policyHolds is the namespace of the holds that checks have made.
const policyHolds = record.PolicySpace + record.HoldSpace

// holdName identifies a hold. Each owner has its own names.
type holdName struct {
	owner call.Owner
	name  []byte
}

func nameOf(c *call.Call) holdName { return holdName{owner: c.Owner, name: c.Body.Hold.Name} }

// storedHold is a [record.Hold] with its place in the table.
type storedHold struct {
	record.Hold
	holdName
	ns uint8 // of its claims
}

// forgottenAt returns until when a hold that ends at a time is kept.
func (st *store) forgottenAt(end int64) int64 { return end + int64(st.tx.Config.IDTTL) }

func (st *store) holdKey(name []byte, ns uint8) txn.Key { return st.tx.Key(ns+record.HoldSpace, name) }

// findHold returns a hold on plain keys of a namespace, or else that of a policy, or nil.
func (st *store) findHold(n holdName, ns uint8) *storedHold {
	for _, ns := range []uint8{ns, record.PolicySpace} {
		if b, _, ok := st.tx.Get(st.holdKey(n.name, ns), record.HoldSubkey(uint64(n.owner))); ok {
			return &storedHold{Hold: st.decodeHold(slices.Clone(b)), holdName: n, ns: ns}
		}
	}
	return nil
}

// decodeHold takes a hold that it cannot decode for a settled one, so that its name stays in use.
func (st *store) decodeHold(b []byte) record.Hold {
	h, err := record.DecodeHold(b, st.tx.Config.Parse)
	if err != nil {
		return record.Hold{Settled: true}
	}
	return h
}

// newHold begins the hold that a call asks for.
func (st *store) newHold(c *call.Call, ns uint8, digest [16]byte) *storedHold {
	h := record.Hold{Legacy: ns != record.PolicySpace || !st.tx.HasLedger(), Digest: digest, Until: st.tx.Now + c.Body.Hold.TTL}
	return &storedHold{Hold: h, holdName: nameOf(c), ns: ns}
}

// createHold stores a new hold with the answer that its call has.
func (st *store) createHold(c *call.Call, h *storedHold, class state.Class) error {
	h.Answer = call.AppendAnswer(nil, c)
	if c.Op == call.Check {
		h.Policy = c.Body.Check.Policy
		h.ID = c.ID
		h.IDNS = c.NS
	}
	return st.addHold(h, class)
}

var errHoldsOfUser = &call.Error{
	Status: call.HoldsFull,
	Text:   "OOM this user has limits.max_ids holds, counting those that ended within limits.id_ttl; nothing was reserved",
}

// addHold stores a hold under a new name, within its owner's quota.
func (st *store) addHold(h *storedHold, class state.Class) error {
	owner := uint64(h.owner)
	if st.tx.Table.Count(record.HoldSubkey(owner))+st.tx.NewHolds[owner] >= st.tx.Config.MaxIDs {
		return errHoldsOfUser
	}
	if err := st.putHold(h, class); err != nil {
		return err
	}
	st.tx.NewHolds[owner]++
	return nil
}

// updateHold stores a hold whose end has moved. A check that is stored beside it gets the new expiry.
func (st *store) updateHold(h *storedHold) error {
	if !h.Legacy && len(h.ID) == 0 {
		if stored, _ := st.findCheck(h.owner, st.holdKey(h.name, h.ns)); stored != nil {
			stored.expiry = st.forgottenAt(h.Until)
			if err := cmp.Or(st.rewriteCheck(stored), st.keepRefundable(stored.Spent, stored.expiry)); err != nil {
				return err
			}
		}
	}
	return st.putHold(h, state.Unbounded)
}

func (st *store) putHold(h *storedHold, class state.Class) error {
	if h.Settled { // only a refund needs to know whose it was
		if stored := st.checkOf(h); h.Legacy || stored == nil || !stored.Refundable {
			h.Digest = [16]byte{}
		}
	}
	expiry := st.forgottenAt(h.Until)
	if h.Charges && !h.Settled {
		expiry = record.Forever
	}
	st.tx.Scratch = h.Append(st.tx.Scratch[:0])
	return st.tx.Store(class, st.holdKey(h.name, h.ns), record.HoldSubkey(uint64(h.owner)), st.tx.Scratch, expiry)
}

// removeHold frees the name of a hold.
func (st *store) removeHold(h *storedHold) error {
	return st.tx.Remove(st.holdKey(h.name, h.ns), record.HoldSubkey(uint64(h.owner)))
}

var errOtherID = &call.Error{
	Status: call.HoldTaken,
	Text:   "ERR this hold was reserved under another ID, or without one; nothing was reserved. Repeat a check with its first ID",
}

// repeatReserve answers a call whose hold exists: as before if the call has made it, and otherwise with an error.
func (st *store) repeatReserve(c *call.Call, h *storedHold, digest [16]byte) error {
	if h.Settled || h.Until <= st.tx.Now || h.Digest != digest {
		return call.HoldTaken
	}
	if len(c.ID) > 0 && !bytes.Equal(c.ID, h.ID) && st.billsByID(h) {
		return errOtherID
	}
	call.ReadAnswer(c, h.Answer)
	c.Repeated = true
	call.MetaOf(c).Changes = st.tx.Changed(st.holdKey(h.name, h.ns), record.HoldSubkey(uint64(h.owner)))
	return nil
}

// billsByID reports whether the policy of a hold has totals or refunds. An ID that got an answer without
// being stored could then be billed again later, and could not be refunded.
func (st *store) billsByID(h *storedHold) bool {
	p := st.documents.Current().Policies[string(h.Policy)]
	return p != nil && (p.Refunds || slices.ContainsFunc(p.Rules, func(r *policy.Rule) bool { return r.Keep > 0 }))
}

// storedCheck is a [record.Check] with its place in the table.
type storedCheck struct {
	record.Check
	owner  call.Owner
	key    txn.Key
	expiry int64
}

// besideHold reports whether the check has no ID, and so is stored under the name of its hold.
func (stored *storedCheck) besideHold() bool { return stored.key.NS == policyHolds }

// checkSubkey is that of an owner's check under the key of an ID, or of a hold.
func checkSubkey(owner call.Owner, k txn.Key) []byte {
	if k.NS == policyHolds {
		return record.CheckOfHoldSubkey(uint64(owner))
	}
	return call.IDSubkey(owner)
}

// findCheck returns the check that an owner has stored under a key, or nil. taken says that
// something is stored, which may be another kind of call.
func (st *store) findCheck(owner call.Owner, k txn.Key) (stored *storedCheck, taken bool) {
	b, expiry, taken := st.tx.Get(k, checkSubkey(owner, k))
	if !taken {
		return nil, false
	}
	check, err := record.DecodeCheck(slices.Clone(b), st.tx.Config.Parse)
	if err != nil {
		return nil, true
	}
	return &storedCheck{Check: check, owner: owner, key: k, expiry: expiry}, true
}

// checkOf returns the stored check that made a hold, or nil.
func (st *store) checkOf(h *storedHold) *storedCheck {
	if h.Legacy && len(h.ID) == 0 {
		return nil
	}
	k := st.holdKey(h.name, h.ns)
	if len(h.ID) > 0 {
		k = st.tx.Key(h.IDNS+record.IDSpace, h.ID)
	}
	stored, _ := st.findCheck(h.owner, k)
	if stored == nil || stored.Digest != h.Digest || stored.Refunded {
		return nil
	}
	return stored
}

// rewriteCheck stores a check again that has not grown.
func (st *store) rewriteCheck(stored *storedCheck) error {
	return st.tx.StoreUnbounded(stored.key, checkSubkey(stored.owner, stored.key), stored.Append(nil), stored.expiry)
}

// addSpent stores a check again, with what its hold has just been charged.
func (st *store) addSpent(stored *storedCheck, spent []record.Spent) error {
	stored.Spent = append(stored.Spent, spent...)
	err := st.tx.Store(state.Unbounded, stored.key, checkSubkey(stored.owner, stored.key), stored.Append(nil), stored.expiry)
	if err != nil || stored.besideHold() { // that one ends with its hold; see updateHold
		return err
	}
	return st.keepRefundable(spent, stored.expiry)
}

// keepRefundable goes with each write of a check that stores charges, and that expires at until.
func (st *store) keepRefundable(charges []record.Spent, until int64) error {
	for i := range charges {
		if err := st.ledger.KeepRefundable(&charges[i], until); err != nil {
			return err
		}
	}
	return nil
}
