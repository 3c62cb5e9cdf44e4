package limiter

import (
	"maps"
	"sync"
	"sync/atomic"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/traffic"
)

// Stats are counters since the start of this node. Calls are counted on the node
// that a client asked; rounds on the leader.
type Stats struct {
	Allowed, Denied, DeniedLocal              uint64
	Busy, TryAgain, InDoubt, ClusterDown, OOM uint64
	Keys                                      uint64 // records in the table
	TableBytes                                int64
	Rounds, RoundCalls                        uint64
	Overruns, LateCommits                     uint64 // commits above the held amount, and after expiry
	ChargedOnExpiry                           uint64 // holds that this node, as the leader, committed because nobody settled them
	Leases, LeasedUnits                       uint64 // grants, without repeats
	Unrecorded                                uint64 // units that no total had room for, or that on_error answered
	Waiters                                   int    // calls that are waiting for admission now
	Async                                     AsyncStats
	Regional                                  RegionalStats
}

type counters struct {
	allowed, denied, deniedLocal atomic.Uint64
	others                       atomic.Uint64 // answers that neither allow nor deny
	commands                     atomic.Uint64 // scripts and data commands that have run
	degraded                     atomic.Uint64 // answers by on_error
	chargedOnExpiry              atomic.Uint64
	status                       [call.Statuses]atomic.Uint64
	ops                          call.Counters
}

// count adds the answers of a chunk, and reports whether it has denials and checks.
func (s *counters) count(calls []Call) (denials, checks bool) {
	var allowed, denied, local, others, commands uint64
	for i := range calls {
		c := &calls[i]
		switch checks = checks || c.Op == Check; {
		case c.Status != OK:
			s.status[c.Status].Add(1)
		case c.Op == Exec:
			d, k := s.count(call.SubCalls(c))
			denials, checks = denials || d, checks || k
		case !c.Decides():
			others += oneIf(c.Op != Command || c.Body.Reply.Type != ReplyError) // the front end counts errors
			commands += oneIf(traffic.IsCommand(c))
			s.ops.Count(c)
		case c.Verdict.Allowed:
			allowed++
			s.ops.Count(c)
		default:
			denied++
			local += oneIf(call.TakeLocalDenial(c))
		}
	}
	if allowed > 0 {
		s.allowed.Add(allowed)
	}
	if others > 0 {
		s.others.Add(others)
	}
	if commands > 0 {
		s.commands.Add(commands)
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
	led := l.rounds.Stats()
	return Stats{
		Overruns: s.ops.Overruns.Load(), LateCommits: s.ops.LateCommits.Load(), Waiters: l.waiters.slots.Len(),
		Leases: s.ops.Leases.Load(), LeasedUnits: s.ops.LeasedUnits.Load(), Unrecorded: l.engine.Unrecorded(),
		Allowed: s.allowed.Load(), Denied: s.denied.Load(), DeniedLocal: s.deniedLocal.Load(),
		Busy: s.status[Busy].Load(), TryAgain: s.status[TryAgain].Load(), InDoubt: s.status[InDoubt].Load(),
		ClusterDown: s.status[ClusterDown].Load(), OOM: s.status[OOM].Load(),
		Keys: uint64(keys), TableBytes: tab.Bytes(), ChargedOnExpiry: s.chargedOnExpiry.Load(),
		Rounds: led.Rounds, RoundCalls: led.Calls, Async: led.Async, Regional: l.regionalStats(),
	}
}

func oneIf(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// HistorySeconds is how long a node remembers its decisions per second.
const HistorySeconds = 900

// History is a node's decisions in each second, oldest first. It does not reach back before
// the node's start.
type History struct {
	Allowed []uint64 `json:"allowed"`
	Denied  []uint64 `json:"denied"`

	Commands []uint64 `json:"commands"` // scripts and data commands; nil from an older release
}

// timeline notes the node's counters at the first call of each second, so it needs no timer.
type timeline struct {
	second atomic.Int64 // of the last mark
	mu     sync.Mutex
	marks  [HistorySeconds + 4]timelineMark
}

type timelineMark struct{ allowed, denied, commands uint64 }

// second converts a value of l.clock.Now to Unix time, unaffected by later steps of the wall clock.
func (l *Limiter) second(now int64) int64 { return (l.clock.Start.UnixNano() + now) / 1e9 }

func (t *timeline) mark(second int64, c *counters) {
	if second <= t.second.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	size := int64(len(t.marks))
	mark := timelineMark{allowed: c.allowed.Load(), denied: c.denied.Load(), commands: c.commands.Load()}
	for s := max(t.second.Load(), second-size) + 1; s <= second; s++ {
		t.marks[s%size] = mark
		t.second.Store(s)
	}
}

// history returns the seconds from started up to until, which is the asking node's time. If
// the clocks disagree it ends at this node's present instead, so that the series still line up.
func (t *timeline) history(started, until int64) (h History) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.second.Load(); until > now || until < now-3 {
		until = now
	}
	size := int64(len(t.marks))
	for s := max(started, until-HistorySeconds); s < until; s++ {
		from, to := t.marks[s%size], t.marks[(s+1)%size]
		h.Allowed, h.Denied = append(h.Allowed, to.allowed-from.allowed), append(h.Denied, to.denied-from.denied)
		h.Commands = append(h.Commands, to.commands-from.commands)
	}
	return h
}

func (a *activity) copyPolicies() map[string]*PolicyStats {
	all := make(map[string]*PolicyStats, len(a.policies))
	for name, s := range a.policies {
		x := *s
		x.Rules = maps.Clone(s.Rules)
		all[name] = &x
	}
	return all
}

// recent returns the counts of the policies that were used in this TopWindow or the last.
func (a *activity) recent(now int64) map[string]PolicyStats {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.turnOver(now)
	all := map[string]PolicyStats{}
	for name, s := range a.copyPolicies() {
		if before := a.baseline[1][name]; before != nil {
			s.combine(before, func(x, y uint64) uint64 { return x - y })
		}
		if s.Allowed+s.Denied+s.Invalid+s.Errors > 0 {
			all[name] = *s
		}
	}
	return all
}

// Add adds the counts of o, without its latencies.
func (s *PolicyStats) Add(o PolicyStats) { s.combine(&o, func(x, y uint64) uint64 { return x + y }) }

func (s *PolicyStats) combine(o *PolicyStats, op func(x, y uint64) uint64) {
	s.Allowed, s.Denied, s.Exempt = op(s.Allowed, o.Allowed), op(s.Denied, o.Denied), op(s.Exempt, o.Exempt)
	s.Degraded, s.Invalid, s.Errors = op(s.Degraded, o.Degraded), op(s.Invalid, o.Invalid), op(s.Errors, o.Errors)
	if s.Rules == nil {
		s.Rules = map[string]RuleStats{}
	}
	for name, y := range o.Rules {
		x := s.Rules[name]
		s.Rules[name] = RuleStats{op(x.Allowed, y.Allowed), op(x.Denied, y.Denied), op(x.Shadow, y.Shadow), op(x.Flagged, y.Flagged)}
	}
}
