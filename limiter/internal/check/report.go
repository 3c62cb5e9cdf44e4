package check

import (
	"slices"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// CommitReport charges a check that a regional node has admitted, unless that has been charged under
// its ID. A report has the layout of a hold, and like a commit it is recorded past the limits and the
// bounds on memory and disk.
func (hs *Holds) CommitReport(x *record.Report) error {
	owner := call.Owner(x.Owner)
	var idKey txn.Key
	remember := false
	if len(x.ID) > 0 {
		idKey = hs.tx.Key(x.IDNS+record.IDSpace, x.ID)
		stored, taken := hs.findCheck(owner, idKey)
		refunded := stored != nil && stored.Refunded
		if stored != nil && !refunded && stored.Digest == x.Digest {
			return nil
		}
		remember = !taken || refunded
	}
	hs.beginSpending(hs.tx, state.Unbounded, x.Refundable && remember)
	h := &storedHold{Hold: x.Hold, ns: record.PolicySpace}
	for i := range h.Claims {
		if err := hs.commitReported(h, &h.Claims[i]); err != nil {
			return err
		}
	}
	if !remember {
		return nil
	}
	hs.tx.NewIDs[x.Owner]++
	check := record.Check{Digest: x.Digest, Refundable: hs.options.Refundable, Answer: x.Answer}
	return hs.addSpent(&storedCheck{Check: check, owner: owner, key: idKey, expiry: hs.tx.Now + x.IDTTL}, hs.spent)
}

// commitReported charges the counters of a claim now, except for windows that have ended, and the
// totals of the time of the admission. That time is h.Until.
func (hs *Holds) commitReported(h *storedHold, cl *record.Claim) error {
	r := hs.ruleOf(h, cl)
	a := hs.rules.AccountOfClaim(hs.tx.Key(h.ns, cl.Key), r, &h.Hold, cl)
	reported := len(cl.Limits)
	cl.Limits = slices.DeleteFunc(cl.Limits, func(l record.HeldLimit) bool { return hs.windowEnded(a.CounterKey, &l, h.Until) })
	late := len(cl.Limits) < reported
	cl.Limits = slices.DeleteFunc(cl.Limits, func(l record.HeldLimit) bool {
		return l.Algorithm == algo.Log && hs.counters.LogIsFull(a.CounterKey, &l.Limit) // it denies anyway
	})
	if _, err := hs.commitCounters(&a, cl, cl.Units, call.NoOutcome); err != nil {
		return err
	}
	bill := hs.billOfClaim(h, cl, r)
	if err := hs.ledger.PostLate(&a.Account, &bill, cl.Units, h.Until, hs.options); err != nil {
		return err
	}
	hs.keepSpent(&a, cl.Units)
	switch {
	case r == nil:
	case late && hs.rules.HasProfile(r, cl.Key): // the stored profile may be newer than the call's
		hs.rules.ExtendProfile(r, cl.Key, a.KeptUntil(), state.Unbounded)
	case r.TierBy == cl.Origin.TierBy:
		hs.rules.NoteProfile(originOf(r, cl), a.KeptUntil(), state.Unbounded)
	}
	return nil
}

// windowEnded reports whether a key's counter has left the window in which a node admitted a call at a time.
func (hs *Holds) windowEnded(k txn.Key, l *record.HeldLimit, at int64) bool {
	over := l.Algorithm == algo.Fixed && int64(l.Epoch) <= hs.tx.Now
	if !over || !l.Cyclic() {
		return over
	}
	// The node may not have known a period that another billing day had opened. Start alone
	// cannot tell, because it is an estimate after a change of the day.
	open := hs.counters.Period(k, &l.Limit)
	return open.Start > at+hs.tx.Offset || open.End >= l.EndAfter(int64(l.Epoch)+hs.tx.Offset)
}
