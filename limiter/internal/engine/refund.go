package engine

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"limitd/algo"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// Under a policy with refunds = true, a check with an ID or a hold stores what each rule has charged, as a
// [record.Spent]. A refund undoes that, whatever the document says by then.

// CommandRefund takes a policy, and the digest, the ID and the hold's name of a check. It replies
// with the fields of a [Refund], as a map.
const CommandRefund = "check.refund"

// Refund is the answer to refunding a check.
type Refund struct {
	Refunded bool   `json:"refunded"` // false: that was done before
	Units    int64  `json:"units"`    // the most that one rule got back
	Warning  string `json:"warning"`  // why nothing came back
}

// RefundCall returns the call that refunds a valid check.
func RefundCall(check *Call) (Call, error) {
	switch {
	case check.Op != Check:
		return Call{}, errMalformed
	case len(check.ID) == 0 && !check.Reserves():
		return Call{}, errors.New("a refund needs the ID of the check that it undoes, or its hold")
	}
	digest := checkDigest(check)
	args := [][]byte{[]byte(CommandRefund), bytes.Clone(check.Body.Check.Policy), digest[:], bytes.Clone(check.ID), bytes.Clone(check.Body.Hold.Name)}
	return Call{Op: Command, NS: check.NS, Body: &Body{Args: args}}, nil
}

func (x Refund) reply() Reply {
	return Reply{Type: data.ReplyMap, Items: []Reply{
		data.Bulk("refunded"), data.Bool(x.Refunded), data.Bulk("units"), data.Int(x.Units), data.Bulk("warning"), data.Bulk(x.Warning),
	}}
}

// RefundOf reads the reply of a [CommandRefund].
func RefundOf(reply Reply) Refund {
	if len(reply.Items) < 6 {
		return Refund{}
	}
	return Refund{Refunded: reply.Items[1].Int == 1, Units: reply.Items[3].Int, Warning: reply.Items[5].Text}
}

// noteSpending begins a call, which may be refundable.
func (r *Round) noteSpending(refundable bool) {
	r.refundable, r.spent = refundable && r.share == 0 && r.hasLedger(), r.spent[:0]
}

// tagFor returns the tag with which a counter tracks a charge for its refund, or 0.
func (r *Round) tagFor(cost int64) uint64 {
	if !r.refundable || cost <= 0 {
		return 0
	}
	return r.newTag()
}

func (r *Round) spending(a *account) *record.Spent {
	if a.spent == nil {
		a.spent = &record.Spent{Key: a.key.Name}
	}
	return a.spent
}

// noteCounted notes the charge of a counter, if it was made.
func (r *Round) noteCounted(a *account, x record.Counted, v *algo.Verdict) {
	if r.refundable && x.Units > 0 && v.Allowed && x.Receipt.Tag != 0 {
		spent := r.spending(a)
		spent.Counters = append(spent.Counters, x)
	}
}

// keepSpent adds the charge of an account to what the call stores for a refund. Its grants stay for
// as long as they can get their units back.
func (r *Round) keepSpent(c *Call, a *account, units int64) {
	if a.spent == nil {
		return
	}
	a.spent.Units = units
	r.spent = append(r.spent, *a.spent)
	until := creditsReturnUntil(a.spent)
	if until == a.spent.CreditPeriod || a.spent.Grants == nil {
		return
	}
	for _, g := range r.grantsOf(a.key.Name) {
		if g.Refundable < until && slices.ContainsFunc(a.spent.Grants, func(p record.Paid) bool { return p.ID == g.id }) {
			g.Refundable = until
			r.putGrant(c, a.key.Name, &g)
		}
	}
}

// creditsReturnUntil is the date on which the last period that has counted a charge ends.
func creditsReturnUntil(x *record.Spent) int64 {
	until := max(x.CreditPeriod, x.CountedUntil)
	for _, p := range x.Totals {
		until = max(until, p.End)
	}
	return until
}

