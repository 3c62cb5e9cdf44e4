//go:build libraries

package libraries

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// libraryDriver runs the operations of libraries/README.md.
type libraryDriver interface {
	Names() []string
	Ask(name, operation, key string) string
}

func buildGoDriver(t *testing.T) string {
	goDriver := filepath.Join(t.TempDir(), "driver")
	if out, err := exec.Command("go", "-C", "go", "build", "-o", goDriver).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return goDriver
}

// Unmodified libraries answer on a follower as on Redis, and keep their counts and loaded
// scripts when the leader is killed.
func TestLibrariesAnswerAsOnRedis(t *testing.T) {
	programs := [][]string{
		{nodeWithLibraries(t), "node/libraries.mjs"}, {framework.NeedPython(t), "python_limits.py"},
		{testenv.Program(t, "ruby"), "rack_attack.rb"}, {buildGoDriver(t)},
		{testenv.Program(t, "python3-limits"), "python_limits.py"}, {testenv.Program(t, "python3-limits"), "python_flask.py"},
		{testenv.Program(t, "python3-frameworks"), "python_dramatiq.py"},
		{testenv.Program(t, "python3-frameworks"), "python_django.py"},
		{testenv.Program(t, "python3-frameworks"), "python_fastapi.py"},
		framework.JavaProgram(t, "../jvm/drivers", "Libraries"),
	}
	reference := launchRedis(t)
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	c.StartAll()
	follower, second := c.Others(c.Leader())[0], c.Others(c.Leader())[1]
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return follower.Client.SAdd(t.Context(), "ready", 1).Err() == nil })
	var pairs [][2]libraryDriver
	for _, argv := range programs {
		pairs = append(pairs, [2]libraryDriver{framework.StartDriver(t, append(argv, framework.PortOf(reference))...), framework.StartDriver(t, append(argv, framework.PortOf(follower.Addr))...)})
	}
	pairs = append(pairs, [2]libraryDriver{startTraefikDriver(t, reference), startTraefikDriver(t, follower.Addr)})
	// A step is an operation, or a hit that must have the given result.
	run := func(only, key, steps string) {
		for _, pair := range pairs {
			for _, name := range pair[0].Names() {
				if !strings.Contains(name, only) {
					continue
				}
				for i, step := range strings.Fields(steps) {
					operation, result, _ := strings.Cut(step, "=")
					want, got := pair[0].Ask(name, operation, key+name), pair[1].Ask(name, operation, key+name)
					if got != want || !strings.HasPrefix(got, result) || strings.HasPrefix(got, "error") {
						t.Errorf("%s, %s step %d, %s: %q on Redis, %q on limitd", name, key, i, step, want, got)
					}
				}
			}
		}
	}
	run("", "first:", "hit=allow peek hit=allow hit=allow hit=deny hit=deny peek refund peek hit reset hit peek")
	handoff := func() {
		for i, port := range []string{framework.PortOf(reference), framework.PortOf(second.Addr)} {
			if got := pairs[0][i].Ask("bottleneck", "handoff", port); got != "first,second" {
				t.Errorf("bottleneck's jobs on port %s: %s", port, got)
			}
		}
	}
	handoff()

	// A sliding window counter tells the time by its TTL, which starts at two days. With half a
	// day left, the window is the previous one and its three hits count as one.
	const sliding = "sliding-window-counter"
	run(sliding, "boundary:", "hit=allow hit=allow hit=allow hit=deny")
	for _, store := range []string{reference, follower.Addr} {
		r := framework.Dial(t, store)
		keys := r.Keys(t.Context(), "*boundary:*").Val()
		for _, key := range keys {
			r.Expire(t.Context(), key, 12*time.Hour)
		}
		if len(keys) != 2 {
			t.Fatalf("the windows of limits and Flask-Limiter are %q", keys)
		}
	}
	run(sliding, "boundary:", "hit=allow")

	run("", "failover:", "hit=allow hit=allow")
	c.Leader().Kill()
	c.AwaitReady(follower)
	c.AwaitReady(second)
	run("", "failover:", "peek hit=allow hit=deny")
	run(sliding, "boundary:", "hit=allow hit=deny")
	handoff()

	page, _ := os.ReadFile("../../docs/libraries.md")
	for _, pair := range pairs {
		for _, name := range pair[0].Names() {
			if name, _, _ = strings.Cut(name, ","); !strings.Contains(string(page), "| "+name+" |") {
				t.Errorf("docs/libraries.md does not list %s", name)
			}
		}
	}
}
