//go:build e2e

package membership

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
)

// Every test of this file changes the membership while clients of all nodes call,
// and does the sum.

func TestGrowFromThreeToFiveAndShrinkBack(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	n4, n5 := c.NewJoiner("n4", c.Nodes[1]), c.NewJoiner("n5", c.Nodes[2])
	tr := framework.StartTraffic(t, 1, framework.TwoKeys, c.Nodes...)
	c.Start(n4)
	c.AwaitVoters(30*time.Second, c.Nodes[:4]...)
	c.Start(n5)
	c.AwaitVoters(30*time.Second, c.Nodes...)
	c.AwaitAllReady()
	tr.AwaitAdmissions("with five nodes")
	c.AwaitSameHash(c.Nodes...)

	// A follower leaves, then the leader.
	var stay []*framework.Node
	goes := c.Others(c.Leader())[0]
	for range 2 {
		c.Change(goes, "leave")
		fixture.AwaitExit(t, goes, 0)
		stay = stay[:0]
		for _, nd := range c.Nodes {
			if nd.Running() {
				stay = append(stay, nd)
			}
		}
		c.AwaitVoters(20*time.Second, stay...)
		tr.AwaitAdmissions("after " + goes.ID + " left")
		goes = c.Leader()
	}
	tr.Check(stay[0])
	c.AwaitSameHash(stay...)
}

// TestARemovedNodeSaysSo removes the leader, and a follower, at another member.
func TestARemovedNodeSaysSo(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			c := framework.StartCluster(t, 3)
			goes := c.Leader()
			if role == "follower" {
				goes = c.Others(goes)[0]
			}
			stay := c.Others(goes)
			tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
			began := time.Now()
			c.Change(stay[0], "remove", goes.ID)
			t.Logf("removed in %v", time.Since(began))
			fixture.AwaitExit(t, goes, 3, "removed")
			c.AwaitVoters(10*time.Second, stay...)
			tr.AwaitAdmissions("without " + goes.ID)

			c.Start(goes) // its directory still says that it is a member
			fixture.AwaitExit(t, goes, 3, "removed")
			tr.Check(stay[0])
			c.AwaitSameHash(stay...)
		})
	}
}

// TestADeadNodeIsRemovedAndStaysOut: it comes back with all its data, long after.
func TestADeadNodeIsRemovedAndStaysOut(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			c := framework.StartCluster(t, 3)
			dead := c.Leader()
			if role == "follower" {
				dead = c.Others(dead)[0]
			}
			stay := c.Others(dead)
			tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
			dead.Kill()
			tr.AwaitAdmissions("with a dead node")
			c.Change(stay[1], "remove", dead.ID)
			c.Change(stay[0], "remove", dead.ID) // made already
			c.AwaitVoters(10*time.Second, stay...)
			tr.AwaitAdmissions("without the dead node")
			c.Start(dead)
			fixture.AwaitExit(t, dead, 3, "removed")
			tr.Check(stay[0])
			c.AwaitSameHash(stay...)
		})
	}
}

// TestAWipedNodeIsNoVoterUntilItHasJoined replaces a disk: the node has forgotten
// what it acknowledged, so its old vote must not count again.
func TestAWipedNodeIsNoVoterUntilItHasJoined(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	wiped := c.Others(c.Leader())[0]
	stay := c.Others(wiped)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	old := stay[0].Client.Members()[wiped.ID].RaftID
	wiped.Kill()
	if err := os.RemoveAll(wiped.DataDir); err != nil {
		t.Fatal(err)
	}

	plain := wiped.Args
	c.Start(wiped)
	fixture.AwaitExit(t, wiped, 3, "limitd cluster remove "+wiped.ID, "--join")
	wiped.Args = append(plain, "--join", stay[0].Addr)
	c.Start(wiped)
	fixture.AwaitExit(t, wiped, 2, "limitd cluster remove "+wiped.ID)
	if got := stay[0].Client.Members()[wiped.ID].RaftID; got != old {
		t.Errorf("%s is the member %q, and was %q", wiped.ID, got, old)
	}

	c.Change(stay[1], "remove", wiped.ID)
	c.Start(wiped)
	c.AwaitVoters(30*time.Second, c.Nodes...)
	if got := stay[0].Client.Members()[wiped.ID].RaftID; got == old {
		t.Errorf("the wiped node is %s again", old)
	}
	c.AwaitReady(wiped)
	tr.AwaitAdmissions("with the new disk")

	// From now on it starts as before.
	wiped.Terminate()
	wiped.Args = plain
	c.Start(wiped)
	c.AwaitReady(wiped)
	c.AwaitSameHash(c.Nodes...)
	tr.Check(wiped)
}