func (r *Round) refundCheck(c *Call, args [][]byte) (Reply, error) {
	name, digest, id, hold := args[0], args[1], args[2], args[3]
	stored, taken := r.findCheck(c, r.tx.Key(c.NS+record.IDSpace, id))
	if !taken && len(hold) > 0 && (len(id) == 0 || bytes.Equal(id, hold)) {
		stored, taken = r.findCheck(c, r.tx.Key(record.PolicySpace+record.HoldSpace, hold))
		id = nil
	}
	same := stored != nil && bytes.Equal(stored.Digest[:], digest)
	if !same || !stored.Refundable {
		return Reply{}, r.refusedRefund(c, name, taken, same)
	}
	if stored.Refunded {
		return Refund{Warning: "this check was refunded before"}.reply(), nil
	}
	r.noteSpending(false)
	answer := Refund{Refunded: true}
	cancelled := r.forgetHold(c, hold, id, stored.Digest)
	for i := range slices.Backward(stored.Spent) {
		answer.Units = max(answer.Units, r.undo(c, &stored.Spent[i]))
	}
	if !mutant.On("check-refunded-twice") {
		stored.Check = record.Check{Digest: stored.Digest, Refundable: true, Refunded: true}
	}
	if stored.key.NS == record.PolicySpace+record.HoldSpace { // it lasts like a hold that has ended
		stored.expiry = r.now + int64(r.e.cfg.IDTTL)
	}
	r.putUnbounded(c, stored.key, checkSubkey(c, stored.key), stored.Append(nil), stored.expiry)
	if answer.Units == 0 && !cancelled {
		answer.Warning = "nothing came back: the check charged nothing that can be refunded, its periods or grants have ended, or the caller was reset or purged"
	}
	return answer.reply(), nil
}

// refusedRefund says why an ID has nothing to refund.
func (r *Round) refusedRefund(c *Call, name []byte, taken, same bool) error {
	switch p := r.policy(c, name); {
	case p == nil:
	case !p.Refunds:
		return fmt.Errorf("policy %s does not have refunds = true, so its checks cannot be refunded; nothing was refunded", p.Name)
	case same:
		return fmt.Errorf("this check was made before policy %s had refunds = true; nothing was refunded", p.Name)
	case taken:
		c.fail(IDTaken, "ERR ID is that of another call; nothing was refunded. Repeat the attributes, cost and hold of the check")
	default:
		c.fail(IDUnknown, "ERR ID is not that of a check that this user was charged for, or its IDTTL or limits.id_ttl is over; nothing was refunded")
	}
	return nil
}

// forgetHold releases the hold of a check, and frees its name for a retry. It reports whether it was live.
func (r *Round) forgetHold(c *Call, name, id []byte, digest [16]byte) bool {
	if len(name) == 0 {
		return false
	}
	cancel := &Call{Op: Settle, NS: c.NS, Owner: c.Owner, Body: &Body{Hold: Hold{Name: name, Action: Cancel}}}
	if h := r.findHold(cancel); h != nil && h.ns == record.PolicySpace && h.Digest == digest && bytes.Equal(h.ID, id) {
		r.settle(cancel)
		r.remove(cancel, r.holdKey(cancel, h.ns), record.HoldSubkey(uint64(c.Owner)))
	}
	c.Status = cancel.Status
	return cancel.N == 1
}

// undo refunds the charge of one rule, and returns the units that came back.
func (r *Round) undo(c *Call, x *record.Spent) (units int64) {
	k, date := r.tx.Key(record.PolicySpace, x.Key), r.now+r.offset
	excess := r.excessSince(k, x)
	covered := sumPaid(excess.covered)
	var allowance int64
	for i := range x.Counters {
		counted := &x.Counters[i]
		if counted.Credited {
			counted.Units, counted.Receipt.End = counted.Units-covered, counted.Receipt.End-covered
		}
		n := r.undoCounter(c, k, &counted.Limit, counted.Units, counted.Receipt)
		excess.absorb(counted, counted.Units)
		units = max(units, n)
		if counted.Credited {
			allowance = max(allowance, n)
		}
	}
	credits := covered + sumPaid(x.Grants) // that the totals have for this call
	if date < creditsReturnUntil(x) {
		units = max(units, allowance+r.returnCredits(c, k, x, &excess))
	}
	if excess.expiry != 0 {
		r.putUnbounded(c, k, record.ExcessSubkey, excess.Append(nil), excess.expiry)
	}
	totals := r.tx.Key(record.TotalSpace, x.TotalKey)
	for _, p := range x.Totals {
		if t := r.postedTotal(totals, &p); date < t.End {
			p.End = t.End
			units = max(units, min(t.Units, p.Units))
			t.add(-p.Units, -credits)
			r.putUnbounded(c, totals, p.Append(nil), t.Append(nil), t.expiry)
		}
	}
	return min(x.Units, units)
}

// undoCounter returns up to the last units of a tracked charge to its counter, and says how many came back.
func (r *Round) undoCounter(c *Call, k txn.Key, l *algo.Limit, units int64, receipt algo.Receipt) (returned int64) {
	var e algo.Effect
	var size int
	counter := recording(l)
	r.view(k, l, func(s algo.State) {
		size = s.Len()
		_, e, returned = counter.Undo(s, &algo.Request{Now: r.now, Offset: r.offset, Cost: -units}, receipt, r.next)
	})
	if returned > 0 && !r.failed(c) {
		c.Status = r.store(k, r.identOf(k, l), &e, size)
	}
	return returned
}
