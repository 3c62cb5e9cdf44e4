package regional

import (
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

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
	answered                 // it is not forwarded
)

// CauseNames is indexed by [Cause].
var CauseNames = [answered]string{"order", "kind", "id", "share", "margin", "stale", "full"}

// Admitter decides checks in a read-only transaction on a node's replica.
type Admitter struct {
	check.Parts
	Checker *check.Checker
	Replica *fsm.FSM
}

// Applies reports whether c is a check that the owner of the backlog may admit.
func (a *Admitter) Applies(c *call.Call, b *Backlog) bool {
	return c.Op == call.Check && b.mayAdmit(c, a.Documents.Current())
}

// Check denies or admits such a check, and reports whether it has. If not, the leader must decide.
func (a *Admitter) Check(c *call.Call, b *Backlog) bool {
	cause := a.check(c, b)
	if cause != answered {
		call.MetaOf(c).ForwardCause = uint8(cause)
	}
	return cause == answered
}

func (a *Admitter) check(c *call.Call, b *Backlog) Cause {
	peeksOrRefunds := func(it call.Item) bool { return it.Peek || it.Cost < 0 }
	if c.Peek || call.NamesHold(c) || slices.ContainsFunc(c.Body.Check.Items, peeksOrRefunds) {
		return causeKind
	}
	if a.Checker.Peek(c) != nil { // the error may come from an old document
		return causeKind
	}
	if a.Tx.Err() != nil || a.Counters.MetHold() || a.Checker.WritesIfDenied(c) {
		return causeKind
	}
	if !c.Verdict.Allowed {
		return denialCause(c)
	}
	if slices.ContainsFunc(a.Checker.Steps(), a.needsLeader) || a.Tx.Err() != nil {
		return causeKind
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return a.admit(c, b)
}

// denialCause says whether the node may answer with the denial that its replica gives.
func denialCause(c *call.Call) Cause {
	if len(c.ID) > 0 && !c.NewID {
		return causeID
	}
	if !call.StandsLocally(&c.Verdict, false, false) {
		return causeMargin
	}
	return answered
}

// needsLeader reports whether a step has a rule or a limit that no report can carry, or credits.
func (a *Admitter) needsLeader(s check.Step) bool {
	if !s.Rule.Reportable() || slices.ContainsFunc(s.InForce, func(l algo.Limit) bool { return !policy.Reportable(&l) }) {
		return true
	}
	if s.Credited == nil {
		return false
	}
	credits, untouched := a.Ledger.UntouchedCredits(&s.Account.Account)
	return credits > 0 || !untouched
}

// admit decides a check that has passed the first pass, and adds its report to the locked backlog.
func (a *Admitter) admit(c *call.Call, b *Backlog) Cause {
	// The units that confirm removes must be in the table, and in a window that is not after the call's.
	b.confirm(a.Replica.Applied())
	a.Tx.Now = max(a.Tx.Now, a.Replica.Time())
	if b.stale() || a.Tx.Table != a.Replica.Table() {
		return causeStale
	}
	if !a.hasRoom(c, b) {
		return causeFull
	}
	if len(c.ID) > 0 {
		call.Place(c, a.Tx.Table)
		if a.Checker.HasID(c) || b.latest[idName(c)] != 0 {
			return causeID
		}
	}
	var u unconfirmed
	steps := a.Checker.Steps()
	for i := range steps {
		if cause := a.admitStep(&steps[i], call.PlanningOf(c).Policy.Regional, b, &u); cause != answered {
			return cause
		}
	}
	if a.Counters.MetHold() || a.Tx.Err() != nil {
		return causeKind
	}
	c.At = a.Tx.Now
	a.Checker.Summarise(c, check.After)
	b.admissions++
	x := a.reportOf(c)
	if len(x.Claims) == 0 && len(x.ID) == 0 {
		return answered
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
	call.MetaOf(c).Report = b.add(u)
	return answered
}

// hasRoom reports whether the backlog has room for another report, and the leader probably too.
// The leader records a report whatever its bounds, so they are applied here.
func (a *Admitter) hasRoom(c *call.Call, b *Backlog) bool {
	cfg := a.Tx.Config
	if b.full() {
		return false
	}
	if cfg.DiskLow != nil && cfg.DiskLow() {
		return false
	}
	if len(c.ID) > 0 && a.Taker.IDs(c.Owner)+len(b.reports) >= cfg.MaxIDs {
		return false
	}
	return cfg.MaxMemory <= 0 || a.Tx.Table.Used()+int64(b.bytes) < cfg.MaxMemory-state.MemoryReserve(cfg.MaxMemory)
}

// admitStep sets s.After, and adds the step's charges to u. A rule that is not enforced has no share
// and no margin.
func (a *Admitter) admitStep(s *check.Step, percent int64, b *Backlog, u *unconfirmed) Cause {
	s.After = s.Before
	if !s.Before.Allowed {
		return answered
	}
	s.After = call.NoLimit
	tx, enforced := a.Tx, s.Mode == policy.Enforce
	for i := range s.InForce {
		l := &s.InForce[i]
		counter := string(record.AppendBytes(nil, s.Key)) + string(l.Ident())
		share, own := policy.ShareOf(l, percent), b.units[counter]+u.unitsOf(counter)
		if enforced && s.Cost > share-own {
			return causeShare
		}
		var v algo.Verdict
		var e algo.Effect
		a.Counters.View(s.CounterKey, l, func(stored algo.State) {
			l.Apply(&v, &e, stored, &algo.Request{Now: tx.Now, Offset: tx.Offset, Cost: s.Cost + own}, tx.Scratch)
		})
		if !v.Allowed { // unconfirmed units may have refilled, so only the leader can tell whether a flag is due
			return causeMargin
		}
		if enforced && v.Remaining < share {
			return causeMargin
		}
		if most := tx.Config.MaxLogEntries; l.Algorithm == algo.Log && l.Burst > int64(most) && e.Entries+len(b.reports) > most {
			return causeFull
		}
		a.Counters.Held(s.CounterKey, l.HeldIdent()) // for MetHold
		s.Merge(&s.After, l, &v, tx.Date())
		u.charges = append(u.charges, counted{counter, s.Cost})
	}
	return answered
}

// reportOf describes an admitted check as a hold that is to be committed.
func (a *Admitter) reportOf(c *call.Call) *record.Report {
	x := &record.Report{
		Hold:       record.Hold{Until: a.Tx.Now, Policy: c.Body.Check.Policy},
		Owner:      uint64(c.Owner),
		IDTTL:      int64(call.IDTTL(c, a.Tx.Config.IDTTL)),
		Refundable: call.PlanningOf(c).Policy.Refunds && len(c.ID) > 0,
	}
	a.Tx.Turn.Version = fsm.VersionLedger // which a regional policy needs
	usesID := x.Refundable
	steps := a.Checker.Steps()
	for i := range steps {
		s := &steps[i]
		cl := a.claimOf(s)
		counts, bills := cl.Limits != nil, cl.Bill.Keep > 0
		if s.Cost > 0 && (counts || bills || s.Rule.Profiled()) {
			x.Claims = append(x.Claims, cl)
			usesID = usesID || bills || (counts && !cl.Optional)
		}
	}
	if usesID && len(c.ID) > 0 {
		x.ID = c.ID
		x.IDNS = c.NS
		x.Digest = call.Digest(c)
		x.Answer = call.AppendAnswer(nil, c)
	}
	return x
}

func (a *Admitter) claimOf(s *check.Step) record.Claim {
	cl := record.Claim{Key: s.Key, Units: s.Cost, Optional: s.Mode != policy.Enforce, Origin: s.Origin()}
	for j, l := range slices.Concat(s.InForce, s.Counting) {
		held := record.HeldLimit{Limit: l, Units: s.Cost, Counting: j >= len(s.InForce)}
		if l.Algorithm == algo.Fixed { // the end of its window, in cluster time
			held.Epoch = uint64(a.Counters.Period(s.CounterKey, &l).End - a.Tx.Offset)
		}
		if s.Before.Allowed {
			cl.Limits = append(cl.Limits, held)
		}
	}
	if a.Checker.Bills(s) {
		cl.Bill = a.Checker.LastingBill(s)
	}
	return cl
}

// idName cannot be a rule's key, none of which begins with this byte.
func idName(c *call.Call) string { return string([]byte{0xff, c.NS}) + string(c.ID) }
