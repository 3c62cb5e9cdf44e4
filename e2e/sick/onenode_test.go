//go:build sick

package sick

import (
	"testing"
	"time"

	"limitd/jepsen/lab"
)

const ms = time.Millisecond

type sickness struct {
	name      string
	fault     fault
	deadline  time.Duration // for the p99 to recover
	pauseOnly bool          // no call may fail, even before the deadline
}

// While one node stays sick, the applications return to their normal latency, and counts are exact.
func TestOneSickNode(t *testing.T) {
	const disk, other = 6 * time.Second, 10 * time.Second
	for _, s := range []sickness{
		{name: "disk-800ms", fault: slowDisk(800 * ms), deadline: disk},
		{name: "disk-150ms", fault: slowDisk(150 * ms), deadline: disk},
		{name: "disk-stalled", fault: stalledDisk, deadline: other},
		{name: "cpu-quota", fault: cpuQuota(0.05), deadline: other},
		{name: "cpu-mild", fault: pauses(150*ms, 50*ms), deadline: other}, // below the silence timeouts
		{name: "cpu-severe", fault: pauses(900*ms, 100*ms), deadline: other},
		{name: "drop-ports", fault: closedPorts, deadline: other, pauseOnly: true},
		{name: "drop-in", fault: noIncoming, deadline: other},
		{name: "drop-out", fault: noOutgoing, deadline: other},
		{name: "delay-out", fault: slowLinks(outgoing, lab.Quality{Delay: 150 * ms}), deadline: other},
		{name: "loss-in", fault: slowLinks(incoming, lab.Quality{Loss: 0.1}), deadline: other},
	} {
		t.Run(s.name, func(t *testing.T) {
			for i, role := range []string{"leader", "follower1", "follower2"} {
				t.Run(role, func(t *testing.T) { s.test(t, i) })
			}
		})
	}
}

func (s sickness) test(t *testing.T, victim int) {
	c := startCluster(t, s.fault.needs)
	apps, control := startApps(c)
	before := observeNormal()
	term := c.term()
	began := c.inject(s.fault, c.leaderFirst()[victim])
	after := observe(began.Add(s.deadline), *window)
	for _, app := range apps {
		app.finish()
	}
	c.heal()

	if elections := c.term() - term; victim > 0 && elections > 0 {
		t.Errorf("a sick follower has caused %d elections", elections)
	}
	for _, app := range apps {
		all := app.finish()
		control.checkRecovery(app, before, began, after)
		checkOutcomes(t, app.name+" after the deadline", all.during(after), admitted, denied)
		checkCount(c, app)
		if s.pauseOnly {
			checkOutcomes(t, app.name, all, admitted, denied)
			if slow := all.slowerThan(proxyTimeout); len(slow) > 0 {
				t.Errorf("%s paused for longer than the proxy's timeout: %v", app.name, slow)
			}
		} else {
			checkOutcomes(t, app.name, all, admitted, denied, failedOpen, timedOut)
		}
	}
}
