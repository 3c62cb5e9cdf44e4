package check

import (
	"bytes"
	"slices"

	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

var errLapsed = &call.Error{
	Status: call.HoldTaken,
	Text:   "ERR this ID may have been billed, and its hold has ended without a commit; nothing was reserved. Give the next attempt its own ID",
}

// HasID reports whether the caller has stored anything under the ID of a call. It needs [call.Place].
func (k *Checker) HasID(c *call.Call) bool {
	_, taken := k.findCheck(c.Owner, call.IDKeyOf(c))
	return taken
}

// repeatCheck gives a check the answer that is stored under its ID, if there is one, and sets
// c.Repeated. If the stored check's hold is not committed, it returns that check instead, and the
// hold decides what the retry gets.
//
// Under keep or refunds, repeating a live hold with another ID is an error. A refund ends the hold
// and forgets its name, so a later commit is an error.
func (k *Checker) repeatCheck(c *call.Call, digest [16]byte) (uncommitted *storedCheck, _ error) {
	stored, taken := k.findCheck(c.Owner, call.IDKeyOf(c))
	if !taken || (stored != nil && stored.Refunded) {
		return nil, nil
	}
	if stored == nil || stored.Digest != digest {
		return nil, call.IDTaken
	}
	rest := call.ReadAnswer(c, stored.Answer)
	committed := len(rest) > 0 && rest[0] == record.HoldCommitted
	if c.Reserves() && c.Verdict.Allowed && !k.tx.InFallback() && !committed {
		return stored, nil
	}
	c.Repeated = true
	call.MetaOf(c).Changes = k.tx.Uncommitted(call.IDKeyOf(c), call.IDSubkey(c.Owner))
	return nil, nil
}

// mayRetryLapsed prepares the retry of a lapsed check, and reports whether it may be charged. It is
// decided afresh, but adds to no total that has had its ID: an enforced rule refuses it instead.
func (k *Checker) mayRetryLapsed(first *storedCheck) bool {
	may := true
	for i := range k.steps {
		s := &k.steps[i]
		s.repeated = k.billedBy(first, s)
		if s.repeated && s.Mode == policy.Enforce {
			may = false
		}
	}
	k.spent = append(k.spent, first.Spent...)
	return may
}

// billedBy reports whether the first run of a check has added to the totals of a step.
func (k *Checker) billedBy(first *storedCheck, s *Step) bool {
	if s.Rule.Keep == 0 {
		return false
	}
	enforced, key := s.Mode == policy.Enforce, s.Rule.BudgetKey(s.Key)
	// Before feature level 5, the stored check cannot say what it has billed.
	assumed := !first.Refundable && first.Billed == nil && (enforced || !k.tx.HasLedger()) && k.billsAtOnce(s)
	if !assumed && !slices.ContainsFunc(first.Billed, func(billed []byte) bool { return bytes.Equal(billed, key) }) {
		return false
	}
	if enforced || !s.Rule.Charge.Deferred() {
		return true
	}
	// It may have been another rule of the step's budget, which charges at once.
	return !slices.ContainsFunc(k.steps, func(other Step) bool {
		return other.Rule.Keep > 0 && !other.Rule.Charge.Deferred() && bytes.Equal(other.Rule.BudgetKey(other.Key), key)
	})
}

// billsAtOnce reports whether a step adds to a total without waiting for a commit.
func (k *Checker) billsAtOnce(s *Step) bool {
	return s.Cost > 0 && !s.Rule.Charge.Deferred() && k.Bills(s)
}

// rememberCheck stores the answer under the ID. A refundable check without one is stored beside its
// hold, for as long as that is.
func (k *Checker) rememberCheck(c *call.Call, digest [16]byte) error {
	stored := record.Check{Digest: digest, Refundable: k.options.Refundable, Spent: k.spent}
	if c.Reserves() && k.tx.HasLedger() {
		for i := range k.steps {
			if s := &k.steps[i]; s.repeated || k.billsAtOnce(s) {
				stored.Billed = append(stored.Billed, s.Rule.BudgetKey(s.Key))
			}
		}
	}
	key, expiry := call.IDKeyOf(c), k.taker.IDExpiry(c)
	if len(c.ID) == 0 {
		key = k.holdKey(c.Body.Hold.Name, record.PolicySpace)
		expiry = k.forgottenAt(k.tx.Now + c.Body.Hold.TTL)
	} else if err := k.taker.CountID(c.Owner); err != nil {
		return err
	}
	k.tx.Scratch = call.AppendAnswer(stored.Append(k.tx.Scratch[:0]), c) // the answer ends the record
	if err := k.tx.Store(k.options.Class, key, checkSubkey(c.Owner, key), k.tx.Scratch, expiry); err != nil {
		return err
	}
	return k.keepRefundable(stored.Spent, expiry)
}
