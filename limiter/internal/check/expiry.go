package check

import (
	"encoding/binary"
	"errors"

	"limitd/fsm"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// A hold under on_expiry = "charge" is stored until it is settled. It is due when any other hold would
// be forgotten, IDTTL after its expiry. The leader looks for due holds outside its rounds. A command
// then judges each again, charges it and forgets it. So a later commit or retry is answered as it would be
// under on_expiry = "free".

// duePageHolds is about how many holds one page looks at.
const duePageHolds = 256

// DuePage is a page of a scan for holds that are charged on expiry.
type DuePage struct {
	Calls     []call.Call // that charge the due ones
	Unsettled int         // includes those that are not due yet
	Cursor    uint64      // from which to continue; 0 at the end
}

// Due reads a page of the table.
func (hs *Holds) Due(cursor uint64) (page DuePage) {
	page.Cursor = hs.tx.ScanRecords(policyHolds, cursor, duePageHolds, func(name []byte, r fsm.Record) {
		owner, isHold := record.OwnerOfHold(r.Ident)
		if !isHold || r.Expiry != record.Forever { // see putHold
			return
		}
		page.Unsettled++
		if h := hs.decodeHold(r.State); hs.isDue(&h) {
			q := request.ChargeHold{Owner: binary.LittleEndian.AppendUint64(nil, owner), Hold: name}
			page.Calls = append(page.Calls, call.ForRequest(&q))
		}
	})
	return page
}

func (hs *Holds) isDue(h *record.Hold) bool {
	return h.Charges && !h.Settled && hs.forgottenAt(h.Until) <= hs.tx.Now
}

// ChargeDue commits a due hold as a failure, and forgets it. It reports whether it has.
//
// Under on_expiry = "charge", a hold frees only its concurrent permits when it expires. Its units
// stay held, and a login attempt stays open. RL.HOLDS lists it with an expires_in_ms of 0.
//
// A late commit or cancellation still works, and replies 1. If neither has come limits.id_ttl
// later, the leader charges the estimate with the outcome fail, even past the limit. It then
// forgets the hold, so a later commit is an error. limitd_holds_charged_on_expiry_total counts
// these holds.
//
// When an expired hold is charged:
//
//   - A new leader waits 10 s before it charges, so that settlements that were queued during an
//     outage can arrive.
//   - A hold keeps the on_expiry that it was made under. It is charged once, to the period that is
//     open when the leader charges it.
//   - To refund such a charge, the check needs an ID that is still stored by then. Give it an IDTTL
//     longer than the hold's ttl plus limits.id_ttl.
func (hs *Holds) ChargeDue(q *request.ChargeHold) (bool, error) {
	if len(q.Owner) != 8 {
		return false, errors.New("that is not the owner of a hold")
	}
	h := hs.findHold(holdName{owner: call.Owner(binary.LittleEndian.Uint64(q.Owner)), name: q.Hold}, record.PolicySpace)
	if h == nil || !hs.isDue(&h.Hold) { // it has been settled since the scan
		return false, nil
	}
	if hs.documents.Compiling() { // its rules say what is recorded, so leave it to the next scan
		return false, nil
	}
	stored := hs.checkOf(h)
	if err := hs.chargeClaims(h, &call.Hold{Outcome: call.Failure}, stored); err != nil {
		return false, err
	}
	if stored != nil {
		stored.Billed = append(stored.Billed, hs.billedKeys(h)...)
		if err := hs.addSpent(stored, hs.spent); err != nil {
			return false, err
		}
	}
	return true, hs.removeHold(h)
}

// billedKeys names the totals that a hold's charge has added to, so that a retry under its ID cannot add to them again.
func (hs *Holds) billedKeys(h *storedHold) (keys [][]byte) {
	for i := range h.Claims {
		cl := &h.Claims[i]
		r := hs.ruleOf(h, cl)
		if r != nil && r.Keep > 0 && cl.Charge.Deferred() && cl.Units > 0 {
			keys = append(keys, r.BudgetKey(cl.Key))
		}
	}
	return keys
}
