package engine

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"limitd/internal/store/data"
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
	r.refundable, r.spent = refundable && r.share == 0 && r.tx.HasLedger(), r.spent[:0]
}

// keepSpent adds the charge of an account to what the call stores for a refund.
func (r *Round) keepSpent(a *account, units int64) {
	if spent := a.Finish(units); spent != nil {
		r.spent = append(r.spent, *spent)
	}
}

// keepRefundable goes with each write of a check that stores charges, and that expires at until.
func (r *Round) keepRefundable(c *Call, charges []record.Spent, until int64) {
	for i := 0; i < len(charges) && c.Status == OK; i++ {
		c.failOn(r.ledger.KeepRefundable(&charges[i], until))
	}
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
		units, err := r.ledger.Refund(&stored.Spent[i])
		if err != nil {
			return Reply{}, err
		}
		answer.Units = max(answer.Units, units)
	}
	if !mutant.On("check-refunded-twice") {
		stored.Check = record.Check{Digest: stored.Digest, Refundable: true, Refunded: true}
	}
	if stored.key.NS == record.PolicySpace+record.HoldSpace { // it lasts like a hold that has ended
		stored.expiry = r.tx.Now + int64(r.e.cfg.IDTTL)
	}
	r.putUnbounded(c, stored.key, checkSubkey(c, stored.key), stored.Append(nil), stored.expiry)
	if answer.Units == 0 && !cancelled {
		answer.Warning = "nothing came back: the check charged nothing that can be refunded, its windows and grants have ended without a total, or the caller was reset or purged"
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
