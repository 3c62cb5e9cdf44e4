//go:build sick

package sick

import (
	"slices"
	"testing"
	"time"
)

const (
	// An outage is known after 2.5 s without a leader. A leader that has lost its followers first takes
	// about a second to step down.
	outageKnown = 2500*ms + 1250*ms
	atOnce      = 10 * ms
	fullRate    = 5 * time.Second // after the outage begins
	limitsAgain = 2 * time.Second // after it ends
)

type quorumLoss struct {
	name      string
	fault     fault
	victims   []int // 0 is the leader
	reachable []int // the nodes that get direct clients
}

// Without a quorum, calls fail at once, so applications that fail open serve their full rate.
func TestNoQuorum(t *testing.T) {
	for _, q := range []quorumLoss{
		{"two-killed", killed, []int{0, 1}, []int{2}},
		{"followers-killed", killed, []int{1, 2}, []int{0}},
		{"all-killed", killed, []int{0, 1, 2}, nil},
		{"two-silenced", silenced, []int{0, 1}, []int{2}},
		{"all-silenced", silenced, []int{0, 1, 2}, nil},
		{"disks-stalled", stalledDisk, []int{0, 1, 2}, []int{0, 1}},
	} {
		t.Run(q.name, q.test)
	}
}

func (q quorumLoss) test(t *testing.T) {
	c := startCluster(t, q.fault.needs)
	ioredis := startIORedis(c)
	apps, control := startApps(c)
	nodes := c.leaderFirst()
	closed := []load{ioredis}
	var open []load
	for _, n := range pick(nodes, q.reachable) {
		closed = append(closed, startDirectChecks(c, n, "closed")...)
		open = append(open, startDirectChecks(c, n, "open")...)
	}
	if len(q.reachable) > 0 { // Only a node knows the policies.
		open = append(open, startProxyChecks(c, "open"))
	}
	before := observeNormal()
	down := observe(c.inject(q.fault, pick(nodes, q.victims)...), *outage)
	time.Sleep(100 * ms) // so that the last calls of the outage end before it does
	c.heal()
	healed := time.Now()
	c.leader()
	t.Logf("healed at %s; a leader was ready after %v", healed.Format("15:04:05.000"), time.Since(healed).Round(ms))
	observe(healed, limitsAgain+3*time.Second)

	for _, l := range slices.Concat(apps, open, closed) {
		last := l.finish().except(admitted, denied).lastAfter(healed)
		t.Logf("%s: limits again after %v", l.name, last)
		if last > limitsAgain {
			t.Errorf("%s: a request got no decision %v after the quorum's return, want at most %v", l.name, last, limitsAgain)
		}
	}
	for _, app := range apps {
		checkOutcomes(t, app.name, app.finish(), admitted, denied, failedOpen)
		// An application that served less than its full rate would have a growing queue.
		control.checkRecovery(app, before, down.from, span{down.from.Add(fullRate), down.to})
		checkCount(c, app)
	}
	checkCount(c, ioredis)
	for _, l := range closed {
		checkAnswersAtOnce(control, l, down, unavailable, inDoubt)
	}
	for _, l := range open {
		checkAnswersAtOnce(control, l, down, admitted, failedOpen)
	}
}

// checkAnswersAtOnce checks the calls of an outage from the time when it is known.
func checkAnswersAtOnce(c control, l load, down span, allowed ...outcome) {
	known := span{down.from.Add(outageKnown), down.to}
	all := l.finish().during(down)
	c.t.Logf("%s: p99 %v once the outage is known; last call above 100ms at %v; %v",
		l.name, all.during(known).percentile(99), all.slowerThan(100*ms).lastAfter(down.from), all)
	c.checkP99(l, known, atOnce)
	checkOutcomes(c.t, l.name, all.during(known), allowed...)
}

func pick(nodes []node, indexes []int) (picked []node) {
	for _, i := range indexes {
		picked = append(picked, nodes[i])
	}
	return picked
}
