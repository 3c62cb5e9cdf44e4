package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/cluster/internal/peer"
	"limitd/fsm"
)

// fleet is a cluster whose name leads to its running nodes.
type fleet struct{ *testCluster }

func newFleet(t *testing.T, n int) fleet {
	f := fleet{newTestCluster(t, 0)}
	for range n {
		f.launch()
	}
	return f
}

func startFleet(t *testing.T) fleet {
	t.Helper()
	f := newFleet(t, 3)
	if err := f.nodes[0].Init(nil); err != nil {
		t.Fatal(err)
	}
	put(t, f.leader(), "kept")
	for _, tn := range f.nodes {
		eventually(t, "the pool", func() bool { return tn.Status().KeepsVoters == 3 })
	}
	return f
}

func (f fleet) resolve(context.Context) (addrs []string, _ error) {
	for _, n := range f.running(nil) {
		addrs = append(addrs, n.env.Self().Peer)
	}
	return addrs, nil
}

// launch starts a node with a new name, a new address and an empty disk.
func (f fleet) launch(change ...func(*Config)) *testNode {
	f.t.Helper()
	tn := f.newcomer(fmt.Sprint("n", len(f.nodes)+1), func(c *Config) {
		c.Join = nil
		c.Discover = f.resolve
		c.LogStore = testStore()
	})
	for _, apply := range change {
		apply(&tn.cfg)
	}
	f.start(tn)
	return tn
}

func discovers(nodes ...*testNode) func(*Config) {
	var addrs []string
	for _, tn := range nodes {
		addrs = append(addrs, tn.self().Peer)
	}
	return func(c *Config) { c.Discover = func(context.Context) ([]string, error) { return addrs, nil } }
}

func (tn *testNode) awaitWaiting(reason string) {
	tn.cluster.t.Helper()
	eventually(tn.cluster.t, tn.cfg.ID+" to say "+reason, func() bool { return strings.Contains(tn.Status().Waiting, reason) })
}

func wantInitError(t *testing.T, err error, passes bool, text string) {
	t.Helper()
	if err == nil || errors.Is(err, ErrNotNow) != passes || !strings.Contains(err.Error(), text) {
		t.Fatalf("Init: %v, want %q, passing: %v", err, text, passes)
	}
}

func TestInit(t *testing.T) {
	t.Parallel()
	runVirtual(t, "needs all the voters, and nothing starts without it", func(t *testing.T) {
		f := newFleet(t, 2)
		founder := f.nodes[0]
		wantInitError(t, founder.Init(nil), true, "leads to 2")
		f.launch()
		time.Sleep(20 * time.Second)
		for _, tn := range f.nodes {
			tn.awaitWaiting("limitd cluster init")
			if s := tn.Status(); s.Role != "waiting" || s.WasReady {
				t.Fatalf("%+v", s)
			}
		}
		extra := f.launch()
		f.restart(extra, func(c *Config) { c.Voters = 5 })
		wantInitError(t, founder.Init(nil), false, "same --discover and --voters")
		f.restart(extra, func(c *Config) { c.NonVoter = true })
		if err := founder.Init(nil); err != nil {
			t.Fatal(err)
		}
		for _, tn := range f.nodes[:3] {
			if err := tn.Init(nil); !errors.Is(err, ErrClusterExists) {
				t.Errorf("a second Init on %s: %v", tn.cfg.ID, err)
			}
		}
		f.awaitMembers(f.nodes, f.nodes[:3]...)
	})
	runVirtual(t, "refuses more nodes than DNS may show", func(t *testing.T) {
		wantInitError(t, newFleet(t, 8).nodes[0].Init(nil), true, "scale down to 3")
	})
	runVirtual(t, "waits for a silent address, which may have the cluster", func(t *testing.T) {
		f := newFleet(t, 3)
		founder := f.launch(discovers(f.nodes...))
		f.nodes[0].Close()
		wantInitError(t, founder.Init(nil), true, "not every node could be asked")
	})
	runVirtual(t, "on all nodes at once makes one cluster", func(t *testing.T) {
		f := newFleet(t, 6)
		founders := make(chan *testNode, 6)
		var all sync.WaitGroup
		for _, tn := range f.nodes {
			all.Go(func() {
				if tn.Init(nil) == nil {
					founders <- tn
				}
			})
		}
		all.Wait()
		if len(founders) != 1 {
			t.Fatalf("%d founders", len(founders))
		}
		put(t, f.leader(), "kept")
		for _, tn := range f.nodes {
			tn.awaitRole("spare", "follower", "leader")
		}
		if n := f.leader().Status().Voters; n != 3 {
			t.Errorf("%d voters", n)
		}
	})
	runVirtual(t, "has one founder, even after a restart", func(t *testing.T) {
		f := newFleet(t, 3)
		asked := f.nodes[0]
		request := []byte(f.nodes[2].replica.RaftID + " " + asked.replica.RaftID)
		if refusal, o := f.nodes[2].peers.Port.CallAnyone(asked.self().Peer, peer.KindFound, request, testPatience); o != fsm.Applied || len(refusal) > 0 {
			t.Fatalf("%v: %s", o, refusal)
		}
		f.restart(asked)
		wantInitError(t, f.nodes[1].Init(nil), true, "n3 has begun")
		if err := f.nodes[2].Init(nil); err != nil {
			t.Fatal(err)
		}
	})
	runVirtual(t, "refuses a node that has seen a cluster", func(t *testing.T) {
		f := startFleet(t)
		f.nodes[0].Close()
		f.nodes[1].Close()
		time.Sleep(time.Second)
		witness := f.launch()
		witness.awaitWaiting("no reachable leader")
		if err := witness.Init(nil); !errors.Is(err, ErrClusterExists) {
			t.Fatalf("beside a survivor: %v", err)
		}
		if s := f.nodes[2].Status(); s.Ready || !s.WasReady {
			t.Errorf("the survivor: %+v", s)
		}
		f.nodes[2].Close()
		f.restart(witness)
		f.launch()
		wantInitError(t, f.launch().Init(nil), false, "n4 has seen a cluster")
	})
	runVirtual(t, "from a survivor's backup", func(t *testing.T) {
		old := startFleet(t)
		survivor := old.nodes[2]
		old.nodes[0].Close()
		old.nodes[1].Close()
		time.Sleep(time.Second)
		path, err := survivor.SaveSnapshot()
		if err != nil {
			t.Fatal(err)
		}
		survivor.Close()
		backup, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}

		f := newFleet(t, 4)
		wantInitError(t, f.nodes[0].Init(bytes.NewReader(backup[:len(backup)-1])), false, "invalid backup")
		if err := f.nodes[1].Init(bytes.NewReader(backup)); err != nil {
			t.Fatal(err)
		}
		f.restart(f.nodes[1]) // before its first entry
		put(t, f.leader(), "new")
		for _, tn := range f.nodes {
			f.restart(tn)
			eventually(t, "the state", func() bool { return has(tn, "kept") && has(tn, "new") })
		}
		f.launchSpare()

		survivor.cfg.Discover = f.resolve
		wantSuperseded(t, survivor, survivor.tryStart())
	})
}

