package cluster

import "testing"

// This fails if hashicorp/raft removes the field that ReleaseAtStop sets. Barrier and Apply return the same type.
func TestRaftFuturesCanBeReleased(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startTestCluster(t, 1).leader()
		r := n.replica.Raft()
		if !n.life.ReleaseAtStop(r.Barrier(0)) || !n.life.ReleaseAtStop(r.LeadershipTransfer()) {
			t.Error("a future has no ShutdownCh")
		}
	})
}