// TestANodeOfAnotherClusterIsRefused: it has admitted calls of its own, which fit nowhere else.
func TestANodeOfAnotherClusterIsRefused(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	stranger := &framework.Cluster{T: t, Dir: t.TempDir(), Nodes: c.Nodes}
	x := stranger.NewJoiner("x", c.Nodes[0])
	joining := x.Args
	x.Args = joining[:len(joining)-2] // without --join: a cluster of one
	c.Start(x)
	c.AwaitReady(x)
	if r := x.Client.MustThrottle("tight", 39, 1, 3600, 1); r[2] != 39 {
		t.Fatalf("it is no cluster of its own: %v", r)
	}
	began := time.Now()
	refusesChange(c, c.Nodes[1], []string{"cluster"}, "join", "x", x.PeerAddr)
	t.Logf("refused after %v", time.Since(began))

	// Its data decides, not the flag.
	x.Terminate()
	x.Args = joining
	c.Start(x)
	framework.Eventually(t, 10*time.Second, "x goes on as the cluster that it was", func() bool {
		if !x.Running() {
			return true // or it says that this cannot be
		}
		r, err := x.Client.Throttle("tight", 39, 1, 3600, 0)
		return err == nil && r[2] == 39
	})
	if _, ok := c.Nodes[0].Client.Members()["x"]; ok {
		t.Errorf("a node of another cluster is a member: %v", c.Nodes[0].Client.Members())
	}
	tr.Check(c.Nodes[2])
	c.AwaitSameHash(c.Nodes...)
}

// TestChangesThatWouldLoseTheQuorumAreRefused: one of three is dead, so both others are needed.
func TestChangesThatWouldLoseTheQuorumAreRefused(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	dead := c.Others(c.Leader())[0]
	alive := c.Others(dead)
	leader := c.Leader()
	follower := alive[0]
	if follower == leader {
		follower = alive[1]
	}
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	dead.Kill()
	tr.AwaitAdmissions("with a dead node")
	framework.Eventually(t, 10*time.Second, "the leader misses the dead node", func() bool { return lastContact(leader.Client, dead.ID) > 2*time.Second })
	for _, refused := range []struct {
		asked *framework.Node
		verb  []string
	}{
		{leader, []string{"remove", follower.ID}},
		{follower, []string{"remove", leader.ID}},
		{follower, []string{"demote", leader.ID}},
		{follower, []string{"leave"}},
	} {
		refusesChange(c, refused.asked, []string{"wait for " + dead.ID + " or remove " + dead.ID, "FORCE"}, refused.verb...)
	}
	c.AwaitVoters(5*time.Second, alive[0], alive[1], dead)
	tr.AwaitAdmissions("after all that was refused")

	// Forced, it is begun, and nothing is agreed until the dead node is back. Then
	// the leader goes on with it, or another one that has not heard of it takes over.
	refusesChange(c, leader, []string{"outcome of the change is unknown"}, "remove", follower.ID, "--force")
	c.Start(dead)
	framework.Eventually(t, 30*time.Second, follower.ID+" is removed", func() bool {
		stderr, code := c.TryChange(dead, "remove", follower.ID)
		return code == 0 || strings.Contains(stderr, follower.ID+" is not a member")
	})
	fixture.AwaitExit(t, follower, 3, "removed")
	c.AwaitVoters(20*time.Second, leader, dead)
	tr.AwaitAdmissions("with the node that was dead")

	// Of the last two, one that is up may go; the last one never.
	c.Change(dead, "remove", dead.ID)
	fixture.AwaitExit(t, dead, 3, "removed")
	tr.AwaitAdmissions("at the last voter")
	for _, force := range []string{"", "--force"} {
		for _, verb := range [][]string{{"remove", leader.ID}, {"demote", leader.ID}, {"leave"}} {
			if force != "" {
				verb = append(verb, force)
			}
			refusesChange(c, leader, []string{"the only voter"}, verb...)
		}
	}
	tr.Check(leader)
}

