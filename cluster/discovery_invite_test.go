package cluster

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/internal/testutil/testenv"
)

// startUnlisted starts a cluster, and returns the setting for a name that leads only to later nodes.
func startUnlisted(t *testing.T) (fleet, func(*Config)) {
	f := startFleet(t)
	old, _ := f.resolve(t.Context())
	name := func(c *Config) {
		c.StopTimeout = 30 * time.Second
		c.FinalBackup = true
		c.Discover = func(ctx context.Context) ([]string, error) {
			addrs, err := f.resolve(ctx)
			return slices.DeleteFunc(addrs, func(addr string) bool { return slices.Contains(old, addr) }), err
		}
	}
	for _, tn := range f.nodes {
		f.restart(tn, name)
	}
	awaitOnlyVoters(t, f.nodes...)
	time.Sleep(2 * time.Second)
	return f, name
}

func TestLeaderInvites(t *testing.T) {
	testenv.Large(t)
	t.Parallel()
	runVirtual(t, "when all voters stop", func(t *testing.T) {
		f, name := startUnlisted(t)
		stopped := retire(f.nodes...)
		time.Sleep(5 * time.Second)
		fresh := []*testNode{f.launch(name), f.launch(name), f.launch(name)}
		stopped()
		awaitOnlyVoters(t, fresh...)
	})
	runVirtual(t, "when a voter is dead", func(t *testing.T) {
		f, name := startUnlisted(t)
		f.nodes[0].Close()
		f.launch(name)
		awaitOnlyVoters(t, f.nodes[1:]...)
	})
	for title, launch := range map[string]func(f fleet, name func(*Config)) *testNode{
		"no node of another name": func(f fleet, _ func(*Config)) *testNode {
			return f.launch(discovers(f.launch(discovers())))
		},
		"no node that has a founder": func(f fleet, name func(*Config)) *testNode {
			return f.launch(name, func(c *Config) {
				if _, err := datadir.AcceptFounder(c.DataDir, "n9-00000009"); err != nil {
					f.t.Fatal(err)
				}
			})
		},
		"no regional node": func(f fleet, name func(*Config)) *testNode {
			return f.launch(name, func(c *Config) { c.NonVoter = true })
		},
	} {
		runVirtual(t, title, func(t *testing.T) {
			f, name := startUnlisted(t)
			stopped := retire(f.nodes...)
			tn := launch(f, name)
			stopped()
			if s := tn.ownStatus(); !s.Empty || s.SawCluster {
				t.Errorf("%+v", s)
			}
		})
	}
	runVirtual(t, "no node that is too late, and may be needed for a restore", func(t *testing.T) {
		f, name := startUnlisted(t)
		follower := f.others(f.leader())[0]
		stopped := retire(f.nodes...)
		time.Sleep(17 * time.Second)
		fresh := []*testNode{f.launch(name), f.launch(name), f.launch(name)}
		follower.Close()
		stopped()
		if err := fresh[0].Init(nil); err != nil {
			t.Fatal(err)
		}
	})
	runVirtual(t, "no node beside another cluster", func(t *testing.T) {
		f, name := startUnlisted(t)
		f.launch(func(c *Config) { c.Discover = nil })
		tn := f.launch(name)
		const onlyTheOther = "would not move the votes"
		tn.awaitWaiting(onlyTheOther)
		defer retire(f.nodes[:3]...)()
		time.Sleep(5 * time.Second)
		if waiting := tn.Status().Waiting; !strings.Contains(waiting, onlyTheOther) {
			t.Error(waiting)
		}
	})
}
