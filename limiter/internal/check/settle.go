package check

import (
	"bytes"
	"cmp"
	"slices"

	"limitd/internal/auth"
	"limitd/internal/request"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Settle commits, cancels or renews a hold. It sets c.N to 1 if that was done now.
func (hs *Holds) Settle(c *call.Call) error {
	q := &c.Body.Hold
	c.N = 0
	c.At = hs.tx.Now
	q.Overrun = false
	q.Late = false
	h := hs.findHold(nameOf(c), c.NS)
	if h == nil {
		return hs.settleUnknown(c)
	}
	if h.Settled {
		return nil
	}
	if (q.Action == call.Commit || q.Action == call.Renew) && !h.permits(call.UserOf(c)) {
		return call.Forbidden
	}
	if q.Action == call.Commit && h.ns == record.PolicySpace && hs.documents.Compiling() {
		return document.ErrCompiling // its rules say what is recorded
	}
	done := true
	err := hs.tx.Atomically(func() (err error) {
		switch q.Action {
		case call.Commit:
			err = hs.commit(h, q)
		case call.Renew:
			done, err = hs.renew(h, hs.tx.Now+q.TTL)
		default:
			done, err = hs.cancel(h)
		}
		return err
	})
	if done {
		c.N = 1
	}
	return err
}

func (hs *Holds) settleUnknown(c *call.Call) error {
	switch c.Body.Hold.Action {
	case call.Commit:
		return call.HoldUnknown
	case call.Abandon: // a reserve in any database looks among the holds of policies
		used := record.Hold{Legacy: true, Settled: true, Until: hs.tx.Now}
		return hs.addHold(&storedHold{Hold: used, holdName: nameOf(c), ns: record.PolicySpace}, state.Unbounded)
	}
	return nil
}

// permits reports whether a user may still use the policy or the keys of the hold.
func (h *storedHold) permits(u *auth.User) bool {
	if h.ns == record.PolicySpace {
		return len(h.Policy) == 0 || u.MayUsePolicy(string(h.Policy))
	}
	return !slices.ContainsFunc(h.Claims, func(cl record.Claim) bool { return !u.MayUse(cl.Key) })
}

// cancel ends a hold without a charge, unless it is settled. It reports whether the hold was live or lasting.
func (hs *Holds) cancel(h *storedHold) (live bool, _ error) {
	if h.Settled {
		return false, nil
	}
	live = h.Lasting || h.Until > hs.tx.Now
	if err := hs.release(h); err != nil {
		return false, err
	}
	return live, hs.markSettled(h)
}

// cancelForCommand is cancel as a step of a command, whose error is only the general one of its status.
func (hs *Holds) cancelForCommand(h *storedHold) (bool, error) {
	live, err := hs.cancel(h)
	if err = cmp.Or(err, hs.tx.Err()); err != nil {
		return false, call.StatusOf(err)
	}
	return live, nil
}

// release frees the units that a hold still has.
func (hs *Holds) release(h *storedHold) error {
	return hs.eachHeld(h, hs.counters.Release)
}

func (hs *Holds) markSettled(h *storedHold) error {
	h.Settled = true
	h.Until = hs.tx.Now
	return hs.updateHold(h)
}

// eachHeld calls fn for each limit on which a hold has units that have not expired, until fn fails.
func (hs *Holds) eachHeld(h *storedHold, fn func(k txn.Key, l *record.HeldLimit, until int64) error) error {
	for _, cl := range h.Claims {
		for i := range cl.Limits {
			l := &cl.Limits[i]
			until := h.HeldUntil(&cl.Terms, &l.Limit)
			if l.Units == 0 || until <= hs.tx.Now {
				continue
			}
			err := fn(hs.tx.Key(h.ns, cl.Key), l, until)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// intact reports whether a hold is live and has all of its units. It loses them when its key is reset.
func (hs *Holds) intact(h *storedHold) bool {
	intact := h.Until > hs.tx.Now
	_ = hs.eachHeld(h, func(k txn.Key, l *record.HeldLimit, _ int64) error {
		intact = intact && hs.counters.StillHeld(k, l)
		return nil
	})
	return intact
}

// renew moves the expiry of a hold, and reports whether it has: only an intact hold can be renewed.
func (hs *Holds) renew(h *storedHold, until int64) (bool, error) {
	if !hs.intact(h) {
		return false, nil
	}
	err := hs.eachHeld(h, func(k txn.Key, l *record.HeldLimit, from int64) error {
		if from == record.Forever {
			return nil
		}
		return hs.counters.Renew(k, l, from, until)
	})
	if err != nil {
		return false, err
	}
	h.Until = until
	if err := hs.updateHold(h); err != nil {
		return false, err
	}
	for i := range h.Claims {
		if r := hs.ruleOf(h, &h.Claims[i]); r != nil {
			hs.rules.ExtendProfile(r, h.Claims[i].Key, hs.forgottenAt(until), state.Unbounded)
		}
	}
	return true, nil
}

// CancelOnKey cancels an owner's hold if it applies to a key of a namespace, and reports whether it
// has. db is the database in which a plain hold of that name is looked for first.
func (hs *Holds) CancelOnKey(owner call.Owner, name []byte, db, ns uint8, key []byte) (bool, error) {
	h := hs.findHold(holdName{owner: owner, name: name}, db)
	if h == nil || h.ns != ns {
		return false, nil
	}
	_, applies := h.UnitsOn(key, hs.tx.Now)
	if !applies {
		return false, nil
	}
	return hs.cancelForCommand(h)
}

// AbandonCall returns the call that cancels the hold which a check may yet create.
func AbandonCall(check *call.Call) *call.Call {
	digest := call.Digest(check)
	c := call.ForRequest(&request.AbandonHold{Hold: bytes.Clone(check.Body.Hold.Name), Digest: digest[:]})
	c.Owner = check.Owner
	c.Body.User = auth.Anyone
	return &c
}

// Abandon cancels a hold if the given check has created it. If there is none, it uses up the
// name, because the check may still be on its way.
func (hs *Holds) Abandon(owner call.Owner, q *request.AbandonHold) (err error) {
	name := holdName{owner: owner, name: q.Hold}
	h := hs.findHold(name, 0)
	if h == nil {
		return hs.markSettled(&storedHold{holdName: name, ns: record.PolicySpace})
	}
	if bytes.Equal(h.Digest[:], q.Digest) {
		_, err = hs.cancelForCommand(h)
	}
	return err
}
