//go:build e2e

package failover

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/base/farlink"
	"limitd/internal/testutil/nettest"
)

func TestStopOfAWholeAsyncClusterLosesNothing(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, asyncSettings)
	c.StartAll()
	const limit = 1_000_000
	for _, key := range []string{"all at once", "the followers first"} {
		leader := c.Leader()
		l := framework.StartLoad(t, key, limit, 4, leader.Addr)
		answersEarly(c, "the load", func() {})
		if key == "the followers first" {
			for _, nd := range c.Others(leader) {
				nd.Terminate()
			}
			leader.Terminate()
		} else {
			c.StopAll()
		}
		all := *l.Stop()[leader.Addr]
		c.StartAll()
		framework.CheckCount(t, c.Nodes[0].Client, key, limit, all)
	}
}

// newFarCluster is NewCluster with a round trip between any two nodes.
func newFarCluster(t *testing.T, roundTrip time.Duration, settings string) *framework.Cluster {
	c := framework.NewCluster(t, 3, settings)
	text := framework.ReadText(t, c.ConfigFile)
	for _, nd := range c.Nodes {
		ln := nettest.Listen(t)
		go farlink.Serve(ln, nd.PeerAddr, roundTrip)
		line := fmt.Sprintf("peer = %q\n", nd.PeerAddr)
		text = strings.Replace(text, line, fmt.Sprintf("%speer_advertise = %q\n", line, ln.Addr()), 1)
	}
	if err := os.WriteFile(c.ConfigFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestHandOverBetweenDistantNodesRefusesNoCall(t *testing.T) {
	t.Parallel()
	c := newFarCluster(t, 40*time.Millisecond, "[raft]\nheartbeat = '2s'\nelection = '2s'\nsilence_timeout = '2s'\n[limits]\nrequest_timeout = '5s'")
	c.StartAll()
	for _, how := range []string{"transfer", "SIGTERM"} {
		leader := c.Leader()
		staying := c.Others(leader)
		l := framework.StartLoad(t, "wide "+how, 1_000_000, 3, staying[0].Addr, staying[1].Addr)
		framework.Eventually(t, 20*time.Second, "answers", func() bool { return l.Decisions() > 6 })
		if how == "SIGTERM" {
			leader.Terminate()
		} else if _, stderr, code := framework.RunCLI(t, "cluster", "transfer", "--addr", leader.Addr); code != 0 {
			t.Fatal(stderr)
		}
		before := l.Decisions()
		framework.Eventually(t, 20*time.Second, "answers afterwards", func() bool { return l.Decisions() > before+12 })
		l.Stop()
		if all := l.Sum(); len(all.Refused) > 0 || all.InDoubt > 0 || c.Leader() == leader {
			t.Errorf("%s: %v", how, all)
		}
	}
}
