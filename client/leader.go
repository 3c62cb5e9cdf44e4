package client

import (
	"context"
	"strings"
	"sync"
	"time"
)

// leaderInterval is how often a client that is in use checks that it talks to the leader.
const leaderInterval = time.Second

// followLeader is called when a node has answered. At most once in leaderInterval, it looks for
// the leader in the background, so that later calls spare the hop from a follower. Any node
// answers correctly, so no call waits for this or fails because of it.
func (c *Client) followLeader(node uint32) {
	if len(c.nodes) == 1 || c.opts.DisableFollowLeader || c.following.Load() || c.following.Swap(true) {
		return
	}
	go func() {
		defer c.following.Store(false)
		if leader, found := c.findLeader(node); found {
			c.current.CompareAndSwap(node, leader)
		}
		c.pause(c.open, leaderInterval)
	}()
}

// findLeader asks a node who leads, and then the others who they are. It compares IDs, because
// the addresses that the nodes advertise need not be those by which the client reaches them.
func (c *Client) findLeader(node uint32) (leader uint32, found bool) {
	ctx, cancel := context.WithTimeout(c.open, c.opts.AttemptTimeout)
	defer cancel()
	view := c.raftInfo(ctx, node)
	if view["raft_leader_id"] == "" || view["raft_leader_id"] == view["node_id"] {
		return 0, false
	}
	leaders := make(chan uint32, len(c.nodes))
	var asking sync.WaitGroup
	for i := range uint32(len(c.nodes)) {
		asking.Go(func() {
			info := c.raftInfo(ctx, i)
			if info["node_id"] == view["raft_leader_id"] && info["raft_role"] == "leader" && info["cluster_id"] == view["cluster_id"] {
				leaders <- i
			}
		})
	}
	go func() { // a node that hangs must not hold up the answer
		asking.Wait()
		close(leaders)
	}()
	leader, found = <-leaders
	return leader, found
}

// raftInfo returns the fields of a node's INFO raft, or none if it does not answer.
func (c *Client) raftInfo(ctx context.Context, node uint32) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(c.nodes[node].Info(ctx, "raft").Val()) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	return fields
}
