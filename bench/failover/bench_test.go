//go:build failover

package failover

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
)

var (
	rounds    = flag.Int("rounds", 5, "the number of runs for each fault, from 1 to 25")
	detection = flag.Duration("detection", 0, "the silence after which Valkey suspects a server, up to 3s; 0 takes each store's own")
	logs      = flag.Bool("logs", false, "print the servers' logs")
	publish   = flag.Bool("publish", false, "write the results to their page")
)

func TestMain(m *testing.M) { framework.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSideBySide(t *testing.T) {
	if *rounds < 1 || *rounds > 25 || *detection < 0 || *detection > 3*time.Second {
		t.Fatal("-rounds must be from 1 to 25, and -detection from 0 to 3s")
	}
	if *publish && (*detection != 0 || strings.Contains(flag.Lookup("test.run").Value.String(), "/")) {
		t.Fatal("-publish needs all runs, with the default -detection")
	}
	framework.NeedNodeJS(t, "bench/failover")
	for _, program := range []string{"node22", "valkey-server", "nft"} {
		testenv.Program(t, program)
	}
	origin := fmt.Sprintf("\nCommit %s, Valkey %s, %d cores, %d runs of each.\n",
		commit(t),
		strings.TrimPrefix(strings.Fields(framework.MustRun(t, ".", "valkey-server", "--version"))[2], "v="),
		runtime.NumCPU(), *rounds)

	var all report
	for range *rounds {
		for _, f := range faults {
			for _, side := range sides {
				t.Run(f.name+"/"+side.kind, func(t *testing.T) {
					calls := measure(t, side, f.apply)
					all.add(f.name, side.name, calls)
					if wrong := len(calls) - calls.count(exact); side.kind == "limitd" && wrong > 0 {
						t.Errorf("%d calls were not answered and counted once", wrong)
					}
				})
			}
		}
	}
	results := all.tables() + origin
	fmt.Print(results)
	if *publish && !t.Failed() {
		publishResults(t, "README.md", "bench-failover", results)
		must(t, os.WriteFile("answers.svg", []byte(all.chart()), 0o644))
	}
}

// publishResults replaces the end of a page, which a target of the Makefile writes.
func publishResults(t *testing.T, page, target, results string) {
	marker := "<!-- make " + target + " writes the rest of this page. -->\n"
	method, _, _ := strings.Cut(framework.ReadText(t, page), marker)
	must(t, os.WriteFile(page, []byte(method+marker+results), 0o644))
}

func commit(t *testing.T) string {
	return strings.TrimSpace(framework.MustRun(t, ".", "git", "describe", "--always", "--dirty"))
}

// measure starts a store, and takes it through a fault.
func measure(t *testing.T, side side, apply fault) run {
	s := &store{t: t, lan: netns.NewLAN(t), detection: cmp.Or(*detection, side.detection)}
	side.start(s)
	s.roles()
	finish := startCaller(s, side.kind)
	time.Sleep(2*time.Second + rand.N(time.Second)) // so that the fault meets the servers' timers in any phase

	primary, replicas := s.roles()
	began := time.Now()
	apply(s, primary, replicas)
	time.Sleep(max(time.Second, chartTo*time.Millisecond-time.Since(began)))
	calls := finish(began)
	if last := calls[len(calls)-1]; last.Error != "" {
		t.Fatalf("the store has not recovered: %s", last.Error)
	}
	return calls
}

// startCaller runs caller.ts. finish stops it, and returns the calls from a second before the fault.
func startCaller(s *store, kind string) (finish func(fault time.Time) run) {
	script, err := filepath.Abs("caller.ts")
	must(s.t, err)
	file := filepath.Join(s.t.TempDir(), "calls.json")
	args := []string{"node22", script, kind, fmt.Sprint(s.detection.Milliseconds()), fmt.Sprint(callRate), file}
	caller := s.lan.Hub.Start(nil, append(args, s.entries...)...)
	caller.AwaitLog("calling\n")

	return func(fault time.Time) (calls run) {
		caller.Terminate()
		var all run
		must(s.t, json.Unmarshal([]byte(framework.ReadText(s.t, file)), &all))
		errs := map[string]int{}
		for _, c := range all {
			c.Due -= float64(fault.UnixMilli())
			c.Ended -= float64(fault.UnixMilli())
			if c.Due < chartFrom {
				continue
			}
			calls = append(calls, c)
			if c.Error != "" {
				errs[c.Error]++
			}
		}
		s.t.Logf("%s: pause %.2f s, %d forgotten, %d double charges, errors: %v", kind, calls.pause(), calls.count(forgotten), calls.count(doubled), errs)
		return calls
	}
}
