package cluster

import "testing"

// This fails if hashicorp/raft removes the field that releaseAtStop sets. Barrier and Apply return the same type.
func TestRaftFuturesCanBeReleased(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startTestCluster(t, 1).leader()
		r := n.replica.raft.Load()
		if !n.life.releaseAtStop(r.Barrier(0)) || !n.life.releaseAtStop(r.LeadershipTransfer()) {
			t.Error("a future has no ShutdownCh")
		}
	})
}
