//go:build mirror

package mirror

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

var window = flag.Duration("window", 20*time.Second, "time over which a p99 is measured")

type latency struct{ median, p99 time.Duration }

// measure sends 40 requests a second to each instance, in turn and at fixed times, from which latency counts.
func measure(instances ...instance) (result []latency) {
	const interval = time.Second / 40
	took := make([][]time.Duration, len(instances))
	began := time.Now()
	var requests sync.WaitGroup
	for i, in := range instances {
		took[i] = make([]time.Duration, *window/interval)
		for n := range took[i] {
			due := began.Add(time.Duration(n)*interval + time.Duration(i)*interval/time.Duration(len(instances)))
			requests.Go(func() {
				time.Sleep(time.Until(due))
				in.get(fmt.Sprint("/quota/", due.UnixNano()))
				took[i][n] = time.Since(due).Round(100 * time.Microsecond)
			})
		}
	}
	requests.Wait()
	for _, all := range took {
		slices.Sort(all)
		result = append(result, latency{all[len(all)/2], all[(len(all)*99-1)/100]})
	}
	return result
}

// While Redis answers, no fault of limitd fails a request or raises the p99 above 1.2 times.
//
// Three instances get requests at the same time: one whose limitd has the fault, one whose limitd is
// healthy, and one that uses Redis directly. As in e2e/sick, an excess is inconclusive if three times
// the noise covers it. The noise is the direct instance's p99 minus its median.
func TestSickLimitdReachesNoUser(t *testing.T) {
	for _, application := range applications {
		t.Run(application, func(t *testing.T) {
			s, healthy := startSite(t, redisServer, 3), startSite(t, redisServer, 3)
			instances := []instance{
				startInstance(t, application, s.startProxy()),
				startInstance(t, application, healthy.startProxy()),
				startInstance(t, application, startRedis(t, redisServer)),
			}
			for n := range 150 {
				instances[n%3].get("/quota/warm-up")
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

func judge(t *testing.T, fault string, all []latency) {
	t.Helper()
	sick, healthy, direct := all[0], all[1], all[2]
	bound, noise := healthy.p99*12/10, direct.p99-direct.median
	result := fmt.Sprintf("%s limitd: p99 %v, %.2f times that with a healthy one, and %.2f times that of Redis alone; the noise is %v",
		fault, sick.p99, sick.p99.Seconds()/healthy.p99.Seconds(), sick.p99.Seconds()/direct.p99.Seconds(), noise)
	switch {
	case sick.median > bound, sick.p99 > bound+3*noise:
		t.Error(result)
	case sick.p99 > bound, healthy.p99 > 3*healthy.median: // the latter makes the bound too easy
		testenv.Inconclusive(t, "%s", result)
	default:
		t.Log(result)
	}
}
