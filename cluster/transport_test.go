package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// replicate sends b what a leader sends to tell of its commit index.
func replicate(l, b *testNode) <-chan error {
	r := l.replica.Raft()
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(l.replica.RaftID), Addr: []byte(l.env.Self().Peer)},
		Term:      r.CurrentTerm(), LeaderCommitIndex: 1,
	}
	done := make(chan error, 1)
	go func() {
		done <- l.replica.Transport.AppendEntries(b.replica.ServerID(), raft.ServerAddress(b.env.Self().Peer), req, &raft.AppendEntriesResponse{})
	}()
	return done
}

// Raft would wait for up to 10 s before it replicates to a follower again that was
// away, and that may be the one that makes the majority.
func TestFollowerThatComesBackIsReplicatedToAtOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		back := c.others(l)[0]
		put(t, l, "before")
		term, at := l.replica.Raft().CurrentTerm(), raft.ServerAddress(back.env.Self().Peer)
		c.sever(back)
		eventually(t, "the leader to miss it", func() bool { return !l.lease.InContact(back.replica.ServerID(), term) })
		done := replicate(l, back)
		put(t, l, "meanwhile")
		select {
		case err := <-done:
			if l.replica.ReplicatesTo(back.replica.ServerID(), at, term) {
				t.Errorf("raft hears at each attempt that there is no contact, and waits longer after each: %v", err)
			}
		default:
			c.heal()
			<-done
			if l.replica.ReplicatesTo(back.replica.ServerID(), at, term) && !l.lease.InContact(back.replica.ServerID(), term) {
				t.Error("raft is to replicate again though there is no contact")
			}
		}
		c.heal()
		c.converge()
	})
}

func TestReplicationThatIsOfNoUseAnyMoreEnds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "before")
		away := c.others(l)[0]
		c.sever(l) // from both: it will not lead for long
		done := replicate(l, away)
		put(t, c.leader(l), "meanwhile")
		if err := <-done; err == nil {
			t.Error("a request came through though the link was cut")
		}
		c.heal()
		c.converge()
	})
}

// A follower in a later term rejects heartbeats. Raft steps down only for a rejected append.
func TestFollowerThatComesBackInALaterTermCatchesUp(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		back := c.others(l)[0]
		put(t, l, "before")
		c.converge()
		term := l.replica.Raft().CurrentTerm()
		c.sever(back)
		back.replica.Transport.Campaign()
		eventually(t, "a later term", func() bool { return back.replica.Raft().CurrentTerm() > term })
		put(t, c.leader(back), "meanwhile")
		time.Sleep(4 * testHeartbeat) // lets the election and Raft's retries end
		c.heal()
		eventually(t, "it to catch up", func() bool { return has(back, "meanwhile") })
	})
}
