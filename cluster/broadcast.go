package cluster

import (
	"sync"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
)

// Broadcast sends payload to the handler of every other member at once. It returns the
// replies by node ID, with nil for a member that gave none in time.
func (n *Node) Broadcast(payload []byte, timeout time.Duration) map[string][]byte {
	var mu sync.Mutex
	var all sync.WaitGroup
	replies := map[string][]byte{}
	for _, s := range n.replica.Configuration().Servers {
		if s.ID == n.replica.ServerID() {
			continue
		}
		if n.replica.IsSpare(s) && !n.peers.HeardLately(s.ID) {
			continue // a replaced node stays listed for a while
		}
		all.Go(func() {
			reply, _ := n.peers.Port.Call(n.replica.AddressOf(s), peer.KindForward, payload, timeout)
			mu.Lock()
			defer mu.Unlock()
			replies[datadir.NodeID(string(s.ID))] = reply
		})
	}
	all.Wait()
	return replies
}
