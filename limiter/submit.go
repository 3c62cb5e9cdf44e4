package limiter

import (
	"limitd/fsm"
	"limitd/limiter/internal/call"
)

// submitSupported has the leader decide the calls that the cluster's feature level supports. It refuses
// the others here, because an older leader would refuse the whole batch for one such call.
func (l *Limiter) submitSupported(chunk *Chunk, calls []Call) {
	timeout := l.timeoutOf(chunk)
	deadline := l.clock.After(timeout)
	patience := timeout // for what comes before Submit
	if l.sender.InOutage(chunk.Attempt) {
		patience = 0
	}
	behind := l.followReports(calls, patience/2) // on a regional node, a call must not overtake earlier admissions
	if behind != OK {
		call.FailAll(calls, behind)
		return
	}
	version, first := l.node.EntryVersion(), 0
	for version < fsm.ReadsEntry && first < len(calls) && call.Level(&calls[first]) <= version {
		first++
	}
	if version >= fsm.ReadsEntry || first == len(calls) {
		l.sender.Submit(chunk.client(), calls, deadline)
		return
	}
	refusal := NeedsUpgrade
	if !l.node.Leading() && !l.node.AwaitLeader(min(l.cfg.LeaderWait, patience)) {
		refusal = ClusterDown // this node may simply not have heard from the others yet
	} else if !l.node.Leading() && version == 1 && l.f.Applied() == 0 {
		refusal = Loading // a joining node knows the leader before it knows the members' versions
	}
	version = l.node.EntryVersion()
	var known []Call
	var places []int
	for i := range calls {
		switch c := &calls[i]; {
		case call.Level(c) <= version:
			known, places = append(known, *c), append(places, i)
		case l.engine.DenyZeroLimit(c, l.looksAt()): // an error would make callers that fail open admit it
		default:
			c.Status = refusal
		}
	}
	if len(known) > 0 {
		l.sender.Submit(chunk.client(), known, deadline)
	}
	for i, place := range places {
		calls[place] = known[i]
	}
}
