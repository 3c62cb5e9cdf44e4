//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/internal/base/farlink"
)

// stopAll sends SIGTERM to all nodes at once.
func (c *cluster) stopAll() {
	var stops sync.WaitGroup
	for _, nd := range c.nodes {
		stops.Go(nd.terminate)
	}
	stops.Wait()
}

func TestStopOfAWholeAsyncClusterLosesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, asyncSettings)
	c.startAll()
	const limit = 1_000_000
	for _, key := range []string{"all at once", "the followers first"} {
		leader := c.leader()
		l := startLoad(t, key, limit, 4, leader.resp)
		c.answersEarly("the load", func() {})
		if key == "the followers first" {
			for _, nd := range c.others(leader) {
				nd.terminate()
			}
			leader.terminate()
		} else {
			c.stopAll()
		}
		all := *l.end()[leader.resp]
		c.startAll()
		checkCount(t, c.nodes[0].r, key, limit, all)
	}
}

// newFarCluster is newCluster with a round trip between any two nodes.
func newFarCluster(t *testing.T, roundTrip time.Duration, settings string) *cluster {
	c := newCluster(t, 3, settings)
	text := readText(t, c.file)
	for _, nd := range c.nodes {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		go farlink.Serve(ln, nd.peer, roundTrip)
		line := fmt.Sprintf("peer = %q\n", nd.peer)
		text = strings.Replace(text, line, fmt.Sprintf("%speer_advertise = %q\n", line, ln.Addr()), 1)
	}
	if err := os.WriteFile(c.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestHandOverBetweenDistantNodesRefusesNoCall(t *testing.T) {
	t.Parallel()
	c := newFarCluster(t, 40*time.Millisecond, "[raft]\nheartbeat = '2s'\nelection = '2s'\nsilence_timeout = '2s'\n[limits]\nrequest_timeout = '5s'")
	c.startAll()
	for _, how := range []string{"transfer", "SIGTERM"} {
		leader := c.leader()
		staying := c.others(leader)
		l := startLoad(t, "wide "+how, 1_000_000, 3, staying[0].resp, staying[1].resp)
		eventually(t, 20*time.Second, "answers", func() bool { return l.answers() > 6 })
		if how == "SIGTERM" {
			leader.terminate()
		} else if _, stderr, code := limitd(t, "cluster", "transfer", "--addr", leader.resp); code != 0 {
			t.Fatal(stderr)
		}
		before := l.answers()
		eventually(t, 20*time.Second, "answers afterwards", func() bool { return l.answers() > before+12 })
		l.end()
		if all := l.sum(); len(all.sure) > 0 || all.inDoubt > 0 || c.leader() == leader {
			t.Errorf("%s: %v", how, all)
		}
	}
}