// TestANonVoterStaysOneUntilItIsPromoted: through a change of the leader, and a restart.
func TestANonVoterStaysOneUntilItIsPromoted(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	voters := c.Others(nil)
	n4 := c.NewJoiner("n4", c.Nodes[0], "--non-voter")
	tr := framework.StartTraffic(t, 1, framework.TwoKeys, c.Nodes...)
	stays := func(when string) {
		t.Helper()
		c.AwaitReady(n4)
		for began := time.Now(); time.Since(began) < 3*time.Second; { // voters are made once a second
			for _, nd := range c.Nodes {
				if isVoter(nd.Client, "n4") {
					t.Fatalf("n4 has a vote %s, says %s", when, nd.ID)
				}
			}
			tr.AwaitAdmissions(when)
		}
		if role := n4.Client.InfoFields()["raft_role"]; role != "nonvoter" {
			t.Fatalf("n4 says %s that it is a %q", when, role)
		}
	}
	c.Start(n4)
	stays("though it did not want one")
	leader := c.Leader()
	c.Change(n4, "transfer")
	framework.Eventually(t, 10*time.Second, "another leader", func() bool { return leader.Client.InfoFields()["raft_role"] == "follower" })
	n4.Terminate()
	c.Start(n4)
	stays("after another leader, and a restart")
	c.AwaitSameHash(c.Nodes...)

	c.Change(n4, "promote", "n4")
	c.AwaitVoters(10*time.Second, c.Nodes...)
	c.Change(n4, "demote", "n4")
	for _, nd := range c.Nodes {
		c.AwaitVotersAt(10*time.Second, nd, voters...)
	}
	stays("after it was demoted")
	tr.Check(n4)
	c.AwaitSameHash(c.Nodes...)
}

// TestChangesAreAskedOfAnyNode asks the leader, a follower and a non-voter for the same.
func TestChangesAreAskedOfAnyNode(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	voters := c.Others(nil)
	n4 := c.NewJoiner("n4", c.Nodes[0], "--non-voter")
	tr := framework.StartTraffic(t, 1, framework.TwoKeys, c.Nodes...)
	c.Start(n4)
	c.AwaitReady(n4)
	for _, role := range []string{"leader", "follower", "nonvoter"} {
		leader := c.Leader()
		asked := leader
		if role == "follower" {
			asked = c.Others(leader)[0]
		} else if role == "nonvoter" {
			asked = n4
		}
		goes := leader // the one that it is hardest for, and it comes back
		c.Change(asked, "demote", goes.ID)
		framework.Eventually(t, 10*time.Second, goes.ID+" has lost its vote", func() bool {
			return goes.Client.InfoFields()["raft_role"] == "nonvoter" && !isVoter(asked.Client, goes.ID)
		})
		c.Change(asked, "promote", goes.ID)
		c.AwaitVotersAt(10*time.Second, asked, voters...)
		framework.Eventually(t, 10*time.Second, "the leadership moves, some time after it has moved last", func() bool {
			stderr, code := c.TryChange(asked, "transfer")
			if code != 0 && !strings.Contains(stderr, "TRYAGAIN") {
				t.Fatalf("transfer at the %s: %s", role, stderr)
			}
			return code == 0
		})
		tr.AwaitAdmissions(fmt.Sprintf("after the changes asked of the %s", role))
	}
	tr.Check(n4)
	c.AwaitSameHash(c.Nodes...)
}

