//go:build failover

package failover

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/timing"

	"github.com/redis/go-redis/v9"
)

var (
	previous = flag.String("previous", "", "the binary of the last release, for TestPauses")
	only     = flag.String("setups", "", "TestPauses runs only the setups whose names match this regular expression")
)

var (
	allFaults  = []string{"Transfer", "SIGTERM", "Kill", "Hang", "Partition"}
	mainFaults = []string{"Transfer", "Kill", "Hang"}
)

// Each of this tree's setups is compared with the nearest one of the last release above it.
var setups = []setup{
	{name: "Last release", previous: true, faults: allFaults},
	{name: "Default", faults: allFaults},
	{name: "Silence of 150 ms", silence: "150ms", faults: []string{"Hang", "Partition"}},
	{name: "Beside reads", reads: true, faults: mainFaults},
	{name: "Asynchronous", async: true, faults: mainFaults},
	{name: "Zones, last release", previous: true, zones: true, faults: mainFaults},
	{name: "Zones", zones: true, faults: mainFaults},
}

// idleCalls are when the idle proxies call, after the fault.
var idleCalls = [...]time.Duration{5 * time.Millisecond, 500 * time.Millisecond}

// subject is a rig whose pauses are measured, in milliseconds.
type subject struct {
	*rig
	busy     *redis.Client
	idle     [len(idleCalls)]*redis.Client
	repaired time.Time

	pauses   map[string]*pauses // by fault
	ordinary []float64          // calls before a fault
}

type pauses struct {
	busy []float64
	idle [len(idleCalls)][]float64
}

// TestPauses is make bench-pauses. PAUSES.md has the method.
func TestPauses(t *testing.T) {
	if *previous == "" || *rounds < 1 || *rounds > 25 || *publish && *only != "" {
		t.Fatal("TestPauses needs -previous, and -rounds from 1 to 25; -publish needs all setups")
	}
	origin := fmt.Sprintf("\nCommit %s against %s, %d cores, %d runs of each.\n", commit(t), filepath.Base(*previous), runtime.NumCPU(), *rounds)
	var subjects []*subject
	for _, su := range setups {
		if !regexp.MustCompile(*only).MatchString(su.name) {
			continue
		}
		s := &subject{rig: startRig(t, su), pauses: map[string]*pauses{}, repaired: time.Now()}
		s.busy = s.startProxy(10 * time.Second)
		for i := range s.idle {
			s.idle[i] = s.startProxy(10 * time.Second)
		}
		for _, fault := range su.faults {
			s.pauses[fault] = new(pauses)
		}
		subjects = append(subjects, s)
	}
	if len(subjects) == 0 {
		t.Fatal("-setups matches no setup")
	}
	for range *rounds {
		for _, fault := range allFaults {
			for _, s := range subjects {
				if s.pauses[fault] != nil {
					s.measure(fault)
				}
			}
		}
	}
	results := pauseTable(subjects) + callTable(subjects) + origin
	fmt.Print(results)
	if *publish && !t.Failed() {
		publishResults(t, "PAUSES.md", "bench-pauses", results)
	}
}

// measure takes the leader through a fault, and then repairs the cluster.
func (s *subject) measure(fault string) {
	time.Sleep(time.Until(s.repaired.Add(3 * time.Second)))
	leader, followers := s.roles()
	before, p := s.keys.Load(), s.pauses[fault]
	s.charge(s.busy, time.Now())
	stop := s.load(s.busy)
	time.Sleep(250*time.Millisecond + rand.N(100*time.Millisecond))

	began := float64(time.Now().UnixMilli())
	end := s.inject(fault, leader)
	var idle sync.WaitGroup
	for i, after := range idleCalls {
		idle.Go(func() {
			time.Sleep(after)
			p.idle[i] = append(p.idle[i], s.charge(s.idle[i], time.Now()))
		})
	}
	idle.Wait()
	if fault == "SIGTERM" {
		leader.Wait(time.Minute) // its connections close last
	}
	calls := stop()
	end()
	longest := 0.0
	for _, c := range calls {
		if c.Ended < began {
			s.ordinary = append(s.ordinary, c.Ended-c.Due)
		} else {
			longest = max(longest, c.Ended-c.Due)
		}
	}
	p.busy = append(p.busy, longest)
	span := timing.Since(time.UnixMilli(int64(began)))
	s.t.Logf("%s, %s at %s: %.1f ms, beside a stall of %v", s.name, fault, span.Began.Format("15:04:05.000"), longest, timing.Machine().Longest(span))

	s.await("a new leader", func() bool { return slices.ContainsFunc(followers, s.isPrimary) })
	s.audit(s.busy, before, s.async && fault != "Transfer")
	if !leader.Running() {
		if *logs {
			s.t.Logf("%s printed:\n%s", leader.host.Name, leader.Out)
		}
		leader.Process = leader.start()
	}
	s.repaired = time.Now()
}

// inject starts a fault. end kills a silent leader, because its return would raise the silence timeout.
func (s *subject) inject(fault string, leader *server) (end func()) {
	signal := func(sig syscall.Signal) { must(s.t, leader.Cmd.Process.Signal(sig)) }
	switch fault {
	case "Transfer":
		var done sync.WaitGroup
		done.Go(func() {
			if err := leader.client.Do(s.t.Context(), "RL.CLUSTER", "TRANSFER").Err(); err != nil {
				s.t.Error(err)
			}
		})
		return done.Wait
	case "SIGTERM":
		signal(syscall.SIGTERM)
		return func() {}
	case "Kill":
		signal(syscall.SIGKILL)
	case "Hang":
		signal(syscall.SIGSTOP)
	case "Partition":
		heal := s.cutOff(leader)
		return func() {
			leader.Kill()
			heal()
		}
	}
	return leader.Kill
}

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)-1)+0.5)]
}

func pauseTable(subjects []*subject) string {
	cell := func(values []float64) string {
		return fmt.Sprintf("%.0f (%.0f)", quantile(values, 0.5), slices.Max(values))
	}
	table := "\n| Setup | Fault | Busy proxy | Ratio | Idle proxy, at once | Idle proxy, 0.5 s later |\n|---|---|---|---|---|---|\n"
	var control *subject
	for _, s := range subjects {
		if s.previous {
			control = s
		}
		for _, fault := range s.faults {
			p, ratio := s.pauses[fault], ""
			if control != nil && control != s {
				ratio = fmt.Sprintf("%.2f", quantile(p.busy, 0.5)/quantile(control.pauses[fault].busy, 0.5))
			}
			table += fmt.Sprintf("| %s | %s | %s | %s | %s | %s |\n", s.name, fault, cell(p.busy), ratio, cell(p.idle[0]), cell(p.idle[1]))
		}
	}
	return table
}

func callTable(subjects []*subject) string {
	table := "\n| Setup | Ordinary call, median | p99 | `PING` of a node |\n|---|---|---|---|\n"
	for _, s := range subjects {
		leader, _ := s.roles()
		pings := make([]float64, 100)
		for i := range pings {
			began := time.Now()
			leader.client.Expect("PONG", "PING")
			pings[i] = time.Since(began).Seconds() * 1000
		}
		table += fmt.Sprintf("| %s | %.1f | %.1f | %.2f |\n", s.name, quantile(s.ordinary, 0.5), quantile(s.ordinary, 0.99), quantile(pings, 0.5))
	}
	return table
}
