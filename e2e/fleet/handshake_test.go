//go:build fleet

package fleet

import (
	"fmt"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

// After a failover, each waiting call needs a new connection. The proxy computes those handshakes on its
// only thread, which must not hold up its other calls.
func TestHandshakesLeaveTimeForCalls(t *testing.T) {
	c := startSecureCluster(t, framework.Binary)
	addr, _ := startProxy(t, c.Nodes, "--cacert", c.ca.CertFile)
	connect := func(id int) *client {
		cl := &client{id: id}
		t.Cleanup(cl.close)
		testenv.Must(t, cl.connect(addr, nil))
		return cl
	}
	for i := range *waiters {
		cl := connect(i)
		take := nettest.Command("RL.TAKE", fmt.Sprint(cl.user(), ":waits:", i), "1/1d", "WAIT", "1m")
		_, err := cl.conn.Write(append(take, take...))
		testenv.Must(t, err)
		_, err = cl.in.ReadByte() // the first is admitted, and the second waits
		testenv.Must(t, err)
	}
	awaitWaiters := func(nodes []*framework.Node) {
		framework.Eventually(t, patience, "all calls wait", func() bool {
			sum := 0
			for _, nd := range nodes {
				sum += int(info(nd, "blocked_clients"))
			}
			return sum == *waiters
		})
	}
	awaitWaiters(c.Nodes)

	var callers []*client
	for i := range 200 {
		callers = append(callers, connect(i))
	}
	load, stop := startLoad(t, callers, 1000)
	defer stop()
	time.Sleep(time.Second)
	load.report(t, "before")

	leader := c.Leader()
	leader.Kill()
	began := time.Now()
	awaitWaiters(c.Others(leader))
	t.Logf("the waiting calls moved in %v", time.Since(began))
	stop()
	timing.Machine().CheckLatency(t, "calls beside the handshakes", timing.Bound{Over: time.Second}, load.report(t, "the failover")...)
}
