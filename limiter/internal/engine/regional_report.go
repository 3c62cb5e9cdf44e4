package engine

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/mutant"
)

// commandReport takes a stream's name, the number of its last acknowledged report, the number before this
// batch, and the reports. It replies with the number of the last report that is recorded, which is
// below the batch if an earlier one is missing.
const commandReport = "regional.report"

// reportedTTL is how long the leader remembers a stream, and so how long a link can be cut without
// a report being recorded twice.
const reportedTTL = int64(400 * 24 * time.Hour)

func (r *Round) report(c *Call, args [][]byte) (Reply, error) {
	acked, badAcked := strconv.ParseUint(string(args[1]), 10, 63)
	before, badBefore := strconv.ParseUint(string(args[2]), 10, 63)
	err := cmp.Or(badAcked, badBefore)
	if err != nil {
		return Reply{}, err
	}
	k := r.tx.Key(record.SystemSpace, args[0])
	stored, _ := state.Load(&r.tx, k, record.ReportedSubkey, record.DecodeReported)
	done := max(uint64(stored), acked)
	if mutant.On("report-recorded-twice") {
		done = min(done, before)
	}
	for i, encoded := range args[3:] {
		if before+uint64(i) != done || r.failed(c) {
			continue
		}
		x, err := record.DecodeReport(encoded, r.e.limits.Parse)
		if err != nil {
			return Reply{}, err
		}
		call := r.record(&x)
		c.fail(call.Status, call.Detail)
		done++
	}
	r.put(c, k, record.ReportedSubkey, record.Reported(done).Append(r.tx.Scratch[:0]), r.tx.Now+reportedTTL)
	return Reply{Type: ReplyInt, Int: int64(done)}, nil
}

// record charges a report, unless its call has been charged under its ID. Like a commit, it is not
// subject to the bounds on memory and disk.
func (r *Round) record(x *record.Report) *Call {
	c := &Call{Op: Settle, Owner: Owner(x.Owner), NS: x.IDNS, ID: x.ID, Body: &Body{}}
	c.place(r.tx.Table)
	remember := false
	if len(x.ID) > 0 {
		stored, taken := r.findCheck(c, c.idKey())
		refunded := stored != nil && stored.Refunded
		if stored != nil && !refunded && stored.Digest == x.Digest && !mutant.On("report-ignores-id") {
			return c
		}
		remember = !taken || refunded
	}
	r.noteSpending(x.Refundable && remember)
	h := &holdRecord{Hold: x.Hold, ns: record.PolicySpace}
	for i := 0; i < len(h.Claims) && c.Status == OK; i++ {
		r.recordClaim(c, h, &h.Claims[i])
	}
	if remember {
		r.ids[c.Owner]++
		stored := record.Check{Digest: x.Digest, Refundable: r.refundable, Spent: r.spent, Answer: x.Answer}
		r.put(c, c.idKey(), c.Owner.ident(), stored.Append(nil), r.tx.Now+x.IDTTL)
		r.keepRefundable(c, r.spent, r.tx.Now+x.IDTTL)
	}
	return c
}

// recordClaim charges the counters now, except for windows that have ended, and the totals of the time of the admission.
func (r *Round) recordClaim(c *Call, h *holdRecord, cl *record.Claim) {
	a := r.accountOfClaim(h, cl)
	ended := func(l record.HeldLimit) bool { return r.windowEnded(&a, &l, h.Until) }
	late := slices.ContainsFunc(cl.Limits, ended)
	cl.Limits = slices.DeleteFunc(cl.Limits, ended)
	if mutant.On("report-skips-counters") {
		cl.Limits = nil
	}
	for i := 0; i < len(cl.Limits) && c.Status == OK; i++ {
		l := &cl.Limits[i]
		if l.Algorithm == algo.Log && r.counters.LogIsFull(a.CounterKey, &l.Limit) { // it denies anyway
			cl.Limits, i = slices.Delete(cl.Limits, i, i+1), i-1
		}
	}
	if !r.optionally(c, cl.Optional, func() { r.commitCounters(c, &a, cl, cl.Units) }) {
		a.Discard()
	}
	bill := r.billOfClaim(h, cl, a.rule)
	c.failOn(r.ledger.PostLate(&a.Account, &bill, cl.Units, h.Until, r.postOptions(c)))
	r.keepSpent(&a, cl.Units)
	if a.rule != nil && late && (r.hasProfile(a.CounterKey) || r.hasProfile(r.lastingProfileKey(a.rule, cl.Key))) {
		r.extendProfile(c, a.rule, cl.Key, a.KeptUntil())
	} else if a.rule != nil && a.rule.TierBy == cl.Origin.TierBy {
		call := &policy.Step{Rule: a.rule, Key: cl.Key, Mode: a.rule.Mode, Profile: policy.Profile(cl.Origin.Profile)}
		r.noteProfile(c, &step{Step: call, account: a}, a.KeptUntil())
	}
}

// windowEnded reports whether a key's counter has left the window in which a node admitted a call at a time.
func (r *Round) windowEnded(a *account, l *record.HeldLimit, at int64) bool {
	over := l.Algorithm == algo.Fixed && int64(l.Epoch) <= r.tx.Now
	if !over || !l.Cyclic() {
		return over
	}
	// The node may not have known a period that another billing day had opened. Start alone
	// cannot tell, because it is an estimate after a change of the day.
	open := r.counters.Period(a.CounterKey, &l.Limit)
	return open.Start > at+r.tx.Offset || open.End >= l.EndAfter(int64(l.Epoch)+r.tx.Offset)
}
