package server

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"limitd/cluster"
)

// skippingClock is a machine's clock plus the time that a scenario has skipped.
type skippingClock struct {
	cluster.Clock
	skipped *atomic.Int64
}

func (c skippingClock) Boot() int64 { return c.Clock.Boot() + c.skipped.Load() }
func (c skippingClock) Wall() int64 { return c.Clock.Wall() + c.skipped.Load() }

// The key is reset while the follower is away, so what it remembers is no reason to deny.
func TestAFollowerCutOffForAnHourDeniesNothingFromOldState(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		leader, followers := sc.roles()
		follower := followers[0]
		throttle := func(cost string) (any, error) { return follower.do("CL.THROTTLE", "k", "0", "1", "7200", cost) }
		expect := func(want string, localDenials uint64) {
			sc.Helper()
			reply, err := throttle("1")
			if local := follower.server.limiter.Stats().DeniedLocal; fmt.Sprint(reply) != want || local != localDenials {
				sc.Fatalf("got %v, %v and %d local denials; want %s and %d", reply, err, local, want, localDenials)
			}
		}
		const admitted, denied = "[0 1 0 -1 7200]", "[1 1 0 7200 7200]"
		const replication = 500 * time.Millisecond
		expect(admitted, 0)
		time.Sleep(replication)
		expect(denied, 1)

		reconnect := follower.Isolate()
		sc.skipped.Add(int64(time.Hour))
		if reset := leader.must("DEL", "k"); fmt.Sprint(reset) != "1" {
			sc.Fatalf("DEL answered %v", reset)
		}
		// The first two cannot charge. After them, the follower knows no leader, and so does not forward the third.
		for _, cost := range []string{"2", "0", "1"} {
			if reply, err := throttle(cost); err == nil {
				sc.Fatalf("a cost of %s was answered from old state: %v", cost, reply)
			}
		}

		reconnect()
		sc.await("the follower has caught up", func() bool {
			return follower.server.ready() == nil && follower.server.node.FSM().Applied() == leader.server.node.FSM().Applied()
		})
		time.Sleep(5 * time.Second) // for its own connections to the leader
		expect(admitted, 1)
		time.Sleep(replication)
		expect(denied, 2)
	})
}
