package cluster

import (
	"testing"
	"time"

	"limitd/cluster/internal/env"
)

// What the leader has heard of the member is up to a second old: from before its vote.
func TestMemberThatWasDemotedAtOnceGetsNoVoteBack(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		n4 := c.newcomer("n4")
		c.start(n4)
		c.awaitVoters(c.nodes...)
		c.change(l, Change{Op: ChangeDemote, ID: "n4"})
		eventually(t, "n4 to know that it has no vote", func() bool { return n4.members.Role() == "nonvoter" })
		old := n4.ownStatus()
		old.WantsVote = true
		for range 300 { // so that the leader's checks find the outdated status
			l.peers.NotePolled(old)
			time.Sleep(env.CheckEvery / 100)
		}
		c.awaitMembers(c.nodes, c.nodes[:3]...)
	})
}
