package limiter

import "sync/atomic"

// Stats are counters since the start of this node. Calls are counted on the node
// that a client asked; rounds on the leader.
type Stats struct {
	Allowed, Denied, DeniedLocal              uint64
	Busy, TryAgain, InDoubt, ClusterDown, OOM uint64
	Keys                                      uint64 // records in the table
	TableBytes                                int64
	Rounds, RoundCalls                        uint64
	Overruns, LateCommits                     uint64 // commits above the held amount, and after expiry
	Leases, LeasedUnits                       uint64 // grants, without repeats
	Waiters                                   int    // calls that are waiting for admission now
}

type counters struct {
	allowed, denied, deniedLocal atomic.Uint64
	status                       [statuses]atomic.Uint64
	rounds, roundCalls           atomic.Uint64
	ops                          opCounters
}

// count adds the answers of a chunk, and reports whether it has denials and checks.
func (s *counters) count(calls []Call) (denials, checks bool) {
	var allowed, denied, local uint64
	for i := range calls {
		c := &calls[i]
		switch checks = checks || c.Op == Check; {
		case c.Status != OK:
			s.status[c.Status].Add(1)
		case c.Op == Exec:
			d, k := s.count(c.sub())
			denials, checks = denials || d, checks || k
		case !c.Decides():
			s.ops.count(c)
		case c.Verdict.Allowed:
			allowed++
			s.ops.count(c)
		default:
			denied++
			local, c.deniedLocally = local+uint64(oneIf(c.deniedLocally)), false
		}
	}
	if allowed > 0 {
		s.allowed.Add(allowed)
	}
	if denied > 0 {
		s.denied.Add(denied)
		s.deniedLocal.Add(local)
	}
	return denials || denied > 0, checks
}

// Stats returns the counters.
func (l *Limiter) Stats() Stats {
	s, tab := &l.stats, l.f.Table()
	keys := 0
	for ns := uint8(0); ns < Namespaces; ns++ {
		keys += tab.Len(ns)
	}
	return Stats{
		Overruns: s.ops.Overruns.Load(), LateCommits: s.ops.LateCommits.Load(), Waiters: l.waiters.slots.Len(),
		Leases: s.ops.Leases.Load(), LeasedUnits: s.ops.LeasedUnits.Load(),
		Allowed: s.allowed.Load(), Denied: s.denied.Load(), DeniedLocal: s.deniedLocal.Load(),
		Busy: s.status[Busy].Load(), TryAgain: s.status[TryAgain].Load(), InDoubt: s.status[InDoubt].Load(),
		ClusterDown: s.status[ClusterDown].Load(), OOM: s.status[OOM].Load(),
		Keys: uint64(keys), TableBytes: tab.Bytes(),
		Rounds: s.rounds.Load(), RoundCalls: s.roundCalls.Load(),
	}
}
