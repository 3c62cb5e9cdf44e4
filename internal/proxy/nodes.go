package proxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/base/resolve"
	"limitd/internal/client"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/pool"
)

const (
	// forgetAfter is how long a node may be down before it is forgotten, unless a listed address last led to it.
	forgetAfter = 2 * dialTimeout
	// reportFor is how long a node of another cluster is watched after a load balancer has last led to it.
	reportFor = 2 * time.Minute

	// warmConnections are kept open to each node, for crowdedFor after two batches were under way at once.
	// Otherwise one is.
	warmConnections = 4
	crowdedFor      = 5 * time.Minute
	// privateDialers is high, because each borrower of the private pool may need a new connection.
	privateDialers = 128
	// maxDetours is how often a dial is repeated when a load balancer leads to other nodes.
	maxDetours = 8
)

// node is one process of limitd serve.
type node struct {
	key   string
	id    string                  // see link.Status.Node
	via   atomic.Pointer[address] // has led to it last
	wake  chan struct{}           // asks for a probe now
	fresh chan *upstream          // a new connection for the probes
	stop  context.CancelFunc      // ends the probes and the pools

	shared, private *pool.Pool[*upstream]
	groups          groups

	// These are guarded by nodes.mu.
	status   link.Status   // its last answer
	err      error         // of the last probe; nil while the node is up
	probed   time.Time     // when that probe was sent
	heard    time.Time     // when the last probe that it has answered was sent
	answered time.Time     // when that answer came
	quickest time.Duration // of all its answers
	doubted  time.Time     // when the first probe was sent that it has failed since
	mute     time.Duration // for how long a link had owed an answer at the end of the last probe
	wasLed   bool          // it has known a leader, so its table is loaded
	dialed   time.Time     // when an address last led to it
}

// nodeKey names the node that has answered on a connection. Older releases can only be known by their address.
func nodeKey(a *address, up *upstream) string { return cmp.Or(up.greeting.Process, a.addr) }

func (n *node) addr() string { return n.via.Load().addr }

// answers reports whether the node has answered its last probe. n may be nil.
func (n *node) answers() bool { return n != nil && (n.err == nil || n.err == errDeposed) }

// giveUp makes the node's sessions move.
func (n *node) giveUp() {
	n.shared.Suspend()
	n.private.Suspend()
	n.tidy()
}

func (n *node) tidy() {
	n.shared.Tidy()
	n.private.Tidy()
}

// nodes watches the nodes of the cluster.
type nodes struct {
	cfg         *Config
	ctx         context.Context // of run
	self        link.Proxy
	seats       *seats
	targets     []client.Target
	loaded      time.Time // when targets were last read
	reloadNow   chan struct{}
	resolveNow  chan struct{}
	retargetNow chan struct{}
	pace        pace
	crowded     stamp // see warmConnections
	names       resolve.Resolver
	current     atomic.Pointer[view]
	pulse       atomic.Pointer[pulse] // the latest; written under mu
	poolStats   pool.Stats

	redialEvery time.Duration

	mu           sync.Mutex
	addresses    map[string]*address
	byKey        map[string]*node
	history      chooser
	sweeps       uint64             // so far
	swept        time.Time          // when the last began
	redialed     time.Time          // see planRedial
	leaderSince  time.Time          // when the current view's leader was first seen to lead
	leaderSeen   uint64             // the sweep in which a view with a leader was last replaced
	resolved     time.Time          // the last lookup; only run writes it
	announceNode context.CancelFunc // ends view.nodeUp
	lookupErr    error
	cannotResend bool // has been logged
}

var (
	errNotProbed = errors.New("no answer yet")
	errDeposed   = errors.New("another node has replaced it as the leader, and it has not noticed")
	errDetour    = errors.New("the node's address leads to other nodes")
)

func newNodes(cfg *Config, targets []client.Target, seats *seats) *nodes {
	ns := &nodes{
		cfg: cfg, targets: targets, seats: seats, redialEvery: redialEvery,
		addresses: map[string]*address{}, byKey: map[string]*node{}, reloadNow: make(chan struct{}, 1), resolveNow: make(chan struct{}, 1),
	}
	ns.pace.hurried = make(chan struct{}, 1)
	ns.retargetNow = make(chan struct{}, 1)
	rand.Read(ns.self.ID[:])
	if cfg.Port != nil {
		ns.self = cfg.Port.Self()
	}
	ns.redialed = time.Now().Add(-mathrand.N(redialEvery))
	ns.names = resolve.Resolver{Lookup: cfg.Lookup, Log: cfg.Log}
	first := &view{outage: time.Now(), err: errNotProbed, outdated: make(chan struct{})}
	first.nodeUp, ns.announceNode = context.WithCancel(context.Background())
	ns.current.Store(first)
	ns.pulse.Store(&pulse{at: time.Now()})
	return ns
}

// adopt gives a new connection to the probes of the node that has answered on it. It needs ns.mu.
func (ns *nodes) adopt(a *address, up *upstream) *node {
	n := ns.byKey[nodeKey(a, up)]
	if n == nil {
		return ns.add(a, up)
	}
	n.dialed = time.Now()
	if a.listed {
		n.via.Store(a)
	}
	select {
	case n.fresh <- up:
	default:
		up.Close()
	}
	return n
}

