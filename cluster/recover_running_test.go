package cluster

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/internal/base/peertls"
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
		if _, err := Recover(tn.cfg.DataDir, tn.cfg.self()); err != nil {
			t.Fatal(err)
		}
	}
	tn.cluster.start(tn)
}

func TestRecoveryReportsALeaderBeforeARecentStart(t *testing.T) {
	var started, following peerStatus
	started.RaftID, following.RaftID = "n1-00000001", "n2-00000002"
	started.ClusterID, following.ClusterID = "c", "c"
	started.Stranded = new(time.Second)
	following.Current = true
	if _, err := planRecovery([]*peerStatus{&started, &following}, nil); err == nil || !strings.Contains(err.Error(), "n2 has a leader") {
		t.Fatalf("got %v, want the node that has a leader", err)
	}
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
		waiting.members.joining.into.Store(new(spare.replica.lineage())) // as if the last leader had still invited it
		time.Sleep(recoverAfter - 5*time.Second)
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
		time.Sleep(recoverAfter + 5*time.Second)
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

func TestRecoveryPlans(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(a, b *peerStatus)
		want   string
	}{
		"equal logs":         {func(_, _ *peerStatus) {}, "survivor a"},
		"a longer log":       {func(_, b *peerStatus) { b.LastIndex++ }, "survivor b"},
		"a later term":       {func(a, b *peerStatus) { a.LastIndex++; b.LastTerm++ }, "survivor b"},
		"a regional node":    {func(a, _ *peerStatus) { a.NonVoter = true }, "survivor b"},
		"an older release":   {func(_, b *peerStatus) { b.Stranded = nil }, "only while it is stopped"},
		"a stopping node":    {func(a, _ *peerStatus) { a.Stopping = true }, "a is stopping"},
		"a second recovery":  {func(_, b *peerStatus) { b.Generation++ }, "different histories"},
		"a running majority": {func(a, _ *peerStatus) { a.Servers = a.Servers[:3] }, "no recovery is needed"},
		"a full disk":        {func(a, _ *peerStatus) { a.DiskLow = true }, "no disk space"},
		"no data":            {func(a, b *peerStatus) { a.Empty, b.Empty = true, true }, "restore a backup"},
	} {
		a := peerStatus{RaftID: "a-00000001", ClusterID: "c", Stranded: new(time.Minute)}
		for _, id := range "abcde" {
			a.Servers = append(a.Servers, peerServer{RaftID: string(id) + "-00000001", Voter: true})
		}
		b := a
		b.RaftID = "b-00000001"
		tc.change(&a, &b)
		plan, err := planRecovery([]*peerStatus{&b, &a}, nil)
		got := "survivor " + plan.Survivor
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// The nodes that the survivor cannot reach may have given their votes to a spare, or to a node that it has never heard of.
func TestRecoveryNeedsEverySilentNodeNamed(t *testing.T) {
	survivor := &peerStatus{RaftID: "a-00000001", ClusterID: "c", Stranded: new(time.Minute)}
	for _, id := range []string{"a", "b", "c", "spare"} {
		survivor.Servers = append(survivor.Servers, peerServer{RaftID: id + "-00000001", Peer: id + ":1", Voter: id != "spare"})
	}
	nodes := []*peerStatus{survivor, {RaftID: "b-00000002", Peer: "b:1", Empty: true}}
	failures := map[string]error{"c:1": peer.ErrNoAnswer, "spare:1": peer.ErrNoAnswer, "new:1": peer.ErrNoTLS}
	plan, err := planRecovery(nodes, failures)
	if err != nil || !slices.Equal(plan.Emptied, []string{"b"}) || !slices.Equal(plan.LostVoters, []string{"b", "c"}) {
		t.Fatalf("%+v, %v", plan, err)
	}
	for named, ok := range map[string]bool{"b c spare": false, "b c new:1": false, "b c spare new:1": true, "b c spare new gone:1": true} {
		if err := plan.checkLost(strings.Fields(named)); (err == nil) != ok {
			t.Errorf("%s: %v", named, err)
		}
	}
	for _, refusal := range []error{peertls.ErrUntrusted, peer.ErrNoTLS} {
		failures["c:1"] = refusal
		if _, err := planRecovery(nodes, failures); err == nil {
			t.Errorf("a voter counts as lost after %q", refusal)
		}
	}
}

func TestATLSAlertShowsThatANodeRuns(t *testing.T) {
	here, there := net.Pipe()
	defer here.Close()
	go tls.Server(there, &tls.Config{}).Handshake() // it has no certificate, and so sends an alert
	if err := tls.Client(here, &tls.Config{ServerName: "n2"}).Handshake(); !refusedByNode(err) {
		t.Errorf("%v counts as silence", err)
	}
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
		eventually(t, "its end", func() bool { return spare.members.removed.reason() != nil })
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
