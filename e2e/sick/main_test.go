//go:build sick

package sick

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
	"limitd/jepsen/lab"
)

var (
	window = flag.Duration("window", 5*time.Second, "time over which latency is measured")
	outage = flag.Duration("outage", 10*time.Second, "time without a quorum, or with all nodes slow; above 5s")
)

// runCase runs a subtest. With -short, only the main cases run.
func runCase(t *testing.T, name string, main bool, test func(*testing.T)) {
	if main || !testing.Short() {
		t.Run(name, test)
	}
}

func TestMain(m *testing.M) {
	if lab.Inside() || lab.Enterable() != nil {
		framework.Main(m)
	} else {
		framework.Main(inLab{})
	}
}

// inLab runs the tests in a copy of this process, inside the lab's namespaces.
type inLab struct{}

func (inLab) Run() int {
	os.Setenv(framework.IsolatedEnv, framework.Binary)
	testenv.TempInMemory()
	code, err := lab.Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, "enter the lab:", err)
		return 1
	}
	return code
}

// must ends the test after an error.
func must(t *testing.T, err error) {
	t.Helper()
	if errors.Is(err, lab.ErrUnable) {
		testenv.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
}
