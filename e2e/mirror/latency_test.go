//go:build mirror

package mirror

import (
	"flag"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/timing"
)

var window = flag.Duration("window", 8*time.Second, "time over which latency is measured")

// measure sends 40 requests a second to each instance, in turn and at fixed times, from which latency counts.
func measure(instances ...instance) [][]timing.Span {
	const interval = time.Second / 40
	took := make([][]timing.Span, len(instances))
	began := time.Now()
	var requests sync.WaitGroup
	for i, in := range instances {
		took[i] = make([]timing.Span, *window/interval)
		for n := range took[i] {
			due := began.Add(time.Duration(n)*interval + time.Duration(i)*interval/time.Duration(len(instances)))
			requests.Go(func() {
				time.Sleep(time.Until(due))
				in.get(fmt.Sprint("/quota/", due.UnixNano()))
				took[i][n] = timing.Since(due)
			})
		}
	}
	requests.Wait()
	return took
}

// While Redis answers, no fault of limitd fails a request or delays it. Two instances get requests at the
// same time: one whose limitd has the fault, and one whose limitd is healthy.
func TestSickLimitdReachesNoUser(t *testing.T) {
	for _, application := range applications {
		t.Run(application, func(t *testing.T) {
			s, healthy := startSite(t, redisServer, 3), startSite(t, redisServer, 3)
			instances := []instance{
				startInstance(t, application, s.startProxy()),
				startInstance(t, application, healthy.startProxy()),
			}
			for n := range 100 {
				instances[n%2].get("/quota/warm-up")
			}
			signal := func(sig syscall.Signal) {
				for _, nd := range s.cluster.Nodes {
					nd.Cmd.Process.Signal(sig)
				}
			}
			var slowing sync.WaitGroup
			slowing.Go(func() {
				for began := time.Now(); time.Since(began) < *window; time.Sleep(20 * time.Millisecond) {
					signal(syscall.SIGSTOP)
					time.Sleep(200 * time.Millisecond)
					signal(syscall.SIGCONT)
				}
			})
			judge(t, "slow", measure(instances...))
			slowing.Wait()
			signal(syscall.SIGSTOP)
			judge(t, "frozen", measure(instances...))
			signal(syscall.SIGKILL)
			judge(t, "dead", measure(instances...))
			s.await(1, "calls have reached only one store", "mirror status URL")
		})
	}
}

// judge checks that at most 2% of the requests take over 50 ms; one that waited for the slow nodes would take up
// to 200 ms. Compared with a healthy limitd, the median may grow by a fifth, and the p90 by 5 ms.
func judge(t testing.TB, fault string, all [][]timing.Span) {
	t.Helper()
	sick, healthy := all[0], all[1]
	t.Logf("%s limitd: median %v, p98 %v; with a healthy one %v and %v", fault,
		timing.Percentile(sick, 50), timing.Percentile(sick, 98), timing.Percentile(healthy, 50), timing.Percentile(healthy, 98))
	for _, bound := range []timing.Bound{
		{Percent: 2, Over: 50 * time.Millisecond},
		{Percent: 10, Over: timing.Percentile(healthy, 90) + 5*time.Millisecond},
		{Percent: 50, Over: timing.Percentile(healthy, 50) * 12 / 10},
	} {
		timing.Machine().CheckLatency(t, fault+" limitd", bound, sick...)
	}
}
