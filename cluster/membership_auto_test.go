package cluster

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/cluster/internal/replica"
	"limitd/internal/testutil/testenv"
)

func autoJoins(c *Config) { c.AutoJoin = true }

// elsewhere returns the node's configuration with new addresses.
func (tn *testNode) elsewhere() Config {
	cfg := tn.cfg
	cfg.Members = slices.Clone(cfg.Members)
	cfg.Members[slices.Index(cfg.Members, tn.self())] = Member{ID: cfg.ID, Resp: "elsewhere:1", Peer: freeAddr()}
	return cfg
}

func (c *testCluster) startUntilLogged(tn *testNode, text string) {
	c.t.Helper()
	var log testenv.Output
	tn.cfg.Logger = logTo(&log)
	c.start(tn)
	eventually(c.t, "the log to say "+text, func() bool { return strings.Contains(log.String(), text) })
}

func TestAutoJoinReplacesOnlyTheMemberAtItsAddress(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3, autoJoins)
		members, first := slices.Clone(c.nodes), c.nodes[0]
		put(t, c.leader(), "kept")
		c.awaitVoters(members...)

		namesake := c.add(first.elsewhere())
		namesake.wipe()
		c.startUntilLogged(namesake, "already a member")
		namesake.Close()
		c.awaitVoters(members...)

		first.Close()
		first.wipe()
		c.start(first)
		eventually(t, "the old state", func() bool { return has(first, "kept") })
	})
}

func TestAutoJoinRegistersAMoveButNotACopy(t *testing.T) {
	changesAnAddress(t)
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3, autoJoins)
		put(t, c.leader(), "before")
		tn := c.others(c.leader())[0]
		eventually(t, "the state", func() bool { return has(tn, "before") })
		tn.Close()
		twin := c.add(tn.elsewhere())
		twin.wipe()
		twin.cfg.Heartbeat, twin.cfg.Election = time.Minute, time.Minute // keeps it out of elections
		if err := os.CopyFS(twin.cfg.DataDir, os.DirFS(tn.cfg.DataDir)); err != nil {
			t.Fatal(err)
		}
		c.start(tn)
		c.start(twin)
		twin.awaitFatal("is a copy")
		twin.Close()

		c.restart(tn, func(cfg *Config) { *cfg = tn.elsewhere() })
		eventually(t, "the new address", func() bool {
			s, _ := replica.FindServer(tn.replica.CommittedConfiguration().Servers, tn.cfg.ID)
			return string(s.Address) == tn.self().Peer
		})
	})
}

func TestAutoJoinDoesNotBootstrapBesideAnUnlistedSurvivor(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 2, autoJoins)
		a, b := c.nodes[0], c.nodes[1]
		put(t, c.leader(), "kept")
		survivor := c.newcomer("n3", autoJoins, func(cfg *Config) { cfg.Join, cfg.Members = nil, slices.Concat(a.cfg.Members, cfg.Members) })
		c.start(survivor)
		c.awaitVoters(a, b, survivor)
		for _, tn := range []*testNode{a, b} {
			tn.Close()
			tn.wipe()
		}
		var log testenv.Output
		a.cfg.Logger = logTo(&log)
		c.start(a)
		eventually(t, "the survivor's call", func() bool { return a.ownStatus().SawCluster })
		c.start(b)
		eventually(t, "a refusal", func() bool { return strings.Contains(log.String(), "refusing to bootstrap") })
	})
}

func TestFollowerThatCannotDialTheLeaderIsNotReady(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		leader, follower := c.leader(), c.newcomer("n2", func(cfg *Config) { cfg.NonVoter = true })
		c.start(follower)
		eventually(t, "readiness", func() bool { return follower.Status().Ready })
		c.restart(leader, func(cfg *Config) { cfg.PeerListen = freeAddr() })
		eventually(t, "the only voter to lead", leader.Leading)
		put(t, leader, "replicated")
		eventually(t, "a follower that gets entries but is not ready", func() bool {
			return has(follower, "replicated") && follower.lease.InTouch() && !follower.Status().Ready
		})
		c.restart(leader, func(cfg *Config) { cfg.PeerListen = "" })
		eventually(t, "readiness", func() bool { return follower.Status().Ready })
	})
}

func TestAutomaticReplacementAsksNothingOfTheOperator(t *testing.T) {
	testenv.Large(t)
	t.Parallel()
	for _, away := range []time.Duration{0, 130 * time.Millisecond, 1100 * time.Millisecond, 10100 * time.Millisecond} {
		virtual(t, func(t *testing.T) {
			var log testenv.Output
			c := startTestCluster(t, 3, autoJoins, func(cfg *Config) { cfg.Logger = logTo(&log) })
			put(t, c.leader(), "kept")
			c.awaitVoters(c.nodes...)
			tn := c.others(c.leader())[0]
			tn.Close()
			tn.wipe()
			time.Sleep(away)
			c.start(tn)
			c.awaitVoters(c.nodes...)
			if got := c.leader().Status().Applicants; got != tn.cfg.ID {
				t.Errorf("away for %s: the leader's applicants are %q", away, got)
			}
			time.Sleep(70 * time.Second) // a refusal that lasts a minute is a warning
			if got := c.leader().Status().Applicants; got != "" {
				t.Errorf("away for %s: %q are still applicants", away, got)
			}
			if line := regexp.MustCompile(`.*([Rr]estore th|already a member|rejected peer|handshake failed).*`).FindString(log.String()); line != "" {
				t.Errorf("away for %s: %s", away, line)
			}
		})
	}
}
