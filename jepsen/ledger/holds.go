package ledger

import (
	"fmt"
	"slices"
	"time"
)

type hold struct {
	call      *call
	cost      int64
	matches   []match // the rules that charge at the commit
	made      time.Time
	expires   time.Time
	version   int
	settled   bool
	committed bool

	chargedOnExpiry bool // unless it is settled; its units stay held until then
	lapsed          bool // that has happened
}

func (h *hold) release() {
	h.settled = true
	for _, m := range h.matches {
		m.account.held = slices.DeleteFunc(m.account.held, func(other *hold) bool { return other == h })
	}
}

// settle commits or cancels a hold.
func (r *run) settle() {
	if len(r.holds) == 0 {
		return
	}
	h := r.holds[r.rng.IntN(len(r.holds))]
	wait := h.expires.Add(20 * time.Second).Sub(r.now)
	if wait > 10*time.Second && wait < oneDay && r.chance(5) {
		r.leap(wait)
		r.audit()
	}
	i := slices.Index(r.holds, h) // the leap may have dropped holds
	if i < 0 {
		return
	}
	r.holds = slices.Delete(r.holds, i, i+1)
	name, live := h.call.holdName, r.now.Before(h.expires)
	switch {
	case h.lapsed && !h.call.refunded:
		r.cover("commit after the charge on expiry")
		r.expectError(Conservation, r.do("RL.COMMIT %s", name), "the hold has been charged")
	case h.settled: // by a refund or a cancellation
		if r.do("RL.COMMIT %s", name).int() != 0 {
			r.fail(Refund, "the hold of a refunded check was committed")
		}
	case r.now.After(h.due()):
		r.cover("commit too late")
		r.expectError(Conservation, r.do("RL.COMMIT %s", name), "the hold has expired")
		if slices.Contains(r.calls, h.call) && r.now.Before(h.call.expires) {
			r.repeatLapsed(h.call)
		}
	case live && r.chance(6):
		r.cover("cancel")
		r.expectInt(Replies, r.do("RL.CANCEL %s", name), 1)
		h.release()
	case !live && h.chargedOnExpiry && len(h.matches) > 0 && r.chance(3):
		r.cover("cancel before the charge on expiry")
		r.expectInt(Replies, r.do("RL.CANCEL %s", name), 1)
		h.release()
	default:
		r.coverIf(!live && h.chargedOnExpiry, "commit before the charge on expiry")
		r.coverIf(!live, "commit after the expiry")
		r.commit(h)
	}
}

func (r *run) commit(h *hold) {
	cost, outcome := h.cost, pick(r.rng, "ok", "fail", "fail")
	command := "RL.COMMIT " + h.call.holdName
	if len(h.matches) > 0 && !slices.ContainsFunc(h.matches, func(m match) bool { return m.terms.charge != "commit" }) && !r.chance(3) {
		cost = pick(r.rng, 1+cost/3, cost+r.rng.Int64N(300), cost+3000)
		command += fmt.Sprint(" COST ", cost)
	}
	command += " OUTCOME " + outcome
	lost := r.watchMemory()
	r.expectInt(Replies, r.do("%s", command), 1)
	r.enterCommit(h, cost, outcome, lost)
	if r.chance(6) {
		r.expectInt(Conservation, r.do("%s", command), 0)
	}
	lost.finish(nil)
}

func (r *run) enterCommit(h *hold, cost int64, outcome string, lost *losses) {
	h.release()
	h.committed = true
	for _, m := range h.matches {
		if m.terms.charge == "failure" && outcome == "ok" {
			continue
		}
		r.charge(h.call, m, cost, cost, lost.rows(nil, m, cost, !m.enforced))
		r.coverIf(cost > h.cost, "commit above the hold")
		r.coverIf(cost < h.cost, "commit below the hold")
		r.coverIf(h.version != len(r.versions), "commit after a policy edit")
		r.coverIf(!m.account.window(monthly, m.terms.cycleOf(m.caller), r.now).has(h.made), "commit in a later period")
	}
}
