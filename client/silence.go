package client

import (
	"context"
	"errors"
	"strconv"
	"time"
)

// A leader whose machine is lost closes no connections, and the cluster replaces it well within
// AttemptTimeout. The client stops waiting for it once it ignores a PING and another node names
// its successor. Neither is enough alone: a slow leader still decides its calls, and so does one
// that has handed over. Abandoning those would leave calls without an ID in doubt.

const (
	minPatience   = 100 * time.Millisecond
	successorPoll = 50 * time.Millisecond
)

var errReplaced = errors.New("the leader is silent and has been replaced")

// leadership is what a leader has reported about itself.
type leadership struct {
	cluster, id string
	term        uint64
	patience    time.Duration // how long a call or PING may take before it counts as late
}

// noteVoting records whether a node is a non-voter, from its INFO.
func (e *endpoint) noteVoting(info map[string]string) {
	if info["raft_role"] == "nonvoter" {
		e.nonvoter.Store(new(time.Now()))
	} else {
		e.nonvoter.Store(nil)
	}
}

// noteRole records whether a node leads, from its INFO and the time that this took.
func (e *endpoint) noteRole(info map[string]string, roundTrip time.Duration) {
	if info["raft_role"] != "leader" {
		e.leads.Store(nil)
		return
	}
	e.leads.Store(&leadership{info["cluster_id"], info["node_id"], termOf(info), minPatience + 2*roundTrip})
}

func termOf(info map[string]string) uint64 {
	term, _ := strconv.ParseUint(info["raft_term"], 10, 64)
	return term
}

// endedIn reports whether another node's INFO names a later leader of the same cluster.
func (l *leadership) endedIn(info map[string]string) bool {
	leader := info["raft_leader_id"]
	return leader != "" && leader != l.id && info["cluster_id"] == l.cluster && termOf(info) > l.term
}

// watchCall runs while a call to the leader is late. All late calls share one check at a time.
// If that abandons the pool, cancel also ends a call that is still connecting.
func (c *Client) watchCall(call context.Context, cancel func(), node uint32, p *pool, l *leadership) {
	e := c.nodes[node]
	for call.Err() == nil {
		if e.pool.Load() == p && !e.checking.Swap(true) {
			go func() {
				defer e.checking.Store(false)
				c.checkLeader(node, l)
				c.pause(c.open, minPatience)
			}()
		}
		select {
		case <-call.Done():
		case <-p.abandoned:
			cancel()
		case <-time.After(l.patience):
		}
	}
}

// checkLeader pings the leader. While that is late, it asks the other nodes for a successor,
// and moves the client to the first that knows of one.
func (c *Client) checkLeader(node uint32, l *leadership) {
	unanswered, stop := context.WithTimeout(c.open, c.opts.AttemptTimeout)
	defer stop()
	go func() {
		defer stop()
		c.nodes[node].ping.Ping(unanswered)
	}()
	if c.pause(unanswered, l.patience) != nil {
		return
	}
	witnesses := make(chan uint32, len(c.nodes))
	for other := range uint32(len(c.nodes)) {
		if other == node {
			continue
		}
		go func() {
			for !l.endedIn(c.info(unanswered, other)) {
				if c.pause(unanswered, successorPoll) != nil {
					return
				}
			}
			witnesses <- other
		}()
	}
	select {
	case witness := <-witnesses:
		c.current.CompareAndSwap(node, witness)
		c.nodes[node].abandon()
	case <-unanswered.Done():
	}
}
