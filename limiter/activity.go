package limiter

import (
	"hash/maphash"
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"limitd/internal/base/topk"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/traffic"
)

// PolicyStats counts the checks of one policy that clients sent to a node. Peeks count only
// if they fail.
type PolicyStats struct {
	Allowed  uint64 `json:"allowed"` // including Exempt
	Denied   uint64 `json:"denied"`
	Exempt   uint64 `json:"exempt"`
	Degraded uint64 `json:"degraded"` // allowed or denied without the cluster
	Invalid  uint64 `json:"invalid"`  // refused for their attributes, ID or hold name
	Errors   uint64 `json:"errors"`   // not decided

	Rules map[string]RuleStats `json:"rules"`

	Latency    [len(LatencyBounds) + 1]uint64 `json:"-"` // checks by duration; not cumulative
	LatencySum time.Duration                  `json:"-"`

	name string
}

// RuleStats counts the checks whose reply named a rule, and its would-be denials.
type RuleStats struct {
	Allowed uint64 `json:"allowed"`
	Denied  uint64 `json:"denied"`
	Shadow  uint64 `json:"shadow"`
	Flagged uint64 `json:"flagged"`
}

// LatencyBounds are the upper bounds of PolicyStats.Latency.
var LatencyBounds = [...]time.Duration{100e3, 1e6, 2.5e6, 5e6, 10e6, 25e6, 100e6, 250e6, 1e9}

// TopWindow is how often the counts of denied keys turn over. A report covers the current
// window and the one before.
const TopWindow = traffic.Window

// activity holds a node's counts by policy, rule and key.
type activity struct {
	mu       sync.Mutex
	policies map[string]*PolicyStats
	doc      *policy.Document // what policies was last pruned for
	window   int64
	denied   [2]*deniedKeys // of this window and the previous one; may be nil
	purges   uint64         // what denied was last cleared for

	baseline [2]map[string]*PolicyStats // policies at the start of those windows
	timeline timeline
}

type deniedKeys struct {
	plain    topk.Counter[uint8] // by namespace
	enforced topk.Counter[ruleName]
	shadow   topk.Counter[ruleName] // and flag
}

type ruleName struct {
	policy, rule string
	mode         policy.Mode
}

var topSeed = maphash.MakeSeed()

// count records the answers of a chunk that arrived at began.
func (l *Limiter) count(calls []Call, began int64) {
	l.activity.timeline.mark(l.second(began), &l.stats)
	denials, checks := l.stats.count(calls)
	l.keyTraffic.Record(calls, denials, began)
	if !denials && !checks {
		return
	}
	var doc *policy.Document
	if checks {
		doc = l.RecentPolicies()
	}
	a := &l.activity
	a.mu.Lock()
	defer a.mu.Unlock()
	now := l.clock.Now()
	if a.turnOver(now); checks {
		a.prune(doc)
	}
	a.count(calls, time.Duration(now-began))
}

func (a *activity) turnOver(now int64) {
	switch window := now / int64(TopWindow); {
	case window == a.window+1:
		a.window, a.denied = window, [2]*deniedKeys{nil, a.denied[0]}
		a.baseline[0], a.baseline[1] = a.copyPolicies(), a.baseline[0]
	case window > a.window:
		a.window, a.denied = window, [2]*deniedKeys{}
		a.baseline[0] = a.copyPolicies()
		a.baseline[1] = a.baseline[0]
	}
}

func (a *activity) keys() *deniedKeys {
	if a.denied[0] == nil {
		a.denied[0] = &deniedKeys{}
	}
	return a.denied[0]
}

// prune forgets the policies and rules that the document no longer has.
func (a *activity) prune(doc *policy.Document) {
	if a.doc == doc {
		return
	}
	a.doc = doc
	for _, policies := range append(a.baseline[:], a.policies) {
		pruneStats(policies, doc)
	}
}

func pruneStats(policies map[string]*PolicyStats, doc *policy.Document) {
	for name, s := range policies {
		if p := doc.Policies[name]; p == nil {
			delete(policies, name)
		} else {
			maps.DeleteFunc(s.Rules, func(rule string, _ RuleStats) bool {
				return !slices.ContainsFunc(p.Rules, func(r *policy.Rule) bool { return r.Name == rule })
			})
		}
	}
}

func (a *activity) count(calls []Call, took time.Duration) {
	for i := range calls {
		switch c := &calls[i]; {
		case c.Op == Check:
			a.countCheck(c, took)
		case c.Status != OK:
		case c.Op == Exec:
			a.count(call.SubCalls(c), took)
		case c.Decides() && !c.Verdict.Allowed && !c.ReadOnly() && c.Cost >= 0:
			key, _ := call.Denier(c)
			a.keys().plain.Add(maphash.Bytes(topSeed, key)+uint64(c.NS), c.NS, key)
		}
	}
}

func (a *activity) countCheck(c *Call, took time.Duration) {
	k := c.Body.Check
	// A name counts only if the leader or this node knows it, so clients cannot add labels.
	if c.Status == OK && c.Peek || c.Status != OK && a.doc.Policies[string(k.Policy)] == nil {
		return
	}
	s := a.policies[string(k.Policy)]
	if s == nil {
		s = &PolicyStats{name: string(k.Policy), Rules: map[string]RuleStats{}}
		a.policies[s.name] = s
	}
	s.Latency[sort.Search(len(LatencyBounds), func(i int) bool { return took <= LatencyBounds[i] })]++
	s.LatencySum += took
	switch {
	case c.Status == Invalid || c.Status == IDTaken || c.Status == HoldTaken:
		s.Invalid++
		return
	case c.Status != OK:
		s.Errors++
		return
	case k.Allowed:
		s.Allowed++
		s.addRule(k.Rule, RuleStats{Allowed: 1})
	default:
		s.Denied++
		s.addRule(k.Rule, RuleStats{Denied: 1})
		ruleName{s.name, k.Rule, policy.Enforce}.count(&a.keys().enforced, k.Key)
	}
	s.Exempt += oneIf(k.Reason == policy.Exempt)
	s.Degraded += oneIf(k.Reason == policy.Degraded)
	for _, h := range k.Hits {
		s.addRule(h.Rule, RuleStats{Shadow: oneIf(h.Mode == policy.Shadow), Flagged: oneIf(h.Mode == policy.Flag)})
		ruleName{s.name, h.Rule, h.Mode}.count(&a.keys().shadow, h.Key)
	}
}

func (n ruleName) count(in *topk.Counter[ruleName], key []byte) {
	in.Add(maphash.Bytes(topSeed, key)^maphash.Comparable(topSeed, n), n, key)
}

func (s *PolicyStats) addRule(name string, x RuleStats) {
	if r := s.Rules[name]; name != "" {
		s.Rules[name] = RuleStats{r.Allowed + x.Allowed, r.Denied + x.Denied, r.Shadow + x.Shadow, r.Flagged + x.Flagged}
	}
}

// PolicyStats returns this node's counters for the policies that have been used.
func (l *Limiter) PolicyStats() map[string]PolicyStats {
	l.activity.mu.Lock()
	defer l.activity.mu.Unlock()
	all := map[string]PolicyStats{}
	for name, s := range l.activity.copyPolicies() {
		all[name] = *s
	}
	return all
}
