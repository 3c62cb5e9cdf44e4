package framework

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"limitd/internal/testutil/timing"
)

// [Main] sets these before the tests run.
var (
	Binary   string // the path of the limitd under test
	BuildDir string // a temporary directory for builds that the package's tests share
)

// IsolatedEnv is the environment variable that passes the path of [Binary] to a copy of the test
// process in another network namespace.
const IsolatedEnv = "LIMITD_TEST_ISOLATED"

// Runner runs a package's tests and returns the exit code. [testing.M] is one.
type Runner interface{ Run() int }

// Main builds limitd, runs a package's tests and exits. Call it from TestMain.
// The run also fails if a node has reported a data race.
func Main(m Runner) {
	logging.Disable()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		os.Exit(1)
	}
	os.Exit(code)
}

func run(m Runner) (code int, err error) {
	dir, err := os.MkdirTemp("", "limitd-e2e-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	if err := prepare(dir); err != nil {
		return 0, err
	}
	stop, err := timing.Watch(dir)
	if err != nil {
		return 0, err
	}
	defer stop()
	code = m.Run()
	if printRaces(dir) > 0 {
		return 1, nil
	}
	return code, nil
}

func prepare(dir string) (err error) {
	BuildDir = dir
	Binary = os.Getenv(IsolatedEnv)
	if Binary == "" {
		Binary, err = build("")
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
	bin = filepath.Join(BuildDir, strings.TrimSuffix("limitd-"+tag, "-"))
	// Unlike go build, go run keeps the linked binary in the build cache, so all suites share one link.
	// With -exec, it runs "cp BINARY bin" instead of the binary.
	cmd := exec.Command("go", "run", "-buildvcs=false", fmt.Sprint("-race=", raceNodes), "-tags", tag, "-exec", "cp", "limitd/cmd/limitd", bin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build limitd with the tag %q: %w\n%s", tag, err, out)
	}
	if builds.done == nil {
		builds.done = map[string]string{}
	}
	builds.done[tag] = bin
	return bin, nil
}

// BuildWithTag builds limitd with a build tag, and returns the binary's path.
func BuildWithTag(t testing.TB, tag string) string {
	t.Helper()
	bin, err := build(tag)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}
