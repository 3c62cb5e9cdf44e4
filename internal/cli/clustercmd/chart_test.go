package clustercmd

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"limitd/internal/cli/rollout"
	"limitd/internal/testutil/clitest"
	"limitd/internal/testutil/nettest"
)

// The verdicts on a cluster that answers are tested in internal/cli/rollout and e2e/kubernetes.
func TestChartCheckPassesIfItReachesNoPod(t *testing.T) {
	out, err := checkPods(t, clitest.FreeAddress(t))
	for _, want := range []string{"warning: the quorum and the members were not checked", "cannot connect", "shows none of them ready"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%v; want %q in:\n%s", err, want, out)
		}
	}
}

// A removed node exits soon after each start.
func TestChartCheckTakesAPodThatExitsForDown(t *testing.T) {
	ln := nettest.Listen(t)
	exit := sync.OnceFunc(func() { ln.Close() })
	go nettest.Serve(ln, func(net.Conn) { exit() })
	if out, err := checkPods(t, ln.Addr().String()); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestChartCheckFailsIfAPodRefusesIt(t *testing.T) {
	for reply, want := range map[string]string{
		"-WRONGPASS invalid password": "WRONGPASS",
		"-ERR this port requires TLS": "requires TLS",
	} {
		out, err := checkPods(t, clitest.FreeAddress(t), clitest.NodeWithStatus(t, reply, nil))
		if err == nil || !strings.Contains(err.Error(), want) || out != "" {
			t.Errorf("%v; want %q, and no warning:\n%s", err, want, out)
		}
	}
}

// checkPods returns the warnings and the verdict on a restart of these pods.
func checkPods(t *testing.T, addrs ...string) (string, error) {
	var out strings.Builder
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.SetErr(&out)
	err := checkChartCluster(cmd, rollout.Plan{Name: "limitd", Replicas: len(addrs), Restarts: true, Installed: addrs})
	return out.String(), err
}
