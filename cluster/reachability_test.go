package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

func TestWhenAnUndialableLeaderHandsOver(t *testing.T) {
	for name, tc := range map[string]struct {
		voters  int
		reports dialReports // a leads
		want    string
	}{
		"healthy":                   {3, dialReports{"a": nil, "b": nil, "c": nil}, ""},
		"one broken link":           {3, dialReports{"a": nil, "b": {"a"}, "c": nil}, ""},
		"one that dials nobody":     {3, dialReports{"a": nil, "b": {"a", "c"}, "c": nil}, ""},
		"one broken link, one down": {3, dialReports{"a": {"c"}, "b": {"a", "c"}}, ""},
		"one broken link, two down": {5, dialReports{"a": nil, "b": {"a"}, "c": nil}, ""},
		"undialable":                {3, dialReports{"a": nil, "b": {"a"}, "c": {"a"}}, "b"},
		"no successor would win":    {3, dialReports{"a": nil, "b": {"a", "c"}, "c": {"a"}}, ""},
		"a quorum dials it":         {5, dialReports{"a": nil, "b": {"a"}, "c": {"a"}, "d": nil, "e": nil}, ""},
		"two undialable":            {5, dialReports{"a": {"b"}, "b": {"a"}, "c": {"a", "b"}, "d": {"a", "b"}, "e": {"a", "b"}}, "c"},
		"the best connected":        {5, dialReports{"a": nil, "b": {"a"}, "c": {"a"}, "d": nil}, "d"},
		"the best is not caught up": {5, dialReports{"a": nil, "b": {"a"}, "c": {"a"}, "d": {"a"}, "e": nil}, "b"},
	} {
		var all []raft.Server
		for _, id := range "abcde"[:tc.voters] {
			all = append(all, raft.Server{ID: raft.ServerID(id)})
		}
		ready := func(s raft.Server) bool { return s.ID != "e" }
		if got := tc.reports.betterLeader("a", all, ready); got != tc.want {
			t.Errorf("%s: hands over to %q, want %q", name, got, tc.want)
		}
	}
}

// refuseDials makes new connections from a node to another fail. The opposite direction works.
func (f *firewall) refuseDials(from, to *testNode, andClose bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pair := [2]string{from.cfg.self().Peer, to.cfg.self().Peer}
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
		c, old := startPatientCluster(t, 3)
		a, b := c.others(old)[0], c.others(old)[1]
		term := old.Status().Term
		c.refuseDials(a, old, true)
		eventually(t, "the leader to hear of one broken link", func() bool {
			a.pollOnce()
			old.pollOnce()
			p, _ := old.peers.polledPeer(a.cfg.ID)
			return slices.Contains(p.status.Undialable, old.replica.raftID)
		})
		if to := old.reach.betterLeader(); to != "" {
			t.Fatalf("it hands over to %s because of one link", to)
		}

		c.refuseDials(b, old, true)
		next := c.leader(old)
		put(t, next, "after")
		for _, tn := range c.nodes {
			tn.pollOnce()
		}
		if to := next.reach.betterLeader(); to != "" || next.Status().Term != term+1 {
			t.Errorf("in term %d after %d, the successor would hand over to %q", next.Status().Term, term, to)
		}
	})
}

// A new firewall rule may spare the connections that carry the polls.
func TestFailedForwardingIsReportedUntilItWorks(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, l := startPatientCluster(t, 3)
		f := c.others(l)[0]
		reported := func() bool { return slices.Contains(f.ownStatus().Undialable, l.replica.raftID) }
		f.peers.port.SetCredentials(nil) // retires the connections
		c.refuseDials(f, l, false)
		eventually(t, "a report", func() bool {
			_, o := f.Forward([]byte("x"), time.Second)
			f.reach.failed.Store(nil)
			return o == fsm.Refused && reported()
		})
		c.firewall.mu.Lock()
		clear(c.rejected)
		c.firewall.mu.Unlock()
		eventually(t, "the report to end", func() bool { return !reported() })
	})
}
