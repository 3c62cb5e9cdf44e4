package engine

import (
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// A non-voter admits a check of a regional policy on its replica plus its own unconfirmed units,
// and reports the charge afterwards. docs/promises.md states the bound.

// Cause says why a non-voter forwards a check of a regional policy.
type Cause uint8

const (
	causeOrder  Cause = iota // an earlier call of its pipeline was forwarded
	causeKind                // only the leader decides such a call or rule
	causeID                  // its ID is in use, or it would be denied and its ID is not new
	causeShare               // the node has its share of a limit unconfirmed
	causeMargin              // less than the share would be left
	causeStale               // the replica or the oldest report is too old, or the quorum is stopping
	causeFull                // the backlog, the memory, the disk, a log or the user's IDs have no room
	admitted
)

// CauseNames is indexed by [Cause].
var CauseNames = [admitted]string{"order", "kind", "id", "share", "margin", "stale", "full"}

// regional reports whether c is a check that this node may admit.
func (r *Round) regional(c *Call, v *View) bool {
	if c.Op != Check || v.Leading || v.Backlog == nil {
		return false
	}
	doc := r.document()
	if !doc.HasRegional {
		return false
	}
	p := doc.Policies[string(c.Body.Check.Policy)]
	return p != nil && p.Regional > 0 && v.Backlog.cfg.NonVoter()
}

// checkRegionally denies or admits a check, and reports whether that answer stands.
func (r *Round) checkRegionally(c *Call, b *Backlog) bool {
	c.cause = causeKind
	if c.Peek || c.namesHold() || slices.ContainsFunc(c.Body.Check.Items, func(it Item) bool { return it.Peek || it.Cost < 0 }) {
		return false
	}
	r.peekCheck(c)
	if c.Status != OK || r.tx.Err() != nil || r.counters.MetHold() || r.anySpent(c) {
		c.fail(OK, "") // an error may come from an old document
		return false
	}
	if !c.Verdict.Allowed {
		c.cause = causeMargin
		if len(c.ID) > 0 && !c.NewID {
			c.cause = causeID
		}
		return c.cause == causeMargin && r.stands(&c.Verdict, false)
	}
	if slices.ContainsFunc(r.steps, r.needsLeader) && !mutant.On("regional-any-rule") || r.tx.Err() != nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c.cause = r.admitRegionally(c, b)
	return c.cause == admitted
}

func (r *Round) needsLeader(s step) bool {
	if !s.Rule.Reportable() || slices.ContainsFunc(s.limits, func(l algo.Limit) bool { return !policy.Reportable(&l) }) {
		return true
	}
	if s.Credited == nil {
		return false
	}
	credits, untouched := r.ledger.UntouchedCredits(&s.Account)
	return credits > 0 || !untouched
}

// admitRegionally decides a check that has passed the first pass, and adds its report to the backlog.
func (r *Round) admitRegionally(c *Call, b *Backlog) Cause {
	// The units that confirm removes must be in the table, and in a window that is not after the call's.
	b.confirm(r.e.f.Applied())
	r.tx.Now = max(r.tx.Now, r.e.f.Time())
	if b.stale() && !mutant.On("regional-age-unbounded") || r.tx.Table != r.e.f.Table() {
		return causeStale
	}
	cfg, hasID := &r.e.cfg, len(c.ID) > 0
	if b.full() || cfg.DiskLow != nil && cfg.DiskLow() || hasID && r.e.IDs(c.Owner)+len(b.reports) >= cfg.MaxIDs ||
		cfg.MaxMemory > 0 && r.tx.Table.Used()+int64(b.bytes) >= cfg.MaxMemory-MemoryReserve(cfg.MaxMemory) {
		return causeFull
	}
	if hasID {
		c.place(r.tx.Table)
		_, stored := r.findCheck(c, c.idKey())
		if stored || b.latest[idName(c)] != 0 {
			return causeID
		}
	}
	var u unconfirmed
	for i := range r.steps {
		cause := r.admitStep(&r.steps[i], c.Body.Check.planned.Regional, b, &u)
		if cause != admitted {
			return cause
		}
	}
	if r.counters.MetHold() || r.tx.Err() != nil {
		return causeKind
	}
	c.At = r.tx.Now
	r.summarise(c, func(s *step) *Result { return &s.after })
	b.admissions++
	x := r.reportOf(c)
	if len(x.Claims) == 0 && len(x.ID) == 0 {
		return admitted
	}
	for i := range x.Claims {
		u.names = append(u.names, string(x.Claims[i].Key))
		if !x.Claims[i].Optional {
			u.units = max(u.units, x.Claims[i].Units)
		}
	}
	if len(x.ID) > 0 {
		u.names = append(u.names, idName(c))
	}
	u.encoded = x.Append(nil)
	c.report = b.add(u)
	return admitted
}

// admitStep sets s.after, and adds the step's charges to u. A rule that is not enforced has no share
// and no margin.
func (r *Round) admitStep(s *step, percent int64, b *Backlog, u *unconfirmed) Cause {
	s.after = s.before
	if !s.before.Allowed {
		return admitted
	}
	s.after = unlimited
	for i := range s.limits {
		l := &s.limits[i]
		counter := string(appendBytes(nil, s.Key)) + string(l.Ident())
		share, own := policy.ShareOf(l, percent), b.units[counter]+u.unitsOf(counter)
		if s.Mode == policy.Enforce && s.Cost > share-own && !mutant.On("regional-share-unbounded") {
			return causeShare
		}
		var v algo.Verdict
		var e algo.Effect
		r.counters.View(s.CounterKey, l, func(state algo.State) {
			l.Apply(&v, &e, state, &algo.Request{Now: r.tx.Now, Offset: r.tx.Offset, Cost: s.Cost + own}, r.tx.Scratch)
		})
		// Unconfirmed units may have refilled, so only the leader can tell whether a flag is due.
		if !v.Allowed || s.Mode == policy.Enforce && v.Remaining < share && !mutant.On("regional-no-margin") {
			return causeMargin
		}
		if l.Algorithm == algo.Log && l.Burst > int64(r.e.cfg.MaxLogEntries) && e.Entries+len(b.reports) > r.e.cfg.MaxLogEntries {
			return causeFull
		}
		r.counters.Held(s.CounterKey, l.HeldIdent()) // sets metHold
		r.note(&s.after, s, l, &v)
		u.charges = append(u.charges, counted{counter, s.Cost})
	}
	return admitted
}

// reportOf describes an admitted check as a hold that is to be committed.
func (r *Round) reportOf(c *Call) *record.Report {
	k := c.Body.Check
	x := &record.Report{Owner: uint64(c.Owner), IDTTL: int64(r.e.IDTTL(c)), Refundable: k.planned.Refunds && len(c.ID) > 0}
	x.Until, x.Policy = r.tx.Now, k.Policy
	r.tx.Turn.Version = fsm.VersionLedger // which a regional policy needs
	usesID := x.Refundable
	for i := range r.steps {
		s := &r.steps[i]
		cl := record.Claim{Key: s.Key, Units: s.Cost, Optional: s.Mode != policy.Enforce, Origin: s.origin()}
		for j, l := range slices.Concat(s.limits, s.counting) {
			held := record.HeldLimit{Limit: l, Units: s.Cost, Counting: j >= len(s.limits)}
			if l.Algorithm == algo.Fixed {
				held.Epoch = uint64(r.counters.Period(s.CounterKey, &l).End - r.tx.Offset)
			}
			if s.before.Allowed {
				cl.Limits = append(cl.Limits, held)
			}
		}
		if r.bills(s) {
			cl.Bill = r.billOf(s)
			cl.Bill.Periods = slices.Clone(cl.Bill.Periods)
		}
		if s.Cost > 0 && (cl.Limits != nil || cl.Bill.Keep > 0 || s.Rule.Profiled()) {
			x.Claims = append(x.Claims, cl)
			usesID = usesID || cl.Bill.Keep > 0 || !cl.Optional && cl.Limits != nil
		}
	}
	if usesID && len(c.ID) > 0 {
		x.ID, x.IDNS, x.Digest, x.Answer = c.ID, c.NS, checkDigest(c), checkAnswer.append(nil, c)
	}
	return x
}

// idName cannot be a rule's key, none of which begins with this byte.
func idName(c *Call) string { return string([]byte{0xff, c.NS}) + string(c.ID) }
