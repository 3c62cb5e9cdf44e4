package limiter

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"limitd/internal/base/glob"
	"limitd/internal/policy"
)

// MaxTop is the most keys that a report lists.
const MaxTop = 500

// ReportQuery selects what a report covers. Each node filters before it picks its top keys.
type ReportQuery struct {
	NS       uint8    // of plain keys
	Keys     []string // globs of the plain keys to include
	Policies []string // globs of the policies to include
	Counters bool     // include the history, the counters of the policies, the busiest keys and the scripts
	Stored   bool     `json:",omitempty"` // the report has only the busiest keys that exist in NS
	About    [][]byte `json:",omitempty"` // if set, the report has only the traffic of these plain keys
	Until    int64    // set by Report
}

// Report is the activity of the whole cluster.
type Report struct {
	Nodes       map[string]NodeReport // by ID; without Top, Busiest and Scripts
	Unreachable []string
	Until       int64       // the Unix second at which each History ends
	Top         []DeniedKey // most denied first
	Busiest     []KeyCalls  // of all namespaces, most calls first
	Scripts     []Script    // most time first
}

// NodeReport is the activity of one node. Allowed and Denied run from the node's start.
type NodeReport struct {
	Started  int64                  `json:"started"` // ms since 1970
	Allowed  uint64                 `json:"allowed"`
	Denied   uint64                 `json:"denied"`
	Policies map[string]PolicyStats `json:"policies"` // over the same time as Top
	History  History                `json:"history"`
	Top      []DeniedKey            `json:"top,omitempty"`
	Vitals   *Vitals                `json:"vitals,omitempty"` // nil from an older release
	Busiest  []KeyCalls             `json:"busiest,omitempty"`
	Scripts  []Script               `json:"scripts,omitempty"`
	About    []KeyReport            `json:"about,omitempty"`
}

// DeniedKey is a key and a lower bound on its recent denials.
type DeniedKey struct {
	Policy, Rule string // empty for a plain key
	Mode         policy.Mode
	Key          []byte
	Count        int64
}

// Text is a plain key as it is, or the attributes of a policy's key.
func (d *DeniedKey) Text() string {
	if d.Policy == "" {
		return string(d.Key)
	}
	return policy.FormatKey(d.Key)
}

// frameReport is the first byte of a request for a report. The query follows, as JSON.
const frameReport = 0x80

// Report asks every member. It needs no leader.
func (l *Limiter) Report(q ReportQuery) Report { return l.gather(q, l.cfg.RequestTimeout) }

func (l *Limiter) gather(q ReportQuery, timeout time.Duration) Report {
	q.Until = l.second(l.clock.Now())
	all := Report{Until: q.Until, Nodes: map[string]NodeReport{l.cfg.Node: l.report(q)}, Unreachable: []string{}}
	for id, reply := range l.node.Broadcast(append([]byte{frameReport}, encode(q)...), timeout) {
		if n := (NodeReport{}); json.Unmarshal(reply, &n) == nil {
			all.Nodes[id] = n
		} else {
			all.Unreachable = append(all.Unreachable, id)
		}
	}
	for id, n := range all.Nodes {
		all.Top, n.Top = append(all.Top, n.Top...), nil
		all.Busiest = append(all.Busiest, n.Busiest...)
		all.Scripts = append(all.Scripts, n.Scripts...)
		n.Busiest = nil
		n.Scripts = nil
		all.Nodes[id] = n
	}
	slices.Sort(all.Unreachable)
	all.Top = mostDenied(all.Top)
	all.Busiest = busiest(all.Busiest)
	all.Scripts = costliest(all.Scripts)
	return all
}

// encode is for queries and reports, which hold nothing that JSON cannot express.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}

func (l *Limiter) serveReport(query []byte, reply func([]byte)) {
	var q ReportQuery
	if json.Unmarshal(query, &q) != nil {
		reply(nil)
		return
	}
	reply(encode(l.report(q)))
}

