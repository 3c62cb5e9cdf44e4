//go:build sick

package sick

import (
	"fmt"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/timing"
)

// checkLatency checks that at most 2% of the requests take over 100 ms, and at most a quarter over usual.
func checkLatency(t testing.TB, what string, all samples, usual time.Duration) {
	t.Helper()
	for _, bound := range []timing.Bound{{Percent: 2, Over: 100 * ms}, {Percent: 25, Over: usual}} {
		timing.Machine().CheckLatency(t, what, bound, all.spans()...)
	}
}

// checkRecovery checks that an application's latency is normal in a period after a fault began or ended.
func checkRecovery(t testing.TB, app load, fault time.Time, after span) {
	t.Helper()
	all := app.finish().during(span{fault, after.to})
	t.Logf("%s: last request above 100ms at %v, p98 %v after the deadline; %v",
		app.name, all.slowerThan(100*ms).lastAfter(fault), all.during(after).percentile(98), all)
	checkLatency(t, app.name, all.during(after), 45*ms)
}

// checkOutcomes checks that each request had one of the allowed outcomes. A stall can explain only a
// missing decision.
func checkOutcomes(t testing.TB, what string, all samples, allowed ...outcome) {
	t.Helper()
	others := all.except(allowed...)
	problem := fmt.Sprintf("%s: %d of %d requests are not in %q: %v", what, len(others), len(all), allowed, others)
	if len(all) == 0 || len(others.except(failedOpen, timedOut)) > 0 {
		t.Errorf("%s", problem)
		return
	}
	timing.Machine().CheckFailures(t, problem, others.spans()...)
}

// checkCount compares the steady user's counter in a healed cluster with the replies. Each admission
// must count once. A request without a decision may count, unless its error says otherwise.
func checkCount(c *cluster, l load) {
	t := c.t
	t.Helper()
	least := l.finish().outcomes()[admitted]
	most := len(l.finish().except(denied, unavailable, turnedAway))
	var count int
	framework.Eventually(t, 20*time.Second, "the counter of "+l.name, func() bool {
		client := c.nodes[c.leader()].client
		keys, err := client.Keys(t.Context(), "*"+l.name+"*steady*").Result()
		if err != nil || len(keys) != 1 {
			return false
		}
		count, err = client.Get(t.Context(), keys[0]).Int()
		return err == nil
	})
	if count < least || count > most {
		t.Errorf("%s: the count is %d, want %d to %d", l.name, count, least, most)
	}
}
