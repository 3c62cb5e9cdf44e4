package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9/logging"
)

// tools are what TestMain built.
var tools struct {
	dir    string // of what is built
	limitd string // the binary under test
}

// isolatedEnv names the binary under test, in a process that runs one test in its own network namespace.
const isolatedEnv = "LIMITD_TEST_ISOLATED"

func TestMain(m *testing.M) {
	logging.Disable()
	flag.Parse()
	if addrs := os.Getenv(leaseHolderEnv); addrs != "" {
		holdLeases(addrs)
		return
	}
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "limitd-e2e-")
		stop := make(chan struct{})
		defer close(stop)
		if err == nil {
			defer os.RemoveAll(dir)
			err = prepare(dir)
		}
		if err == nil {
			err = machine.watch(dir, stop)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "e2e:", err)
			return 1
		}
		code := m.Run()
		return max(code, min(1, printRaces(dir)))
	}())
}

func prepare(dir string) (err error) {
	tools.dir = dir
	tools.limitd = os.Getenv(isolatedEnv)
	if tools.limitd == "" {
		tools.limitd, err = build("")
	}
	return errors.Join(err, logRaces(dir))
}

var builds struct {
	sync.Mutex
	done map[string]string // path by tag
}

// build builds limitd with a build tag, or with none, once.
func build(tag string) (bin string, err error) {
	builds.Lock()
	defer builds.Unlock()
	if bin = builds.done[tag]; bin != "" {
		return bin, nil
	}
	bin = filepath.Join(tools.dir, strings.TrimSuffix("limitd-"+tag, "-"))
	if out, err := exec.Command("go", "build", "-buildvcs=false", fmt.Sprint("-race=", raceNodes), "-tags", tag, "-o", bin, "limitd/cmd/limitd").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build limitd with the tag %q: %w\n%s", tag, err, out)
	}
	if builds.done == nil {
		builds.done = map[string]string{}
	}
	builds.done[tag] = bin
	return bin, nil
}

// buildWith builds limitd with a build tag.
func buildWith(t testing.TB, tag string) string {
	t.Helper()
	bin, err := build(tag)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}