func TestDiscovery(t *testing.T) {
	t.Parallel()
	runVirtual(t, "needs only one member's address", func(t *testing.T) {
		f := startFleet(t)
		f.launchSpare(discovers(f.others(f.leader())[0]))
	})
	runVirtual(t, "joins neither of two clusters, and members report the other", func(t *testing.T) {
		a, b := startFleet(t), startFleet(t)
		rival := b.launchSpare(func(c *Config) { c.ID, c.Members[0].ID = "other", "other" })
		a.launch(discovers(a.nodes[1], rival)).awaitWaiting("joins neither")
		a.restart(a.nodes[0], discovers(rival))
		eventually(t, "the conflict", func() bool { return a.nodes[0].hearsRival(rival) })
		a.awaitVoters(a.nodes[:3]...)
	})
	runVirtual(t, "keeps nodes unhealthy whose image has a cluster of its own", func(t *testing.T) {
		image := startTestCluster(t, 1).leader()
		put(t, image, "smoke test")
		image.Close()
		f := newFleet(t, 0)
		for range 2 {
			f.launch(func(c *Config) {
				c.ID, c.Members[0].ID = "n1", "n1"
				if err := os.CopyFS(c.DataDir, os.DirFS(image.cfg.DataDir)); err != nil {
					t.Fatal(err)
				}
			})
		}
		time.Sleep(5 * time.Second)
		for _, tn := range f.nodes {
			if s := tn.Status(); !s.Alone || s.WasReady || s.Conflicts == "" {
				t.Errorf("%+v", s)
			}
		}
	})
	runVirtual(t, "joins a recovered survivor", func(t *testing.T) {
		f := startFleet(t)
		survivor := f.nodes[2]
		f.stop()
		f.start(survivor)
		f.launch().awaitWaiting("no reachable leader")
		survivor.Close()
		recovered(t, survivor)
		f.start(survivor)
		f.launch()
		awaitOnlyVoters(t, f.nodes[2:]...)
	})
	runVirtual(t, "finds members that have all moved with their disks", func(t *testing.T) {
		changesAnAddress(t)
		f := startFleet(t)
		f.stop()
		for _, tn := range f.nodes {
			f.restart(tn, func(c *Config) { *c = tn.elsewhere() })
		}
		put(t, f.leader(), "moved")
		f.launchSpare()
	})
}
