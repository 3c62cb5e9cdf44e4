package watch

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/pool"
	"limitd/internal/proxy/timers"
)

const (
	// warmConnections are kept open to each node while the proxy is crowded. Otherwise one is.
	warmConnections = 4
	// privateDialers is high, because each borrower of the private pool may need a new connection.
	privateDialers = 128
	// maxDetours is how often a dial is repeated when a load balancer leads to other nodes.
	maxDetours = 8
)

// nodeState is described in the package comment.
type nodeState int

const (
	isNew nodeState = iota
	up
	deposed
	refused
	silent
	broken
)

// Node is one process of limitd serve.
type Node struct {
	// Shared lends a connection for one round trip, and Private for as long as a session needs it.
	Shared, Private *pool.Pool[*Conn]

	key  string
	id   string                  // see link.Status.Node
	via  atomic.Pointer[address] // has led to it last
	wake signal                  // asks for a probe now
	link atomic.Pointer[Conn]    // for the probes
	stop context.CancelFunc      // ends the probes and the pools

	probing stamp // the probe that is under way

	// These are guarded by Watcher.mu.
	state  nodeState
	err    error         // explains any state but up
	status link.Status   // its last answer
	probed time.Time     // when the last probe was sent
	failed time.Time     // when the probe was sent that last took it out of the state up
	mute   time.Duration // for how long its link had owed an answer at the end of the last probe
	ledAt  time.Time     // when it last knew a leader; if ever, its table is loaded
	dialed time.Time     // when an address last led to it
}

// nodeKey names the node that has answered on a connection. Older releases can only be known by their address.
func nodeKey(a *address, conn *Conn) string { return cmp.Or(conn.Greeting.Process, a.addr) }

func (n *Node) addr() string { return n.via.Load().addr }

func (n *Node) roundTrip() time.Duration { return time.Duration(n.link.Load().roundTrip.Load()) }

// is and answers take a nil node too.
func (n *Node) is(s nodeState) bool { return n != nil && n.state == s }
func (n *Node) answers() bool       { return n.is(up) || n.is(deposed) }

var (
	errNotProbed = errors.New("no answer yet")
	errDeposed   = errors.New("another node has replaced it as the leader, and it has not noticed")
	errDetour    = errors.New("the node's address leads to other nodes")
)

// adopt returns the node that has answered on a new connection, which it takes over. It needs w.mu.
func (w *Watcher) adopt(a *address, conn *Conn) *Node {
	n := w.nodes[nodeKey(a, conn)]
	if n == nil {
		return w.add(a, conn)
	}
	n.dialed = time.Now()
	if a.listed {
		n.via.Store(a)
	}
	// A link that seems to work stays. If it has been dropped, only its silence shows that those of the pools have too.
	if n.is(silent) || n.is(broken) {
		conn = n.link.Swap(conn)
	}
	conn.Close()
	n.wake.send()
	return n
}

func (w *Watcher) add(a *address, conn *Conn) *Node {
	ctx, stop := context.WithCancel(w.ctx)
	n := &Node{
		key: nodeKey(a, conn), id: conn.Greeting.Node, wake: newSignal(), stop: stop,
		status: conn.Greeting, err: errNotProbed, failed: time.Now(), dialed: time.Now(),
	}
	n.via.Store(a)
	dial := func() (*Conn, error) { return w.dialNode(ctx, n, false) }
	dialInTurn := func() (*Conn, error) { return w.dialNode(ctx, n, true) }
	shared := pool.Config[*Conn]{Dial: dial, PingTimeout: timers.Silence, Dialers: 1, Max: w.cfg.MaxShared, MaxWait: timers.Borrow, Stats: &w.Pools}
	shared.PingOverdue = func() time.Duration { return w.idlePatience() + n.roundTrip() }
	if conn.Greeting.Linked() {
		shared.Warm = w.warm
	}
	n.Shared = pool.New(ctx, shared)
	n.Private = pool.New(ctx, pool.Config[*Conn]{Dial: dialInTurn, PingTimeout: timers.Silence, Dialers: privateDialers, Max: w.cfg.MaxClients, LongLoans: true, MaxWait: timers.Borrow, Stats: &w.Pools})
	w.nodes[n.key] = n
	n.link.Store(conn)
	go w.watch(ctx, n)
	return n
}

// NoteCrowded says that two batches have been under way at once.
func (w *Watcher) NoteCrowded() { w.crowded.set() }

func (w *Watcher) warm() int {
	if w.crowded.age() < timers.Crowded {
		return warmConnections
	}
	return 1
}

// dialNode opens a connection to one particular node.
func (w *Watcher) dialNode(ctx context.Context, n *Node, takeTurns bool) (*Conn, error) {
	for range maxDetours {
		a := n.via.Load()
		conn, err := w.dial(ctx, a, takeTurns)
		if err != nil || nodeKey(a, conn) == n.key {
			return conn, err
		}
		if n.id != "" && conn.Greeting.Node == n.id { // it has restarted, so no further dial can reach it
			w.noteDial(a, time.Now(), conn, nil)
			n.wake.send()
			break
		}
		w.lock()
		w.adopt(a, conn)
		w.mu.Unlock()
	}
	return nil, errDetour
}

// forgetNodes drops the nodes that are of no use, unless a listed address last led to them. It needs w.mu.
func (w *Watcher) forgetNodes() {
	listed := map[*Node]bool{}
	for _, a := range w.addresses {
		listed[a.last] = listed[a.last] || a.listed
	}
	for key, n := range w.nodes {
		gone := n.state != up && time.Since(n.failed) >= timers.Forget
		foreign := w.history.served.Known() && !w.history.serves(n.status.History)
		if n.via.Load().listed && time.Since(n.dialed) < timers.Report {
			foreign = false
		}
		if !listed[n] && (gone || foreign) {
			n.stop()
			delete(w.nodes, key)
		}
	}
}
