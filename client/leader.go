package client

import (
	"context"
	"strings"
	"sync"
	"time"
)

// refreshInterval is how often a client that is in use asks a node about the cluster.
const refreshInterval = time.Second

// promotionInterval is how often the search for the leader includes a non-voter.
const promotionInterval = time.Minute

// slowerBy is how much longer a node may take to answer than the current one, for the client to move to it.
const slowerBy = 200 * time.Millisecond

func (c *Client) followsLeader() bool { return len(c.nodes) > 1 && !c.opts.DisableFollowLeader }

// refresh is called when a node has answered. At most once in refreshInterval, it reads the
// user's number of IDs and looks for the leader, so that later calls spare the hop from a follower.
// Any node answers correctly, so no call waits for this or fails because of it.
//
// When the client moves to another node:
//
//   - The client does not move to a leader that answers over 200 ms more slowly than its current
//     node. It resolves names in the background, so a silent name server delays new connections but
//     does not prevent them.
//   - If the leader goes silent, the client moves as soon as another node names a new one. It waits
//     for AttemptTimeout on a silent follower, on a leader that it has not yet recognised, and with
//     DisableFollowLeader.
func (c *Client) refresh(node uint32) {
	follow := c.followsLeader()
	if !follow && node == 0 && c.opts.DisableAutoID && !c.nodes[node].batchesChecks.Load() {
		return
	}
	if c.refreshing.Load() || c.refreshing.Swap(true) {
		return
	}
	go func() {
		defer c.refreshing.Store(false)
		defer c.pause(c.open, refreshInterval)
		ctx, cancel := context.WithTimeout(c.open, c.opts.AttemptTimeout)
		defer cancel()
		began := time.Now()
		view := c.info(ctx, node)
		prompt := time.Since(began) + slowerBy
		c.noteIDs(view)
		if !follow {
			for earlier := range node {
				go c.returnTo(earlier, node, prompt)
			}
			return
		}
		began = time.Now()
		if leader, found := c.findLeader(ctx, view); found && time.Since(began) < prompt {
			c.current.CompareAndSwap(node, leader)
		}
	}()
}

// returnTo moves the client to an earlier node if that knows of a leader, and says so within prompt.
func (c *Client) returnTo(earlier, from uint32, prompt time.Duration) {
	ctx, cancel := context.WithTimeout(c.open, c.opts.AttemptTimeout)
	defer cancel()
	began := time.Now()
	if c.info(ctx, earlier)["raft_leader_id"] != "" && time.Since(began) < prompt {
		c.current.CompareAndSwap(from, earlier)
	}
}

// findLeader asks the nodes which of them is the leader that view names. It compares IDs, because
// the addresses that the nodes advertise need not be those by which the client reaches them.
func (c *Client) findLeader(ctx context.Context, view map[string]string) (leader uint32, found bool) {
	if view["raft_leader_id"] == "" || view["raft_leader_id"] == view["node_id"] {
		return 0, false
	}
	leaders := make(chan uint32, len(c.nodes))
	var asking sync.WaitGroup
	for i := range uint32(len(c.nodes)) {
		if at := c.nodes[i].nonvoter.Load(); at != nil && time.Since(*at) < promotionInterval {
			continue
		}
		asking.Go(func() {
			info := c.info(ctx, i)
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

// info returns the fields of a node's INFO raft and INFO ids, or none if it does not answer.
// It also notes whether the node votes and leads.
func (c *Client) info(ctx context.Context, node uint32) map[string]string {
	e, began := c.nodes[node], time.Now()
	text, err := e.pool.Load().Info(ctx, "raft", "ids").Result()
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	if err == nil {
		e.noteVoting(fields)
	}
	if err == nil && c.followsLeader() {
		e.noteRole(fields, time.Since(began))
	}
	return fields
}
