//go:build libraries

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// libraryDriver runs the operations of libraries/README.md.
type libraryDriver interface {
	libraries() []string
	ask(name, operation, key string) string
}

// lineDriver is a program in libraries/, whose README has the protocol.
type lineDriver struct {
	t     *testing.T
	names []string
	in    io.Writer
	out   *bufio.Scanner
	log   output
}

func startLineDriver(t *testing.T, argv ...string) *lineDriver {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	d, cmd := &lineDriver{t: t}, exec.CommandContext(ctx, argv[0], argv[1:]...)
	d.in, _ = cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	d.out, cmd.Stderr = bufio.NewScanner(out), &d.log
	t.Cleanup(func() { cancel(); cmd.Wait() })
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d.names = strings.Fields(d.line())
	return d
}

func (d *lineDriver) libraries() []string { return d.names }

func (d *lineDriver) line() string {
	if !d.out.Scan() {
		d.t.Fatalf("the driver of %q ended:\n%s", d.names, d.log.String())
	}
	return d.out.Text()
}

func (d *lineDriver) ask(name, operation, key string) string {
	fmt.Fprintln(d.in, name, operation, key)
	return d.line()
}

func nodeWithLibraries(t *testing.T) string {
	if _, err := os.Stat("libraries/node/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix e2e/libraries/node")
	}
	return testenv.Program(t, "node")
}

// Unmodified libraries answer on a follower as on Redis, and keep their counts and loaded
// scripts when the leader is killed.
func TestLibrariesAnswerAsOnRedis(t *testing.T) {
	goDriver := filepath.Join(t.TempDir(), "driver")
	programs := [][]string{
		{nodeWithLibraries(t), "libraries/node/libraries.mjs"}, {needPython(t), "libraries/python_limits.py"},
		{testenv.Program(t, "ruby"), "libraries/rack_attack.rb"}, {goDriver},
		{testenv.Program(t, "python3-limits"), "libraries/python_limits.py"}, {testenv.Program(t, "python3-limits"), "libraries/python_flask.py"},
		javaProgram(t, "jvm/drivers", "Libraries"),
	}
	if out, err := exec.Command("go", "-C", "libraries/go", "build", "-o", goDriver).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	reference := addr(reservePorts(t, 1)[0])
	launchBinary(t, testenv.Program(t, "redis-server"), nil, t.TempDir(), "redis", "--bind", "127.0.0.1", "--port", portOf(reference), "--save", "")
	eventually(t, time.Minute, "redis-server", func() bool { return dial(t, reference).Ping(t.Context()).Err() == nil })
	c := newCluster(t, 3, patientLimits)
	c.startAll()
	follower, second := c.others(c.leader())[0], c.others(c.leader())[1]
	eventually(t, time.Minute, "the feature level", func() bool { return follower.r.SAdd(t.Context(), "ready", 1).Err() == nil })
	var pairs [][2]libraryDriver
	for _, argv := range programs {
		pairs = append(pairs, [2]libraryDriver{startLineDriver(t, append(argv, portOf(reference))...), startLineDriver(t, append(argv, portOf(follower.resp))...)})
	}
	pairs = append(pairs, [2]libraryDriver{startTraefikDriver(t, reference), startTraefikDriver(t, follower.resp)})
	// A step is an operation, or a hit that must have the given result.
	run := func(only, key, steps string) {
		for _, pair := range pairs {
			for _, name := range pair[0].libraries() {
				if !strings.Contains(name, only) {
					continue
				}
				for i, step := range strings.Fields(steps) {
					operation, result, _ := strings.Cut(step, "=")
					want, got := pair[0].ask(name, operation, key+name), pair[1].ask(name, operation, key+name)
					if got != want || !strings.HasPrefix(got, result) || strings.HasPrefix(got, "error") {
						t.Errorf("%s, %s step %d, %s: %q on Redis, %q on limitd", name, key, i, step, want, got)
					}
				}
			}
		}
	}
	run("", "first:", "hit=allow peek hit=allow hit=allow hit=deny hit=deny peek refund peek hit reset hit peek")
	handoff := func() {
		for i, port := range []string{portOf(reference), portOf(second.resp)} {
			if got := pairs[0][i].ask("bottleneck", "handoff", port); got != "first,second" {
				t.Errorf("bottleneck's jobs on port %s: %s", port, got)
			}
		}
	}
	handoff()

	// A sliding window counter tells the time by its TTL, which starts at two days. With half a
	// day left, the window is the previous one and its three hits count as one.
	const sliding = "sliding-window-counter"
	run(sliding, "boundary:", "hit=allow hit=allow hit=allow hit=deny")
	for _, store := range []string{reference, follower.resp} {
		r := dial(t, store)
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
	c.leader().kill()
	c.awaitDecides(follower)
	c.awaitDecides(second)
	run("", "failover:", "peek hit=allow hit=deny")
	run(sliding, "boundary:", "hit=allow hit=deny")
	handoff()

	page, _ := os.ReadFile("../docs/migrate.md")
	for _, pair := range pairs {
		for _, name := range pair[0].libraries() {
			if name, _, _ = strings.Cut(name, ","); !strings.Contains(string(page), "| "+name+" |") {
				t.Errorf("docs/migrate.md does not list %s", name)
			}
		}
	}
}
