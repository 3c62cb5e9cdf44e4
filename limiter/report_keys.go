package limiter

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"limitd/limiter/internal/call"
)

// This file has the part of a report that comes from package traffic.

// keyReportTimeout bounds how long a silent node delays each step of a search.
const keyReportTimeout = 500 * time.Millisecond

// KeyReport is what one node's calls tell about a plain key.
type KeyReport struct {
	Calls  int64
	Limits []LimitReport
}

// LimitReport is the present state of a key under a limit that was recently applied to it. It has
// durations instead of times, because the nodes' clocks may differ.
type LimitReport struct {
	Subkey              []byte
	Capacity, Remaining int64
	Age                 time.Duration // of the last call
	Denied              bool
	DeniedFor           time.Duration
}

// DescribeKeys describes those of the keys that exist on this node, with their traffic at all nodes. It
// also returns the nodes that gave no report.
func (l *Limiter) DescribeKeys(ns uint8, names [][]byte) (keys []Key, missing []string) {
	keys = []Key{}
	if len(names) == 0 {
		return keys, nil
	}
	report := l.gather(ReportQuery{NS: ns, About: names}, keyReportTimeout)
	missing = report.Unreachable
	for id, n := range report.Nodes {
		if len(n.About) != len(names) { // it runs an older release, or is behind
			missing = append(missing, id)
			delete(report.Nodes, id)
		}
	}
	slices.Sort(missing)
	lister := l.listing()
	for i, name := range names {
		key, exists := lister.Key(ns, name)
		if !exists {
			continue
		}
		var limits []LimitReport
		for _, n := range report.Nodes {
			key.Calls += n.About[i].Calls
			limits = append(limits, n.About[i].Limits...)
		}
		addLimitReports(&key, limits, time.Now())
		keys = append(keys, key)
	}
	return keys, missing
}

// addLimitReports gives each limit of a key the capacity of its latest call, and the key its longest run of denials.
func addLimitReports(key *Key, reports []LimitReport, now time.Time) {
	for i := range key.Value.Limits {
		l := &key.Value.Limits[i]
		own := slices.DeleteFunc(slices.Clone(reports), func(r LimitReport) bool { return string(r.Subkey) != l.Subkey })
		if len(own) == 0 {
			continue
		}
		latest := slices.MinFunc(own, func(a, b LimitReport) int { return cmp.Compare(a.Age, b.Age) })
		l.Capacity = latest.Capacity
		l.Remaining = latest.Remaining
		for _, r := range own {
			if !r.Denied || r.Capacity != latest.Capacity { // the caller has got another limit since
				continue
			}
			since := now.Add(-r.DeniedFor).Truncate(time.Second).UTC()
			if key.DeniedSince == nil || since.Before(*key.DeniedSince) {
				key.DeniedSince = &since
			}
		}
	}
}

// reportOnKeys returns a report for each key, or none if this node's table may be far behind.
func (l *Limiter) reportOnKeys(ns uint8, names [][]byte) []KeyReport {
	if ns >= Namespaces || !l.Current() {
		return nil
	}
	lister, now := l.listing(), l.clock.Now()
	reports := make([]KeyReport, len(names))
	for i, name := range names {
		reports[i].Calls = l.keyTraffic.Calls(ns, name, now)
		for _, last := range l.keyTraffic.Limits(ns, name) {
			v := lister.Peek(ns, name, &last.Limit, last.Cost)
			since, denied := last.DeniedSince(&v, now)
			reports[i].Limits = append(reports[i].Limits, LimitReport{
				Subkey: last.Limit.Ident(), Capacity: v.Limit, Remaining: v.Remaining,
				Age: time.Duration(now - last.At), Denied: denied, DeniedFor: time.Duration(now - since),
			})
		}
	}
	return reports
}

// busiest adds up equal keys, and returns the MaxTop with the most calls.
func busiest(all []KeyCalls) []KeyCalls {
	return topOf(all,
		func(a, b KeyCalls) int { return cmp.Or(cmp.Compare(a.NS, b.NS), bytes.Compare(a.Key, b.Key)) },
		func(sum *KeyCalls, k KeyCalls) { sum.Calls += k.Calls },
		func(k KeyCalls) int64 { return k.Calls })
}

// costliest adds up equal scripts, and sorts them by their time.
func costliest(all []Script) []Script {
	return topOf(all,
		func(a, b Script) int { return cmp.Compare(a.SHA, b.SHA) },
		func(sum *Script, s Script) { sum.Add(s.Runs) },
		func(s Script) int64 { return s.Nanos })
}

// BusiestKeys returns the visible keys that this node's clients have named most often, in all namespaces.
func (l *Limiter) BusiestKeys(visible func(key []byte) bool) []KeyCalls {
	return busiest(slices.DeleteFunc(l.keyTraffic.Counted(l.clock.Now()), func(k KeyCalls) bool { return !visible(k.Key) }))
}

// Scripts returns those that this node has recently run as the leader.
func (l *Limiter) Scripts() []Script { return l.scriptTraffic.Recent(l.clock.Now()) }

// scriptObserver passes what scripts do to the node's traffic.
type scriptObserver struct{ l *Limiter }

func (o scriptObserver) Ran(sha []byte, excerpt string, took time.Duration, failed bool) {
	o.l.scriptTraffic.Record(sha, excerpt, took, failed, o.l.clock.Now())
}

func (o scriptObserver) Decided(c *call.Call) { o.l.keyTraffic.RecordInScript(c, o.l.clock.Now()) }
