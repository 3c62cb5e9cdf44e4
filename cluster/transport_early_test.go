package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"limitd/fsm"
)

// The entry is then on one follower only. It is committed if that follower is in the next
// quorum, and overwritten if not.
func TestLeaderDiesAfterSendingAndBeforeSyncing(t *testing.T) {
	t.Parallel()
	for _, kept := range []bool{true, false} {
		runVirtual(t, fmt.Sprint("kept=", kept), func(t *testing.T) {
			c := newTestCluster(t, 3)
			var armed, died atomic.Bool
			for i, tn := range c.nodes[:2] {
				other := c.nodes[1-i]
				tn.cfg.Write = func(write func() error) error {
					if !armed.Load() || !tn.replica.Leads() {
						return write()
					}
					tn.replica.Transport.Early.Await(testPatience)
					r := tn.replica.Raft()
					if ack, _ := tn.lease.LastAck(other.replica.ServerID(), r.CurrentTerm()); ack.Match <= r.LastIndex() {
						return write()
					}
					armed.Store(false)
					died.Store(true)
					return errors.New("power cut")
				}
			}
			for _, tn := range c.nodes {
				c.start(tn)
			}
			put(t, c.leader(), "before")
			c.converge()
			absent := c.nodes[2]
			absent.Close()

			var leader *testNode
			var key string
			var outcome fsm.Outcome
			eventually(t, "an entry to be sent early", func() bool {
				leader, key = c.leader(absent), key+"k"
				if turn, err := leader.Begin(); err == nil {
					armed.Store(true)
					_, outcome, _ = leader.CommitAndContinue(putEntry(turn, key))
					armed.Store(false) // within the turn, so that no idle entry is hit
					leader.Abort()
				}
				return died.Load()
			})
			follower := c.others(leader)[0]
			if outcome != fsm.Unknown || has(leader, key) || has(follower, key) {
				t.Fatalf("outcome %v; applied by the leader: %v, by the follower: %v", outcome, has(leader, key), has(follower, key))
			}
			leader.Close()
			follower.Close()

			first, last := leader, follower
			if kept {
				first, last = follower, leader
			}
			c.start(first)
			c.start(absent)
			put(t, c.leader(last), "after")
			c.start(last)
			c.converge()
			for _, tn := range c.nodes {
				if has(tn, key) != kept || !has(tn, "before") || !has(tn, "after") {
					t.Errorf("%s has the entry: %v, the one before: %v, the one after: %v", tn.cfg.ID, has(tn, key), has(tn, "before"), has(tn, "after"))
				}
			}
		})
	}
}