// TestANodeJoinsWhileTheLeaderIsKilled: whatever was under way is taken up by the next leader.
func TestANodeJoinsWhileTheLeaderIsKilled(t *testing.T) {
	t.Parallel()
	rounds := 4
	if testing.Short() {
		rounds = 1
	}
	c := framework.StartCluster(t, 3)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	for round := range rounds {
		leader := c.Leader()
		through := c.Others(leader)[0]
		n := c.NewJoiner(fmt.Sprintf("n%d", 4+round), through)
		c.Start(n)
		switch round % 3 {
		case 0: // it is a non-voter
			framework.Eventually(t, 10*time.Second, n.ID+" is a member", func() bool { return through.Client.Members()[n.ID].RaftID != "" })
		case 1: // it is there
			framework.Eventually(t, 10*time.Second, n.ID+" has made its directory", func() bool {
				_, err := os.Stat(n.DataDir)
				return err == nil
			})
		case 2: // and dies, too
			framework.Eventually(t, 10*time.Second, n.ID+" is a member", func() bool { return through.Client.Members()[n.ID].RaftID != "" })
			n.Kill()
			c.Start(n)
		}
		leader.Kill()
		tr.AwaitAdmissions("after the leader was killed")
		c.Start(leader)
		c.AwaitVoters(30*time.Second, c.Nodes...)
		c.Change(through, "remove", n.ID)
		fixture.AwaitExit(t, n, 3, "removed")
		c.Nodes = c.Nodes[:3]
	}
	tr.Check(c.Nodes[0])
	c.AwaitSameHash(c.Nodes...)
}

// TestAPausedNodeThatWasRemovedLearnsIt: nobody sends it the configuration any more.
func TestAPausedNodeThatWasRemovedLearnsIt(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	paused := c.Leader()
	stay := c.Others(paused)
	tr := framework.StartTraffic(t, 2, framework.TwoKeys, stay...)
	if err := paused.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	tr.AwaitAdmissions("without the paused leader")
	c.Change(stay[0], "remove", paused.ID)
	if err := paused.Cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitExit(t, paused, 3, "removed")
	tr.AwaitAdmissions("without the removed node")
	tr.Check(stay[0])
	c.AwaitSameHash(stay...)
}

// lastContact is how long ago this node heard from another one, by RL.CLUSTER NODES; -1 if it does not say.
func lastContact(c framework.Client, id string) time.Duration {
	rows, err := c.Do(context.Background(), "RL.CLUSTER", "NODES").Slice()
	if err != nil {
		return -1
	}
	for _, row := range rows {
		fields := map[any]any{}
		for i, flat := 0, row.([]any); i+1 < len(flat); i += 2 {
			fields[flat[i]] = flat[i+1]
		}
		if fields["id"] == id {
			return time.Duration(fields["contact_ms"].(int64)) * time.Millisecond
		}
	}
	return -1
}

// refusesChange runs `limitd cluster ARGS` at the node asked, which must refuse it and say each of these words.
func refusesChange(c *framework.Cluster, asked *framework.Node, words []string, args ...string) {
	c.T.Helper()
	stderr, code := c.TryChange(asked, args...)
	if code != 2 {
		c.T.Fatalf("limitd cluster %s at %s: code %d, want 2: %s", strings.Join(args, " "), asked.ID, code, stderr)
	}
	for _, w := range words {
		if !strings.Contains(stderr, w) {
			c.T.Errorf("limitd cluster %s at %s does not say %q: %s", strings.Join(args, " "), asked.ID, w, stderr)
		}
	}
}
