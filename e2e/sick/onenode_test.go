//go:build sick

package sick

import (
	"slices"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/timing"
	"limitd/jepsen/lab"
)

const ms = time.Millisecond

type sickness struct {
	name      string
	fault     fault
	deadline  time.Duration // for latency to recover from a sick leader
	pauseOnly bool          // no call may fail, even before the deadline
	main      []string      // the roles with which it is a main case
}

// While one node stays sick, the applications return to their normal latency, and counts are exact.
func TestOneSickNode(t *testing.T) {
	const disk, other = 6 * time.Second, 10 * time.Second
	for _, s := range []sickness{
		{name: "disk-800ms", fault: slowDisk(800 * ms), deadline: disk, main: []string{"leader", "follower1"}},
		{name: "disk-150ms", fault: slowDisk(150 * ms), deadline: disk},
		{name: "disk-stalled", fault: stalledDisk, deadline: other, main: []string{"leader"}},
		{name: "cpu-quota", fault: cpuQuota(0.05), deadline: other, main: []string{"leader"}},
		{name: "cpu-mild", fault: pauses(150*ms, 50*ms), deadline: other}, // below the silence timeouts
		{name: "cpu-severe", fault: pauses(900*ms, 100*ms), deadline: other, main: []string{"follower2"}},
		{name: "drop-ports", fault: closedPorts, deadline: other, pauseOnly: true, main: []string{"leader"}},
		{name: "drop-in", fault: noIncoming, deadline: other, main: []string{"follower1"}},
		{name: "drop-out", fault: noOutgoing, deadline: other},
		{name: "delay-out", fault: slowLinks(outgoing, lab.Quality{Delay: 150 * ms}), deadline: other, main: []string{"leader"}},
		{name: "loss-in", fault: slowLinks(incoming, lab.Quality{Loss: 0.1}), deadline: other},
	} {
		for i, role := range []string{"leader", "follower1", "follower2"} {
			runCase(t, s.name+"/"+role, slices.Contains(s.main, role), func(t *testing.T) { s.test(t, i) })
		}
	}
}

func (s sickness) test(t *testing.T, victim int) {
	c := startCluster(t, s.fault.needs)
	apps := startApps(c)
	term := c.term()
	sick := observe(c.inject(s.fault, c.leaderFirst()[victim]), s.deadline+*window)
	for _, app := range apps {
		app.finish()
	}
	c.heal()

	if victim > 0 {
		framework.CheckElections(t, "with a sick follower", c.term()-term, sick.from)
	}
	for _, app := range apps {
		s.judge(t, app, sick, victim == 0)
		checkCount(c, app)
	}
}

// judge checks what an application's users got while the leader or a follower was sick.
func (s sickness) judge(t testing.TB, app load, sick span, leads bool) {
	all, normal := app.finish(), sick
	if leads {
		normal.from = sick.from.Add(s.deadline)
	}
	checkRecovery(t, app, sick.from, normal)
	if s.pauseOnly || !leads {
		checkOutcomes(t, app.name, all, admitted, denied)
		longest := time.Second
		if leads {
			longest = proxyTimeout
		}
		timing.Machine().CheckLatency(t, app.name, timing.Bound{Over: longest}, all.spans()...)
		return
	}
	checkOutcomes(t, app.name, all, admitted, denied, failedOpen)
	checkOutcomes(t, app.name+" after the deadline", all.during(normal), admitted, denied)
}
