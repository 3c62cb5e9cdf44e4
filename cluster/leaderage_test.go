package cluster

import (
	"testing"
	"time"
)

// wantLeaderSince watches the nodes for 5 s. None may report another time for the election, and
// all must know it for the last second.
func (c *sickCluster) wantLeaderSince(elected time.Time, nodes ...*testNode) {
	c.t.Helper()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, tn := range nodes {
			s, want := tn.Status(), time.Since(elected)
			if s.LeaderAgeKnown && (s.LeaderAge-want).Abs() > 500*time.Millisecond {
				c.t.Fatalf("%s says that %s took over %v ago, want %v", s.ID, s.LeaderID, s.LeaderAge, want)
			}
			if !s.LeaderAgeKnown && time.Until(end) < time.Second {
				c.t.Fatalf("%s does not know when the leader took over", s.ID)
			}
		}
	}
}

func TestLeaderAge(t *testing.T) {
	t.Parallel()
	runVirtual(t, "nodes that return late report the election", func(t *testing.T) {
		c := startSickCluster(t)
		c.drop(c.old, c.others(c.old)...)
		leader := c.leader(c.old)
		elected := time.Now()
		time.Sleep(20 * time.Second)
		if s := c.old.Status(); s.LeaderAgeKnown {
			t.Errorf("the isolated node reports %v", s.LeaderAge)
		}
		c.deliver()
		c.wantLed(time.Minute, c.nodes...)
		c.wantLeaderSince(elected, c.nodes...)

		follower := c.others(leader)[0]
		follower.Close()
		c.start(follower)
		c.wantLeaderSince(elected, c.nodes...)
	})
	runVirtual(t, "a leader that has just woken up says nothing", func(t *testing.T) {
		c := startSickCluster(t)
		c.drop(c.old, c.others(c.old)...)
		time.Sleep(50 * time.Millisecond)
		c.old.cfg.Clock.(*movedClock).boot.Add(int64(20 * time.Second))
		if s := c.old.Status(); s.LeaderAgeKnown {
			t.Errorf("it reports %v", s.LeaderAge)
		}
	})
	runVirtual(t, "a status of an older release or term says nothing", func(t *testing.T) {
		c := startSickCluster(t)
		follower := c.others(c.old)[0]
		c.within(5*time.Second, "the leader's age", func() bool { return follower.Status().LeaderAgeKnown })
		time.Sleep(time.Microsecond) // no poll is due at this instant
		status := c.old.ownStatus()
		for _, term := range []uint64{0, status.LedTerm - 1} {
			status.LedTerm = term
			follower.peers.NotePolled(status)
			if s := follower.Status(); s.LeaderAgeKnown {
				t.Errorf("with led_term %d, it reports %v", term, s.LeaderAge)
			}
		}
	})
}
