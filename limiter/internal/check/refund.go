package check

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

// Under a policy with refunds = true, a check with an ID or a hold stores what each rule has charged, as a
// [record.Spent]: each counter's receipt, the grants that paid and the totals. A refund undoes that,
// whatever the document says by then.

// spending says how the present call's charges are recorded, and collects what its refund would need.
type spending struct {
	options ledger.Options
	spent   []record.Spent
}

// beginSpending begins a call.
func (sp *spending) beginSpending(tx *state.Tx, class state.Class, refundable bool) {
	sp.options = ledger.Options{Class: class, Refundable: refundable && !tx.InFallback() && tx.HasLedger()}
	sp.spent = sp.spent[:0]
}

// keepSpent adds the charge of an account to what the call stores for a refund.
func (sp *spending) keepSpent(a *rule.Account, units int64) {
	if spent := a.Finish(units); spent != nil {
		sp.spent = append(sp.spent, *spent)
	}
}

// Refund is the answer to refunding a check.
//
// Refunds without an ID:
//
//   - A check with a hold and no ID is refunded by the hold's name, until limits.id_ttl after the
//     hold has ended. If you give an SDK's reserve a maximum wait and no name, the SDK adds an ID.
//     The time for a refund then starts at the admission.
//   - Envoy's negative costs name no charge. They lower the open totals. If a caller has used an
//     allowance of 100, 20 credits and 5 units beyond both, a cost of -30 cancels those 5, and
//     returns the 20 credits and 5 of the allowance. Do not mix such costs with REFUND on one key,
//     because together they can return the same units twice, or only once.
type Refund struct {
	Refunded bool   `json:"refunded"` // false: that was done before
	Units    int64  `json:"units"`    // the most that one rule got back
	Warning  string `json:"warning"`  // why nothing came back
}

// RefundCall returns the call that refunds a valid check.
func RefundCall(check *call.Call) (call.Call, error) {
	if check.Op != call.Check {
		return call.Call{}, call.ErrMalformed
	}
	if len(check.ID) == 0 && !check.Reserves() {
		return call.Call{}, errors.New("a refund needs the ID of the check that it undoes, or its hold")
	}
	digest := call.Digest(check)
	c := call.ForRequest(&request.Refund{
		Policy: string(check.Body.Check.Policy), Digest: digest[:], ID: bytes.Clone(check.ID), Hold: bytes.Clone(check.Body.Hold.Name),
	})
	c.NS = check.NS
	return c, nil
}

// RefundReply returns the fields of a refund as a map.
func RefundReply(x Refund) call.Reply {
	return call.Reply{Type: data.ReplyMap, Items: []call.Reply{
		data.Bulk("refunded"), data.Bool(x.Refunded), data.Bulk("units"), data.Int(x.Units), data.Bulk("warning"), data.Bulk(x.Warning),
	}}
}

// RefundOf is the inverse of RefundReply.
func RefundOf(reply call.Reply) Refund {
	if len(reply.Items) < 6 {
		return Refund{}
	}
	return Refund{Refunded: reply.Items[1].Int == 1, Units: reply.Items[3].Int, Warning: reply.Items[5].Text}
}

// Refund undoes a check that an owner has made in the namespace ns.
func (hs *Holds) Refund(owner call.Owner, ns uint8, q *request.Refund) (Refund, error) {
	id := q.ID
	stored, taken := hs.findCheck(owner, hs.tx.Key(ns+record.IDSpace, id))
	if !taken && len(q.Hold) > 0 && (len(id) == 0 || bytes.Equal(id, q.Hold)) {
		stored, taken = hs.findCheck(owner, hs.holdKey(q.Hold, record.PolicySpace))
		id = nil
	}
	same := stored != nil && bytes.Equal(stored.Digest[:], q.Digest)
	if !same || !stored.Refundable {
		return Refund{}, hs.refusedRefund(q.Policy, taken, same)
	}
	if stored.Refunded {
		return Refund{Warning: "this check was refunded before"}, nil
	}
	cancelled, err := hs.forgetHold(holdName{owner: owner, name: q.Hold}, ns, id, stored.Digest)
	if err != nil {
		return Refund{}, err
	}
	answer := Refund{Refunded: true}
	for i := range slices.Backward(stored.Spent) {
		units, err := hs.ledger.Refund(&stored.Spent[i])
		if err != nil {
			return Refund{}, err
		}
		answer.Units = max(answer.Units, units)
	}
	if answer.Units == 0 && !cancelled {
		answer.Warning = "nothing came back: the check charged nothing that can be refunded, its windows and grants have ended without a total, or the caller was reset or purged"
	}
	stored.Check = record.Check{Digest: stored.Digest, Refundable: true, Refunded: true}
	if stored.besideHold() { // it lasts like a hold that has ended
		stored.expiry = hs.forgottenAt(hs.tx.Now)
	}
	return answer, hs.rewriteCheck(stored)
}

// refusedRefund says why an ID has nothing to refund. taken says that something is stored under
// it, and same that this is the check in question.
func (hs *Holds) refusedRefund(policyName string, taken, same bool) error {
	p, err := hs.documents.PolicyOfCommand(policyName)
	switch {
	case err != nil:
		return err
	case !p.Refunds:
		return fmt.Errorf("policy %s does not have refunds = true, so its checks cannot be refunded; nothing was refunded", p.Name)
	case same:
		return fmt.Errorf("this check was made before policy %s had refunds = true; nothing was refunded", p.Name)
	case taken:
		return call.Errorf(call.IDTaken, "ERR ID is that of another call; nothing was refunded. Repeat the attributes, cost and hold of the check")
	}
	return call.Errorf(call.IDUnknown, "ERR ID is not that of a check that this user was charged for, or its IDTTL or limits.id_ttl is over; nothing was refunded")
}

// forgetHold releases the hold of a check, and frees its name for a retry. It reports whether it was live or lasting.
func (hs *Holds) forgetHold(n holdName, ns uint8, id []byte, digest [16]byte) (live bool, err error) {
	if len(n.name) == 0 {
		return false, nil
	}
	h := hs.findHold(n, ns)
	if h == nil || h.ns != record.PolicySpace || h.Digest != digest || !bytes.Equal(h.ID, id) {
		return false, nil
	}
	live, err = hs.cancelForCommand(h)
	if err != nil {
		return false, err
	}
	return live, hs.removeHold(h)
}
