package cluster

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/membership"
)

// owners holds the requests of the nodes that can restart.
type owners map[*testNode]chan Restart

func (f fleet) letRestart() owners {
	o := owners{}
	for _, tn := range f.nodes {
		asked := make(chan Restart, 1)
		o[tn] = asked
		f.restart(tn, func(c *Config) { c.Restart = func(r Restart) { asked <- r } })
		tn.awaitRole("follower", "leader", "spare")
	}
	return o
}

// obey waits for a node's request, and does what a server would.
func (o owners) obey(t *testing.T, tn *testNode) {
	t.Helper()
	eventually(t, tn.cfg.ID+" to ask for its restart", func() bool { return len(o[tn]) > 0 })
	tn.Close()
	if r := <-o[tn]; r.Recover {
		if _, err := Recover(tn.cfg.DataDir, tn.self()); err != nil {
			t.Fatal(err)
		}
	}
	tn.cluster.start(tn)
}

func TestRunningSurvivorsRecoverFromTheNewestLog(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFleet(t)
		behind, spare := f.nodes[0], f.launchSpare()
		owners := f.letRestart()
		refuses := func(tn *testNode, reason string, lost ...string) {
			t.Helper()
			if _, err := tn.Recover(lost); err == nil || !strings.Contains(err.Error(), reason) {
				t.Fatalf("with %v lost: %v, want %q", lost, err, reason)
			}
		}
		eventually(t, "the spare to have a leader", func() bool { return spare.ownStatus().Current })
		refuses(spare, "has a leader", "n2", "n3")
		behind.Close()
		put(t, f.leader(behind), "late")
		eventually(t, "the spare to have the entry", func() bool { return has(spare, "late") })
		f.nodes[1].Close()
		f.nodes[2].Close()
		f.start(behind)
		waiting := f.launch()
		spare.invite(waiting, true, "") // as if the last leader had still invited it
		time.Sleep(membership.RecoverAfter - 5*time.Second)
		refuses(waiting, "try again in", "n2", "n3")
		time.Sleep(10 * time.Second)
		refuses(waiting, "n3 is missing too", "n2")
		refuses(waiting, "n1 is not lost", "n1", "n2", "n3")

		plan, err := waiting.Recover([]string{"n3", "n2"})
		if err != nil || plan.Survivor != spare.cfg.ID || !slices.Equal(plan.Rejoining, []string{"n1"}) {
			t.Fatalf("%+v, %v", plan, err)
		}
		refuses(behind, "already restarting", "n2", "n3")

		// The other survivor crashes while it moves its files, before the recovered one serves.
		behind.Close()
		if err := os.Remove(filepath.Join(behind.cfg.DataDir, datadir.IdentityFile)); err != nil {
			t.Fatal(err)
		}
		f.start(behind)
		if s := behind.ownStatus(); !s.Empty || !s.SawCluster {
			t.Fatalf("it has kept the old generation, or could start a cluster: %+v", s)
		}
		time.Sleep(time.Second) // for its request
		spare.Close()
		behind.awaitWaiting("may have the last copy")
		owners.obey(t, spare)
		awaitOnlyVoters(t, spare, behind, waiting)
		if !has(behind, "late") || behind.Status().Generation != 2 {
			t.Errorf("after the recovery: %+v", behind.Status())
		}
	})
}

func TestRecoveryBesideVotersThatRunWithEmptyDisks(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3, autoJoins)
		put(t, c.leader(), "kept")
		c.nodes[0].awaitRole("leader", "follower")
		for _, tn := range c.nodes[1:] {
			tn.Close()
		}
		time.Sleep(membership.RecoverAfter + 5*time.Second)
		for _, tn := range c.nodes[1:] {
			tn.cfg.DataDir = t.TempDir()
			c.start(tn)
		}
		for _, tn := range c.nodes {
			plan, err := tn.PlanRecovery()
			if want := []string{"n2", "n3"}; err != nil || !slices.Equal(plan.Lost, want) || !slices.Equal(plan.Emptied, want) {
				t.Errorf("at %s: %+v, %v", tn.cfg.ID, plan, err)
			}
		}
	})
}

func TestSpareJoinsAgainOnlyIfItWasAwayAtItsRemoval(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFleet(t)
		spare := f.launchSpare()
		owners := f.letRestart()
		remove := Change{Op: ChangeRemove, ID: spare.cfg.ID}
		for range 2 {
			spare.Close()
			f.change(f.leader(spare), remove)
			f.start(spare)
			owners.obey(t, spare)
			spare.awaitRole("spare")
		}
		f.change(f.leader(), remove)
		eventually(t, "its end", func() bool { return spare.members.IsRemoved() })
	})
}

func TestInitSkipsOnlyTheAddressesThatAreNamedLost(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f, dead := newFleet(t, 2), []string{freeAddr(), freeAddr()}
		founder := f.launch(func(c *Config) {
			c.Discover = func(ctx context.Context) ([]string, error) {
				addrs, err := f.resolve(ctx)
				return append(addrs, dead...), err
			}
		})
		if err := founder.InitWith(InitOptions{Lost: dead[:1]}); err == nil || !strings.Contains(err.Error(), dead[1]) {
			t.Fatalf("with one dead address unnamed: %v", err)
		}
		if err := founder.InitWith(InitOptions{Lost: dead}); err != nil {
			t.Fatal(err)
		}
		put(t, f.leader(), "k")
	})
}

func TestFormerLeaderLagsSinceItLostItsQuorum(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFleet(t)
		f.change(f.leader(), Change{Op: ChangeTransfer})
		time.Sleep(time.Minute)
		leader := f.leader()
		for _, tn := range f.others(leader) {
			tn.Close()
		}
		time.Sleep(11 * time.Second)
		if lag := leader.Status().Lag; lag < 11*time.Second || lag > 13*time.Second {
			t.Errorf("the lag is %v", lag)
		}
	})
}
