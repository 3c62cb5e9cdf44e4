package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/cluster/internal/env"
	"limitd/fsm"
	"limitd/internal/testutil/testenv"
)

// refuseDials makes new connections from a node to another fail. The opposite direction works.
func (f *firewall) refuseDials(from, to *testNode, andClose bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pair := [2]string{from.self().Peer, to.self().Peer}
	f.rejected[pair] = true
	for _, c := range f.conns[pair] {
		if andClose {
			c.Close()
		}
	}
}

func TestLeaderThatCannotBeDialledHandsOver(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var log testenv.Output
		c, old := startPatientCluster(t, 3, func(cfg *Config) { cfg.Logger = logTo(&log) })
		attempts := func() int { return strings.Count(log.String(), "transferring leadership") }
		a, b := c.others(old)[0], c.others(old)[1]
		term := old.Status().Term
		c.refuseDials(a, old, true)
		eventually(t, "the leader to hear of one broken link", func() bool {
			a.pollOnce()
			old.pollOnce()
			p, _ := old.peers.PolledPeer(a.cfg.ID)
			return slices.Contains(p.Status.Undialable, old.replica.RaftID)
		})
		time.Sleep(3 * env.CheckEvery)
		if attempts() > 0 {
			t.Fatal("it has handed over because of one link")
		}

		c.refuseDials(b, old, true)
		next := c.leader(old)
		put(t, next, "after")
		time.Sleep(5 * env.CheckEvery)
		if now := next.Status().Term; now != term+1 || attempts() != 1 {
			t.Errorf("%d attempts, and term %d after %d", attempts(), now, term)
		}
	})
}

// A new firewall rule may spare the connections that carry the polls.
func TestFailedForwardingIsReportedUntilItWorks(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, l := startPatientCluster(t, 3)
		f := c.others(l)[0]
		reported := func() bool { return slices.Contains(f.ownStatus().Undialable, l.replica.RaftID) }
		f.peers.Port.SetCredentials(nil) // retires the connections
		c.refuseDials(f, l, false)
		eventually(t, "a report", func() bool {
			_, o := f.Forward([]byte("x"), time.Second)
			f.monitor.NotePoll(nil)
			return o == fsm.Refused && reported()
		})
		c.firewall.mu.Lock()
		clear(c.rejected)
		c.firewall.mu.Unlock()
		eventually(t, "the report to end", func() bool { return !reported() })
	})
}
