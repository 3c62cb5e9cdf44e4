//go:build sick

package sick

import (
	"slices"
	"testing"
	"time"

	"limitd/e2e/framework"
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
	main      bool
}

// Without a quorum, calls fail at once, so applications that fail open serve their full rate.
func TestNoQuorum(t *testing.T) {
	for _, q := range []quorumLoss{
		{"two-killed", killed, []int{0, 1}, []int{2}, true},
		{"followers-killed", killed, []int{1, 2}, []int{0}, false},
		{"all-killed", killed, []int{0, 1, 2}, nil, false},
		{"two-silenced", silenced, []int{0, 1}, []int{2}, false},
		{"all-silenced", silenced, []int{0, 1, 2}, nil, true},
		{"disks-stalled", stalledDisk, []int{0, 1, 2}, []int{0, 1}, true},
	} {
		runCase(t, q.name, q.main, q.test)
	}
}

func (q quorumLoss) test(t *testing.T) {
	c := startCluster(t, q.fault.needs)
	ioredis := startIORedis(c)
	apps := startApps(c)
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
	time.Sleep(time.Second) // so that the direct clients are connected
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
		framework.CheckLatency(t, l.name+" limits again", limitsAgain, last, healed)
	}
	for _, app := range apps {
		checkOutcomes(t, app.name, app.finish(), admitted, denied, failedOpen)
		// An application that served less than its full rate would have a growing queue.
		checkRecovery(t, app, down.from, span{down.from.Add(fullRate), down.to})
		checkCount(c, app)
	}
	checkCount(c, ioredis)
	for _, l := range closed {
		checkAnswersAtOnce(t, l, down, unavailable, inDoubt)
	}
	for _, l := range open {
		checkAnswersAtOnce(t, l, down, admitted, failedOpen)
	}
}

// checkAnswersAtOnce checks the calls of an outage from the time when it is known.
func checkAnswersAtOnce(t *testing.T, l load, down span, allowed ...outcome) {
	known := span{down.from.Add(outageKnown), down.to}
	all := l.finish().during(down)
	t.Logf("%s: p99 %v once the outage is known; last call above 100ms at %v; %v",
		l.name, all.during(known).percentile(99), all.slowerThan(100*ms).lastAfter(down.from), all)
	checkLatency(t, l.name, all.during(known), atOnce)
	checkOutcomes(t, l.name, all.during(known), allowed...)
}

func pick(nodes []node, indexes []int) (picked []node) {
	for _, i := range indexes {
		picked = append(picked, nodes[i])
	}
	return picked
}
