package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/membership"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/fsm"
	"limitd/internal/testutil/testenv"
)

func TestNodeThatWasRemovedWhileItWasDownIsTold(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		dead := c.others(l)[0]
		eventually(t, "it to have the log", func() bool { return !dead.replica.Empty() }) // else it would wait to be taken in
		dead.Close()
		c.change(l, Change{Op: ChangeRemove, ID: dead.cfg.ID})
		put(t, l, "without it")
		for range 2 { // it says so each time
			c.start(dead)
			dead.awaitRemoved()
			dead.Close()
			dead.forget()
		}
		c.awaitVoters(c.others(dead)...)
	})
}

func TestNodeThatWasRemovedWhileItWasCutOffIsTold(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		runVirtual(t, role, func(t *testing.T) {
			c := startTestCluster(t, 3)
			cut := c.leader()
			put(t, cut, "before")
			if role == "follower" {
				cut = c.others(cut)[0]
			}
			cut.awaitListed()
			c.sever(cut)
			next := c.leader(cut)
			c.change(next, Change{Op: ChangeRemove, ID: cut.cfg.ID})
			if err := cut.removedReason(); err != nil {
				t.Errorf("nobody can have told it: %v", err)
			}
			c.heal()
			cut.awaitRemoved()
			put(t, c.leader(cut), "after")
		})
	}
}

// The old disk comes back, elsewhere, when the new one has taken its place.
func TestNodeThatWasReplacedUnderItsNodeIDIsTold(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		old := c.others(l)[0]
		put(t, l, "before")
		eventually(t, "the old disk to have it", func() bool { return has(old, "before") })
		old.Close()
		c.change(l, Change{Op: ChangeRemove, ID: old.cfg.ID})
		now := c.newcomer(old.cfg.ID)
		c.start(now)
		c.awaitVoters(c.others(old)...)
		c.start(old)
		old.awaitRemoved(now.replica.RaftID + " replaced it as member " + old.cfg.ID)
		put(t, c.leader(old), "after")
		c.awaitVoters(c.others(old)...)
	})
}

// At the start of a cluster the others need not wait for one that is slow.
func TestFounderThatIsRemovedBeforeItHeardOfALeaderIsTold(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		slow := c.nodes[2]
		all := func(raft.ServerID) error { return errCut }
		for _, tn := range c.nodes {
			c.start(tn)
		}
		eventually(t, "it to run raft", func() bool {
			if slow.replica.Raft() == nil {
				return false
			}
			slow.replica.Transport.Cut.Store(&all)
			return true
		})
		l := c.leader(slow)
		c.change(l, Change{Op: ChangeRemove, ID: slow.cfg.ID})
		c.heal()
		slow.awaitRemoved()
	})
}

// Its clients are still on it for a moment.
func TestRemovedNodeHandsItsCallsOn(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for _, tn := range c.nodes {
			c.start(tn)
			tn.SetHandler(func(p []byte, _ time.Duration, reply func([]byte)) { reply(p) })
		}
		l := c.leader()
		out := c.others(l)[0]
		out.awaitListed()
		c.change(l, Change{Op: ChangeRemove, ID: out.cfg.ID})
		out.awaitRemoved()
		handsOn := func() bool { // the others may elect meanwhile
			if !out.AwaitLeader(testPatience) {
				t.Fatal("it knows no leader")
			}
			got, o := out.Forward([]byte("call"), time.Second)
			return o == fsm.Applied && string(got) == "call"
		}
		eventually(t, "a call to be handed on", handsOn)
		eventually(t, "raft to forget the leader", func() bool { _, id := out.replica.Raft().LeaderWithID(); return id == "" })
		eventually(t, "a call to be handed on by hearsay", handsOn)
	})
}

// It finds none of the members where it looks for them: one is gone, and where that one was, another is.
func TestRemovedNodeIsToldByAMemberAtTheAddressOfAnother(t *testing.T) {
	changesAnAddress(t)
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "before")
		n, gone := c.others(l)[0], c.others(l)[1]
		eventually(t, "n to have it", func() bool { return has(n, "before") })
		n.Close()
		c.change(l, Change{Op: ChangeRemove, ID: n.cfg.ID})
		c.change(l, Change{Op: ChangeRemove, ID: gone.cfg.ID})
		gone.awaitRemoved()
		gone.Close()
		at := gone.self().Peer
		c.restart(l, func(cfg *Config) { cfg.Members = []Member{{ID: cfg.ID, Peer: at}} })
		c.leader(n, gone)
		c.change(l, Change{Op: ChangeJoin, ID: l.cfg.ID, Peer: at})
		c.start(n)
		n.awaitRemoved("configuration", l.replica.RaftID)
	})
}

// All others were refused, or are new: nobody whom it knows has told it anything.
func TestLastSurvivorIsNotToldByStrangersThatItIsRemoved(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var log testenv.Output
		c := newTestCluster(t, 3)
		for _, tn := range c.nodes {
			tn.cfg.Logger = logTo(&log)
			c.start(tn)
		}
		l := c.leader()
		put(t, l, "k")
		n, wiped := c.others(l)[0], c.others(l)[1]
		eventually(t, "n to have it", func() bool { return has(n, "k") })
		n.Close()
		l.Close()
		wiped.Close()
		wiped.wipe()
		c.restart(wiped, func(cfg *Config) {
			cfg.Join = func(context.Context, string, bool) error { return errors.New("nobody decides") }
		})
		c.start(n)
		eventually(t, "the new disk to be heard", func() bool {
			_, err := peerview.AskAnyone(n.peers.Port, wiped.self().Peer, env.CheckEvery)
			ref, ok := errors.AsType[*peer.Refusal](err)
			return ok && ref.Code == peer.RefusedMismatch
		})
		strange := []peerview.Answer{
			{Err: &peer.Refusal{Code: peer.RefusedReceiver, RaftID: wiped.replica.RaftID, Text: "the member here is another one"}},
			{Err: &peer.Refusal{Code: peer.RefusedMismatch, RaftID: l.replica.RaftID, Text: "it is strange"}},
		}
		n.members.JudgeMembership(strange)
		for range 2 {
			n.awake.Advance(2 * membership.RemovedAfter)
			n.pollOnce()
			n.members.JudgeMembership(strange)
			n.awake.Advance(2 * membership.RemovedAfter)
			n.members.JudgeMembership(strange)
		}
		if err := n.removedReason(); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(log.String(), "keep it") || !strings.Contains(log.String(), "it is strange") {
			t.Errorf("it does not warn:\n%s", log.String())
		}
		c.start(l)
		put(t, c.leader(wiped), "it counts")
	})
}

// A node that was started and hears nobody has applied nothing. Without its
// cluster's id it would be taken for one with a new disk.
func TestNodeKnowsItsClusterBeforeItHearsOfALeader(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "a")
		eventually(t, "all to have it", func() bool { return has(c.nodes[0], "a") && has(c.nodes[1], "a") && has(c.nodes[2], "a") })
		want := l.replica.Lineage()
		for _, tn := range c.nodes {
			tn.Close()
		}
		c.start(l)
		if got := l.replica.Lineage(); l.replica.ClusterID() != [16]byte{} || got != want || got.Generation != 1 {
			t.Errorf("%+v, want %+v; applied: %x", got, want, l.replica.ClusterID())
		}
	})
}