func (ns *nodes) add(a *address, up *upstream) *node {
	ctx, stop := context.WithCancel(ns.ctx)
	n := &node{
		key: nodeKey(a, up), id: up.greeting.Node, wake: make(chan struct{}, 1), fresh: make(chan *upstream, 1), stop: stop,
		status: up.greeting, err: errNotProbed, doubted: time.Now(), dialed: time.Now(),
	}
	n.via.Store(a)
	n.groups = groups{made: time.Now(), open: map[groupKey]*group{}}
	dial := func() (*upstream, error) { return ns.dialNode(ctx, n, false) }
	dialInTurn := func() (*upstream, error) { return ns.dialNode(ctx, n, true) }
	shared := pool.Config[*upstream]{Dial: dial, PingTimeout: ns.cfg.silence, Dialers: 1, Max: ns.cfg.MaxShared, MaxWait: borrowTimeout, Stats: &ns.poolStats}
	if up.greeting.Linked() {
		shared.Warm = ns.warm
	}
	n.shared = pool.New(ctx, shared)
	n.private = pool.New(ctx, pool.Config[*upstream]{Dial: dialInTurn, PingTimeout: ns.cfg.silence, Dialers: privateDialers, Max: ns.cfg.MaxClients, LongLoans: true, MaxWait: borrowTimeout, Stats: &ns.poolStats})
	ns.byKey[n.key] = n
	go ns.watch(ctx, n, up)
	return n
}

func (ns *nodes) warm() int {
	if ns.crowded.within(crowdedFor) {
		return warmConnections
	}
	return 1
}

// dialNode opens a connection to one particular node.
func (ns *nodes) dialNode(ctx context.Context, n *node, takeTurns bool) (*upstream, error) {
	for range maxDetours {
		a := n.via.Load()
		up, err := dial(ctx, a, ns.self, takeTurns)
		if err != nil || nodeKey(a, up) == n.key {
			return up, err
		}
		if n.id != "" && up.greeting.Node == n.id { // it has restarted, so no further dial can reach it
			ns.noteDial(a, up, nil)
			signal(n.wake)
			break
		}
		ns.mu.Lock()
		ns.adopt(a, up)
		ns.mu.Unlock()
	}
	return nil, errDetour
}

// forgetNodes drops the nodes that are of no use, unless a listed address last led to them. It needs ns.mu.
func (ns *nodes) forgetNodes() {
	listed := map[*node]bool{}
	for _, a := range ns.addresses {
		listed[a.last] = listed[a.last] || a.listed
	}
	for key, n := range ns.byKey {
		gone := n.err != nil && time.Since(n.doubted) >= forgetAfter
		foreign := ns.history.served.Known() && !ns.history.serves(n.status.History)
		if n.via.Load().listed && time.Since(n.dialed) < reportFor {
			foreign = false
		}
		if !listed[n] && (gone || foreign) {
			n.stop()
			delete(ns.byKey, key)
		}
	}
	for _, a := range ns.addresses {
		if a.last != nil && ns.byKey[a.last.key] != a.last {
			a.last = nil
		}
	}
}

// note records the result of a probe that was sent at a time.
func (ns *nodes) note(n *node, sent time.Time, mute time.Duration, status link.Status, err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err != nil {
		status, err = n.status, osutil.Cause(err)
	} else if ns.isDeposed(status, sent) {
		err = errDeposed
	} else if ns.cfg.Port != nil {
		if refusal := ns.cfg.Port.Admit(n.via.Load().target, status, ns.history.served); refusal != nil {
			err = notAdmitted{refusal}
		}
	}
	healthChanged := fmt.Sprint(err) != fmt.Sprint(n.err)
	if healthChanged && err != nil {
		ns.cfg.Log.Warn("node is down", "node", n.addr(), "id", status.Node, "error", err)
	} else if healthChanged {
		ns.cfg.Log.Info("node is up", "node", n.addr(), "id", status.Node)
	}
	n.status.Gauges = status.Gauges // they need no new view
	changed := healthChanged || status != n.status
	if n.err == nil && err != nil {
		n.doubted = sent
	}
	if err != nil && (healthChanged || err == errSilent) {
		for _, a := range ns.addresses {
			signal(a.wake)
		}
	}
	n.mute = max(mute, n.shared.Overdue())
	n.status, n.err = status, err
	n.probed = sent
	n.wasLed = n.wasLed || status.Role != link.Leaderless
	if changed {
		ns.publish()
	}
	switch {
	case err == nil:
		n.heard, n.answered = sent, time.Now()
		n.shared.NodeAnswered(sent)
		n.private.NodeAnswered(sent)
		took := n.answered.Sub(sent)
		n.quickest = min(took, cmp.Or(n.quickest, took))
		if !ns.history.serves(status.History) { // subscribers and waiting calls must leave it too
			n.private.Suspend()
		}
	case err == errDeposed, time.Since(n.doubted) >= ns.cfg.silence: // a node that is stopping first gets time to answer
		n.giveUp()
	}
}

// isDeposed reports whether a node still claims to lead, although it was asked after its successor was
// found. Terms can be compared only within one history.
func (ns *nodes) isDeposed(status link.Status, asked time.Time) bool {
	leader := ns.view().leader
	if leader == nil || status.Role != link.Leader || !ns.history.serves(status.History) {
		return false
	}
	return status.Term < leader.status.Term && asked.After(ns.leaderSince)
}

// signal wakes the receiver of a channel with room for one, without waiting.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
