package client

import (
	"fmt"
	"testing"
	"time"

	"limitd/client/internal/testserver"
)

func TestRefillIntervalMatchesTheServer(t *testing.T) {
	is(t, testserver.WatchSources(), nil)
	server := must(testserver.Shared())
	for _, algorithm := range []string{"", "gcra:", " Token : ", "leaky:", "fixed:", "sliding:", "LOG:"} {
		for _, count := range []string{"1/", "7 / ", "100r/", "3 requests PER ", "900\tper "} {
			for _, period := range []string{
				"s", "Sec", "minute", "5 mins", "1h30m", "1.5 hours", ".25s", "2 days 1 hr", "520w", "1wk", "ms", "20 msecs", "1m 1 millisecond",
			} {
				limit := algorithm + count + period
				if got, want := refillInterval(limit), must(server.RefillInterval(limit)); got != want {
					t.Errorf("%q: %d ns, want %d", limit, got, want)
				}
			}
		}
	}
	for _, limit := range []string{"", "0/1s", "5/", "5/1", "5/?", "concurrent:5"} {
		equal(t, refillInterval(limit), 0)
	}
}

func TestMiddlewareHeaderFromMemory(t *testing.T) {
	c := newLeaseWorld(t, 1).client()
	for i := range 50 {
		equal(t, visit(c, leased("180/1h"), MiddlewareOptions{}, served), fmt.Sprintf(`204||"default";r=%d;t=20`, 179-i))
	}
	equal(t, c.LeaseStats().Allowed > 0, true)

	c.outage.Store(new(outage))
	c.outage.Load().lasted.Store(int64(time.Hour))
	q := Request{Key: "k", Limit: "1/1h", Fallback: NewLocalLimit(3, time.Minute)}
	for i := range 3 {
		equal(t, visit(c, q, MiddlewareOptions{}, served), fmt.Sprintf(`204||"default";r=%d;t=20`, 2-i))
	}
}
