package ledger

import (
	"slices"
	"time"
)

const (
	// chargeSpacing separates the charges on expiry, because the manual gives them no order.
	chargeSpacing = 10 * time.Minute
	// chargeDelay is the time that the leader gets to charge a hold. A leap interrupts its read lease, after
	// which it may wait 10 s like a new leader. It must be less than twice marginBefore.
	chargeDelay = 13 * time.Second
)

// due is when the hold can no longer be settled.
func (h *hold) due() time.Time { return h.expires.Add(idTTL) }

// unsettled returns the holds that will be charged unless they are settled, in that order.
func (r *run) unsettled() []*hold {
	all := slices.DeleteFunc(slices.Clone(r.holds), func(h *hold) bool { return h.settled || !h.chargedOnExpiry })
	slices.SortFunc(all, func(a, b *hold) int { return a.expires.Compare(b.expires) })
	return all
}

// spaced lengthens the lifetime of a new hold until no unsettled one expires near it.
func (r *run) spaced(ttl time.Duration) time.Duration {
	near := func(h *hold) bool { return h.expires.Sub(r.now.Add(ttl)).Abs() < chargeSpacing }
	for slices.ContainsFunc(r.unsettled(), near) {
		ttl += chargeSpacing
	}
	return ttl
}

// advance moves the clocks by at least d. It stops after each charge on expiry, but as late as it can, so
// that some charges are periods late.
func (r *run) advance(d time.Duration) {
	target := r.cluster.Now().Add(d)
	for r.failure == nil && r.cluster.Now().Before(target) {
		holds := r.unsettled()
		stop := target
		if len(holds) > 1 && holds[1].due().Sub(stop) < chargeSpacing/2 {
			stop = holds[1].due().Add(-chargeSpacing / 2)
		}
		charges := func() bool { return len(holds) > 0 && holds[0].due().Before(stop) }
		for r.nearDeadline(stop) || (charges() && r.nearDeadline(stop.Add(marginBefore))) {
			stop = stop.Add(marginBefore + marginAfter)
		}
		if charges() {
			r.chargeOnExpiry(holds[0], stop)
		} else {
			r.must(r.cluster.Leap(stop.Sub(r.cluster.Now())))
		}
	}
}

// chargeOnExpiry moves to a moment after a hold is due. The leader must then commit its estimate as a failure.
func (r *run) chargeOnExpiry(h *hold, at time.Time) {
	r.auditEvents() // while the books are in their period
	lost := r.watchMemory()
	r.must(r.cluster.Leap(max(0, at.Sub(r.cluster.Now()))))
	r.now = r.cluster.Now()
	r.expire()
	// Nothing shows the end of a hold without units. Waiting for it is slow, so most get no late commit.
	if len(h.matches) > 0 || r.step%16 == 0 {
		r.awaitCharge(h)
	} else {
		r.holds = slices.DeleteFunc(r.holds, func(other *hold) bool { return other == h })
	}
	r.log("%s is charged on expiry", h.call)
	r.enterCommit(h, h.cost, "fail", lost)
	h.lapsed = true
	lost.finish(nil)
	r.audit()

	charged := len(h.matches) > 0
	r.coverIf(charged, "charged on expiry")
	r.coverIf(charged && r.full, "charged on expiry at full memory")
	r.coverIf(charged && r.doc.onExpiry != "charge", "charged on expiry after on_expiry was removed")
	r.coverIf(charged && r.now.Sub(h.due()) > monthly.longest(), "charged on expiry a period late")
}

// awaitCharge waits until a total of the hold has changed, or chargeDelay has passed. The audit judges the result.
func (r *run) awaitCharge(h *hold) {
	changed := func(m match) bool {
		return slices.ContainsFunc(r.usage(m.rule, m.caller.key()+" PERIOD "+r.today(m.terms)), func(w row) bool {
			t := m.account.totalAt(w.period, r.now)
			return t == nil || t.used != w.used
		})
	}
	deadline := time.Now().Add(chargeDelay)
	for time.Now().Before(deadline) && !slices.ContainsFunc(h.matches, changed) {
		time.Sleep(250 * time.Millisecond)
	}
	r.must(r.cluster.Settle())
}
