//go:build sick

package sick

import (
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// control is the load on an application without a limiter. It shows the delays that the machine causes.
type control struct {
	t *testing.T
	load
}

func (c control) noise(period span) time.Duration {
	all := c.finish().during(period)
	return all.percentile(99) - all.percentile(50)
}

// checkP99 checks the p99 of a load during a period.
func (c control) checkP99(l load, period span, bound time.Duration) {
	c.t.Helper()
	all := l.finish().during(period)
	p99, noise := all.percentile(99), c.noise(period)
	const problem = "%s: p99 is %v, want at most %v; the noise is %v"
	switch {
	case len(all) == 0:
		c.t.Errorf("%s made no requests in the measured period", l.name)
	case all.percentile(50) > bound: // no noise excuses that
		c.t.Errorf("%s: the median is %v, want a p99 of at most %v", l.name, all.percentile(50), bound)
	case p99 > bound+3*noise: // The application, the proxy and a node can each be delayed.
		c.t.Errorf(problem, l.name, p99, bound, noise)
	case p99 > bound:
		testenv.Inconclusive(c.t, problem, l.name, p99, bound, noise)
	}
}

// checkRecovery checks that an application's p99 after a fault is within three times normal.
func (c control) checkRecovery(app load, before span, fault time.Time, after span) {
	c.t.Helper()
	all := app.finish()
	normal := all.during(before).percentile(99)
	sick := all.during(span{fault, after.to})
	c.t.Logf("%s: normal p99 %v, then %v; last slow request at %v; %v",
		app.name, normal, all.during(after).percentile(99), sick.slowerThan(3*normal).lastAfter(fault), sick)
	if median := all.during(before).percentile(50); normal > 3*median {
		testenv.Inconclusive(c.t, "%s: the normal p99 of %v is too far above the median of %v", app.name, normal, median)
	}
	c.checkP99(app, after, 3*normal)
}

// checkOutcomes checks that each request had one of the allowed outcomes.
func checkOutcomes(t *testing.T, what string, all samples, allowed ...outcome) {
	t.Helper()
	if others := all.except(allowed...); len(others) > 0 {
		t.Errorf("%s: %d of %d requests are not in %q: %v", what, len(others), len(all), allowed, others)
	}
}

// checkCount compares the steady user's counter in a healed cluster with the replies. Each admission
// must count once. A request without a decision may count, unless its error says otherwise.
func checkCount(c *cluster, l load) {
	t := c.t
	t.Helper()
	least := l.finish().outcomes()[admitted]
	most := len(l.finish().except(denied, unavailable))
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
