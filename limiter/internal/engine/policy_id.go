package engine

import (
	"bytes"
	"slices"

	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// storedCheck is a [record.Check] with its place in the table.
type storedCheck struct {
	record.Check
	key    txn.Key
	expiry int64
}

// checkSubkey is that of the caller's check under the key of an ID, or of a hold.
func checkSubkey(c *Call, k txn.Key) []byte {
	if k.NS == record.PolicySpace+record.HoldSpace {
		return record.CheckOfHoldSubkey(uint64(c.Owner))
	}
	return c.Owner.ident()
}

// findCheck returns the check that the caller has stored under an ID, or nil. taken says that
// something is stored, which may be another kind of call.
func (r *Round) findCheck(c *Call, k txn.Key) (stored *storedCheck, taken bool) {
	b, expiry, taken := r.tx.Get(k, checkSubkey(c, k))
	if !taken {
		return nil, false
	}
	check, err := record.DecodeCheck(slices.Clone(b), r.e.limits.Parse)
	if err != nil {
		return nil, true
	}
	return &storedCheck{Check: check, key: k, expiry: expiry}, true
}

// repeatCheck answers a check whose ID is in use, and reports whether it has. Until its hold
// is committed, a check has not paid in full, so the hold decides what a retry gets. It is then returned.
func (r *Round) repeatCheck(c *Call, digest [16]byte) (repeated bool, uncommitted *storedCheck) {
	stored, taken := r.findCheck(c, c.idKey())
	switch {
	case !taken || stored != nil && stored.Refunded:
		return false, nil
	case stored == nil || stored.Digest != digest:
		c.Status = IDTaken
		return true, nil
	}
	in := frameReader{b: stored.Answer}
	checkAnswer.read(&in, c)
	if c.Reserves() && c.Verdict.Allowed && r.share == 0 && in.byte() != record.HoldCommitted {
		return false, stored
	}
	c.Repeated, c.changes = true, r.uncommitted(c.idKey(), c.Owner.ident())
	return true, nil
}

// retryLapsed prepares the retry of a check whose hold was never committed and is now forgotten, and
// reports whether it may be charged. It is decided afresh, but adds to no total that has had its ID:
// an enforced rule refuses it instead.
func (r *Round) retryLapsed(c *Call, first *storedCheck) bool {
	refused := false
	for i := range r.steps {
		s := &r.steps[i]
		enforced, key := s.Mode == policy.Enforce, budgetKey(s.Rule, s.Key)
		// Before feature level 5, the stored check cannot say what it has billed.
		assumed := !first.Refundable && first.Billed == nil && (enforced || !r.tx.HasLedger()) && r.billsAtOnce(s)
		s.repeated = s.Rule.Keep > 0 && (assumed || slices.ContainsFunc(first.Billed, func(billed []byte) bool { return bytes.Equal(billed, key) }))
		if s.repeated && !enforced && s.Rule.Charge.Deferred() { // another rule of its budget may have billed the ID
			s.repeated = !slices.ContainsFunc(r.steps, func(o step) bool {
				return o.Rule.Keep > 0 && !o.Rule.Charge.Deferred() && bytes.Equal(budgetKey(o.Rule, o.Key), key)
			})
		}
		refused = refused || s.repeated && enforced
	}
	if refused && c.Verdict.Allowed {
		c.fail(HoldTaken, "ERR this ID may have been billed, and its hold has ended without a commit; nothing was reserved. Give the next attempt its own ID")
	}
	r.spent = append(r.spent, first.Spent...)
	return !refused
}

// billsAtOnce reports whether a step adds to a total without waiting for a commit.
func (r *Round) billsAtOnce(s *step) bool {
	return s.Cost > 0 && !s.Rule.Charge.Deferred() && r.bills(s)
}

// rememberCheck stores the answer under the ID. A refundable check without one is stored beside its
// hold, for as long as that is.
func (r *Round) rememberCheck(c *Call, digest [16]byte) {
	k, expiry := c.idKey(), r.idExpiry(c)
	stored := record.Check{Digest: digest, Refundable: r.refundable, Spent: r.spent}
	for i := 0; i < len(r.steps) && c.Reserves() && r.tx.HasLedger(); i++ {
		if s := &r.steps[i]; s.repeated || r.billsAtOnce(s) {
			stored.Billed = append(stored.Billed, budgetKey(s.Rule, s.Key))
		}
	}
	if len(c.ID) == 0 {
		k, expiry = r.holdKey(c, record.PolicySpace), r.tx.Now+c.Body.Hold.TTL+int64(r.e.cfg.IDTTL)
	} else {
		c.Status = r.countID(c, c.Owner)
	}
	r.tx.Scratch = checkAnswer.append(stored.Append(r.tx.Scratch[:0]), c) // the answer ends the record
	r.put(c, k, checkSubkey(c, k), r.tx.Scratch, expiry)
	r.keepRefundable(c, stored.Spent, expiry)
}

// keepCheckOfHold gives a check that is stored beside its hold the hold's new expiry.
func (r *Round) keepCheckOfHold(c *Call, h *holdRecord, expiry int64) {
	if h.Legacy || len(h.ID) > 0 {
		return
	}
	k := r.holdKey(c, h.ns)
	if stored, _ := r.findCheck(c, k); stored != nil {
		r.putUnbounded(c, k, checkSubkey(c, k), stored.Append(nil), expiry)
		r.keepRefundable(c, stored.Spent, expiry)
	}
}

// checkOf returns the stored check that made a hold, or nil.
func (r *Round) checkOf(c *Call, h *holdRecord) *storedCheck {
	if h.Legacy && len(h.ID) == 0 {
		return nil
	}
	k := r.holdKey(c, h.ns)
	if len(h.ID) > 0 {
		k = r.tx.Key(h.IDNS+record.IDSpace, h.ID)
	}
	stored, _ := r.findCheck(c, k)
	if stored == nil || stored.Digest != h.Digest || stored.Refunded {
		return nil
	}
	return stored
}

// markCommitted lets retries of the check that made a hold get its answer for as long as its ID
// lasts, which can be much longer than the hold is remembered. A refund then includes the commit.
func (r *Round) markCommitted(c *Call, stored *storedCheck) {
	stored.Answer = append(stored.Answer, record.HoldCommitted)
	r.addSpending(c, stored)
}

// addSpending stores a check again, with what its hold has just been charged.
func (r *Round) addSpending(c *Call, stored *storedCheck) {
	stored.Spent = append(stored.Spent, r.spent...)
	r.put(c, stored.key, checkSubkey(c, stored.key), stored.Append(nil), stored.expiry)
	if stored.key.NS != record.PolicySpace+record.HoldSpace { // otherwise it ends with its hold; see keepCheckOfHold
		r.keepRefundable(c, r.spent, stored.expiry)
	}
}
