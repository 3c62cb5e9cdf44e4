package engine

import (
	"encoding/binary"
	"errors"

	"limitd/fsm"
	"limitd/limiter/internal/record"
)

// A hold under on_expiry = "charge" is stored until it is settled. It is due when any other hold would
// be forgotten, IDTTL after its expiry. The leader looks for due holds outside its rounds. A command
// then judges each again, charges it and forgets it. So a later commit or retry is answered as it would be
// under on_expiry = "free".

// commandChargeHold takes an owner (8 bytes) and the name of a hold. It replies with 1 if it has charged it.
const commandChargeHold = "hold.charge"

// dueHoldsPage is about how many holds one step looks at.
const dueHoldsPage = 256

// DueHolds is a page of a scan for holds that are charged on expiry.
type DueHolds struct {
	Calls     []Call // that charge the due ones
	Unsettled int    // includes those that are not due yet
	Cursor    uint64 // from which to continue; 0 at the end
}

// DueHolds reads a page of this node's state.
func (e *Engine) DueHolds(cursor uint64, now int64) (page DueHolds) {
	const ns = record.PolicySpace + record.HoldSpace
	r := e.reader(now)
	page.Cursor = r.scan(ns, cursor, dueHoldsPage, func(name []byte) {
		r.tx.Table.Records(r.tx.Table.Hash(ns, name), ns, name, func(x fsm.Record) {
			owner, isHold := record.OwnerOfHold(x.Ident)
			if !isHold || x.Expiry != forever { // see putHold
				return
			}
			page.Unsettled++
			if r.due(e.readHold(x.State, record.PolicySpace)) {
				args := [][]byte{[]byte(commandChargeHold), binary.LittleEndian.AppendUint64(nil, owner), name}
				page.Calls = append(page.Calls, Call{Op: Command, Body: &Body{Args: args}})
			}
		})
	})
	return page
}

func (r *Round) due(h *holdRecord) bool {
	return h.Charges && !h.Settled && h.Until+int64(r.e.cfg.IDTTL) <= r.tx.Now
}

func (r *Round) chargeHold(c *Call, args [][]byte) (Reply, error) {
	if len(args[0]) != 8 {
		return Reply{}, errors.New("that is not the owner of a hold")
	}
	owner := binary.LittleEndian.Uint64(args[0])
	commit := &Call{Op: Settle, NS: record.PolicySpace, Owner: Owner(owner), Body: &Body{Hold: Hold{Name: args[1], Outcome: Failure}}}
	h := r.findHold(commit)
	if h == nil || !r.due(h) { // it has been settled since the scan
		return Reply{Type: ReplyInt}, nil
	}
	if r.document().Err == errCompiling { // its rules say what is recorded, so leave it to the next scan
		return Reply{Type: ReplyInt}, nil
	}
	stored := r.checkOf(commit, h)
	r.chargeClaims(commit, h, stored)
	if stored != nil {
		stored.Billed = append(stored.Billed, r.billedKeys(h)...)
		r.addSpending(commit, stored)
	}
	r.remove(commit, r.holdKey(commit, h.ns), record.HoldSubkey(owner))
	if commit.Status != OK {
		c.fail(commit.Status, commit.Detail)
	}
	return Reply{Type: ReplyInt, Int: 1}, nil
}

// billedKeys names the totals that a hold's charge has added to, so that a retry under its ID cannot add to them again.
func (r *Round) billedKeys(h *holdRecord) (keys [][]byte) {
	for i := range h.Claims {
		cl := &h.Claims[i]
		rule := r.ruleOf(h, cl)
		if rule != nil && rule.Keep > 0 && cl.Charge.Deferred() && cl.Units > 0 {
			keys = append(keys, budgetKey(rule, cl.Key))
		}
	}
	return keys
}
