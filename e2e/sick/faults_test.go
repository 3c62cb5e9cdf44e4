//go:build sick

package sick

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/diskfault"
	"limitd/jepsen/lab"
)

// A fault makes a node sick until [cluster.heal].
type fault struct {
	needs lab.Options
	start func(c *cluster, n node)
}

// inject starts a fault on the nodes, and returns the time from which all of them have it.
func (c *cluster) inject(f fault, nodes ...node) time.Time {
	for _, n := range nodes {
		f.start(c, n)
		c.t.Logf("%s is sick from %s", n.ID(), time.Now().Format("15:04:05.000"))
	}
	return time.Now()
}

var (
	killed      = fault{start: func(c *cluster, n node) { must(c.t, n.Kill()) }}
	stalledDisk = fault{lab.Options{Disks: true}, func(c *cluster, n node) { must(c.t, n.Stall(true)) }}

	silenced   = dropPackets("meta l4proto tcp", "input", "output")
	noIncoming = dropPackets("meta l4proto tcp", "input")
	noOutgoing = dropPackets("meta l4proto tcp", "output")
	// The node listens on these ports. Connections that it has dialled use higher ones, and still work.
	closedPorts = dropPackets("tcp dport <= "+grpcPort, "input")
)

// slowDisk delays the syncs of every file. The lab's Inject would delay only those of one log segment.
func slowDisk(delay time.Duration) fault {
	return fault{start: func(c *cluster, n node) {
		pid := framework.InfoInt(c.t, n.client.InfoFields(), "process_id")
		undo, err := diskfault.Inject(int(pid), "", fmt.Sprint("fsync,fdatasync:delay_enter=", delay.Microseconds()))
		must(c.t, err)
		c.undo = append(c.undo, undo)
		c.t.Cleanup(undo)
	}}
}

// cpuQuota leaves the node a share of one core.
func cpuQuota(share float64) fault {
	return fault{start: func(c *cluster, n node) { must(c.t, n.CPU(share)) }}
}

// pauses stops and resumes the node's process in a cycle, as an overcommitted host does.
func pauses(stopped, running time.Duration) fault {
	return fault{start: func(c *cluster, n node) {
		ctx, cancel := context.WithCancel(c.t.Context())
		var cycle sync.WaitGroup
		cycle.Go(func() {
			for ctx.Err() == nil {
				err := n.Pause()
				time.Sleep(stopped)
				if err := errors.Join(err, n.Resume()); err != nil {
					c.t.Errorf("pause %s: %v", n.ID(), err)
					return
				}
				time.Sleep(running)
			}
		})
		c.undo = append(c.undo, cancel, cycle.Wait)
		c.t.Cleanup(cycle.Wait)
	}}
}

// dropPackets drops what matches an nft expression at the given hooks of the node's namespace.
func dropPackets(match string, hooks ...string) fault {
	return fault{start: func(c *cluster, n node) {
		nft := func(script string) { framework.MustRun(c.t, "", "nsenter", "--net=/run/netns/"+n.ID(), "nft", script) }
		script := "add table ip sick"
		for _, hook := range hooks {
			script += fmt.Sprintf("; add chain ip sick %s { type filter hook %[1]s priority 0; %s drop; }", hook, match)
		}
		nft(script)
		c.undo = append(c.undo, func() { nft("delete table ip sick") })
	}}
}

// A direction selects one of the two links between a sick node and another endpoint.
type direction func(sick, other string) lab.Cut

func incoming(sick, other string) lab.Cut { return lab.Cut{From: other, To: sick} }
func outgoing(sick, other string) lab.Cut { return lab.Cut{From: sick, To: other} }

// slowLinks degrades all links of a node in one direction. Only one node can have this fault at a time.
func slowLinks(link direction, quality lab.Quality) fault {
	return fault{lab.Options{Slow: true}, func(c *cluster, n node) {
		links := map[lab.Cut]lab.Quality{link(n.ID(), lab.Client): quality}
		for _, other := range c.nodes {
			if other.ID() != n.ID() {
				links[link(n.ID(), other.ID())] = quality
			}
		}
		must(c.t, c.lab.Network().Shape(links))
	}}
}
