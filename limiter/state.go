package limiter

import (
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/listing"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/take"
)

// Size is the number of records of a namespace on this node, expired ones
// that are not yet dropped included.
func (l *Limiter) Size(ns uint8) int { return l.f.Table().Len(ns) }

// Scan returns about count keys of ns that hold state on this node, from cursor
// on, and the next cursor; 0 ends the iteration.
func (l *Limiter) Scan(ns uint8, cursor uint64, count int) ([][]byte, uint64) {
	return l.f.Table().ScanRedis(ns, cursor, count, l.looksAt(), l.node.EntryVersion())
}

// looksAt is the cluster time by which this node tells what it holds.
func (l *Limiter) looksAt() int64 {
	if now, ok := l.node.Touch(); ok {
		return now
	}
	return l.f.Time()
}

// Memory is about the bytes that a key takes in the table of this node; 0 if it holds no state.
func (l *Limiter) Memory(ns uint8, key []byte) int64 {
	return take.Memory(l.f.Table(), ns, key, l.looksAt())
}

// TypeOf is the reply of TYPE from this node's state.
func (l *Limiter) TypeOf(ns uint8, key []byte) string { return l.engine.TypeOf(ns, key, l.looksAt()) }

// Budgets returns, from this node's state, the budgets that all callers share.
func (l *Limiter) Budgets() []BudgetState { return l.engine.Listing(l.looksAt()).Budgets() }

// LastBackup returns the cluster time of the newest confirmed backup in this node's state, or 0.
func (l *Limiter) LastBackup() int64 { return l.engine.Listing(l.looksAt()).LastBackup() }

// Switches returns the record of the mirror's switches in this node's state, or nil.
func (l *Limiter) Switches() []byte {
	t := l.f.Table()
	b, _, _ := t.Get(t.Hash(record.SystemSpace, nil), record.SystemSpace, nil, record.SwitchesSubkey, nil)
	return b
}

// Overrides returns up to about 1,000 overrides of a policy from this node's state, and the
// next cursor, as Scan does. If p is nil, it lists those of all policies.
func (l *Limiter) Overrides(p *policy.Policy, cursor uint64) ([]Override, uint64) {
	return l.listing().Overrides(p, cursor)
}

// listsAt is looksAt for a listing. It first waits a moment until this node has applied the
// administration that it has answered.
func (l *Limiter) listsAt() int64 {
	fence := l.sender.Fence() // scripts raise it all the time
	for end := l.clock.After(l.cfg.LeaderWait); fence > l.f.Applied() && l.clock.Now() < end; {
		time.Sleep(time.Millisecond)
	}
	return l.looksAt()
}

func (l *Limiter) listing() *listing.Lister { return l.engine.Listing(l.listsAt()) }

// OverridesOn returns one caller's overrides under a policy.
func (l *Limiter) OverridesOn(p *policy.Policy, attrs []policy.Attr) []Override {
	return l.listing().OverridesOn(p, attrs)
}

// Bans returns a page of the bans of all policies, and the next cursor, as Scan does.
func (l *Limiter) Bans(cursor uint64) ([]Ban, uint64) { return l.listing().Bans(cursor) }

// BansOn returns the bans of all policies that match one of the attributes.
func (l *Limiter) BansOn(attrs []policy.Attr) []Ban { return l.listing().BansOn(attrs) }

// Usage returns a page of a policy's usage, and the next cursor, as Scan does.
func (l *Limiter) Usage(p *policy.Policy, q UsageQuery) ([]Usage, uint64, error) {
	return l.listing().Usage(p, q, l.f.Time())
}

// Denying returns, from this node's state, the rules of a policy that deny a caller's cheapest call.
func (l *Limiter) Denying(p *policy.Policy, attrs []policy.Attr) ([]Outlook, error) {
	return l.listing().Denying(p, attrs)
}

// Holds returns a page of the live holds on a key of ns, and the next cursor, as Scan does.
func (l *Limiter) Holds(ns uint8, key []byte, cursor uint64) ([]LiveHold, uint64) {
	return l.listing().Holds(ns, key, cursor)
}

// HoldsOfRule is Holds for a key from [policy.Policy.KeyOf].
func (l *Limiter) HoldsOfRule(key []byte, cursor uint64) ([]LiveHold, uint64) {
	return l.listing().HoldsOfRule(key, cursor)
}

// LastEvent is the ID of the newest event that this node has applied.
func (l *Limiter) LastEvent() int64 { return l.engine.Events().Last() }

// Current reports whether this node has a read lease, so that its listings are recent.
func (l *Limiter) Current() bool {
	_, ok := l.node.Touch()
	return ok
}

// Policies returns the document that this node has applied, and its version. It waits if
// that is being compiled.
func (l *Limiter) Policies() (*policy.Document, int64) { return l.engine.Policies() }

// RecentPolicies is Policies for the path of a check. While a large document is being
// compiled, it returns the one before.
func (l *Limiter) RecentPolicies() *policy.Document { return l.engine.RecentPolicies() }

// CheckDocument compiles a policy document, so that applying it need not. The error is a
// policy.Problems.
func (l *Limiter) CheckDocument(text []byte) error { return l.engine.CheckDocument(text) }

// CheckProposal is CheckDocument for a CommandPolicySet.
func (l *Limiter) CheckProposal(c *Call) error { return l.engine.CheckProposal(c) }

// Parse reads a limit expression, from memory if it was read before.
func (l *Limiter) Parse(expr []byte) (algo.Limit, error) { return l.engine.Limits.Parse(expr) }