func (l *Limiter) report(q ReportQuery) NodeReport {
	if q.About != nil {
		return NodeReport{About: l.reportOnKeys(q.NS, q.About)}
	}
	matches := func(globs []string, s []byte) bool {
		return slices.ContainsFunc(globs, func(g string) bool { return glob.Match([]byte(g), s) })
	}
	visible := func(key []byte) bool { return matches(q.Keys, key) }
	if q.Stored {
		gone := func(k KeyCalls) bool { return k.NS != q.NS || !visible(k.Key) || l.Memory(k.NS, k.Key) == 0 }
		return NodeReport{Busiest: busiest(slices.DeleteFunc(l.keyTraffic.Counted(l.clock.Now()), gone))}
	}
	n := NodeReport{Started: l.clock.Start.UnixMilli(), Allowed: l.stats.allowed.Load(), Denied: l.stats.denied.Load()}
	if q.Counters {
		n.Vitals = l.vitals()
		n.Busiest = l.BusiestKeys(visible)
		n.Scripts = l.Scripts()
		l.activity.timeline.mark(l.second(l.clock.Now()), &l.stats)
		n.History, n.Policies = l.activity.timeline.history(l.second(0), q.Until), l.activity.recent(l.clock.Now())
		maps.DeleteFunc(n.Policies, func(name string, _ PolicyStats) bool { return !matches(q.Policies, []byte(name)) })
	}
	l.forgetPurged()
	n.Top = mostDenied(slices.DeleteFunc(l.activity.deniedKeys(q.NS, l.clock.Now()), func(d DeniedKey) bool {
		return d.Policy == "" && !matches(q.Keys, d.Key) || d.Policy != "" && !matches(q.Policies, []byte(d.Policy))
	}))
	return n
}

// forgetPurged drops, once after each purge, the denied keys of rules that have no records. The nodes
// cannot be told which keys those are, because that would store them again.
func (l *Limiter) forgetPurged() {
	a, purges := &l.activity, l.engine.Events().Purges()
	a.mu.Lock()
	defer a.mu.Unlock()
	if purges == a.purges {
		return
	}
	a.purges = purges
	gone := func(key []byte) bool { return !l.engine.Counts(key, l.f.Time()) }
	for _, keys := range a.denied {
		if keys != nil {
			keys.enforced.Delete(gone)
			keys.shadow.Delete(gone)
		}
	}
}

func (a *activity) deniedKeys(ns uint8, now int64) (all []DeniedKey) {
	add := func(n ruleName, key []byte, count int64) {
		all = append(all, DeniedKey{n.policy, n.rule, n.mode, bytes.Clone(key), count})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.turnOver(now)
	for _, keys := range a.denied {
		if keys == nil {
			continue
		}
		keys.enforced.Each(add)
		keys.shadow.Each(add)
		keys.plain.Each(func(of uint8, key []byte, count int64) {
			if of == ns {
				add(ruleName{}, key, count)
			}
		})
	}
	return all
}

// mostDenied adds up equal keys and returns the MaxTop with the highest counts.
func mostDenied(all []DeniedKey) []DeniedKey {
	byName := func(a, b DeniedKey) int {
		return cmp.Or(cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Mode, b.Mode), bytes.Compare(a.Key, b.Key))
	}
	return topOf(all, byName, func(sum *DeniedKey, d DeniedKey) { sum.Count += d.Count }, func(d DeniedKey) int64 { return d.Count })
}

// topOf adds up the elements that have the same name, and returns the MaxTop heaviest.
func topOf[T any](all []T, byName func(a, b T) int, add func(sum *T, x T), weight func(T) int64) (top []T) {
	slices.SortFunc(all, byName)
	for _, x := range all {
		last := len(top) - 1
		if last >= 0 && byName(top[last], x) == 0 {
			add(&top[last], x)
		} else {
			top = append(top, x)
		}
	}
	slices.SortStableFunc(top, func(a, b T) int { return cmp.Compare(weight(b), weight(a)) })
	return top[:min(len(top), MaxTop)]
}
