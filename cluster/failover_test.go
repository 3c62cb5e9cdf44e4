package cluster

import (
	"context"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/failover"
	"limitd/cluster/internal/lease"
	"limitd/fsm"
)

// firewall is a network that can reject pairs of addresses.
type firewall struct {
	mu       sync.Mutex
	conns    map[[2]string][]net.Conn
	rejected map[[2]string]bool
	dropped  map[[2]string]chan struct{} // closed when packets pass again

	beforeWrite atomic.Pointer[func(to string, b []byte)] // of a dialer; may block
}

// reject closes the connections between a node and others, and refuses new ones.
func (f *firewall) reject(tn *testNode, others ...*testNode) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, o := range others {
		a, b := tn.self().Peer, o.self().Peer
		for _, pair := range [][2]string{{a, b}, {b, a}} {
			f.rejected[pair] = true
			for _, c := range f.conns[pair] {
				c.Close()
			}
		}
	}
}

// drop holds up all that is sent between a node and others, until deliver.
func (f *firewall) drop(tn *testNode, others ...*testNode) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dropped = map[[2]string]chan struct{}{}
	for _, o := range others {
		a, b := tn.self().Peer, o.self().Peer
		f.dropped[[2]string{a, b}], f.dropped[[2]string{b, a}] = make(chan struct{}), make(chan struct{})
	}
}

func (f *firewall) deliver() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, passes := range f.dropped {
		close(passes)
	}
	f.dropped = nil
}

func (f *firewall) dropping(from, to string) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dropped[[2]string{from, to}]
}

// firewalled is the Network of one node.
type firewalled struct {
	*firewall
	from string
}

func (firewalled) Listen(ctx context.Context, addr string) (net.Listener, error) {
	return network.Listen(ctx, addr)
}

func (f firewalled) Dial(ctx context.Context, addr string, deadline time.Time) (net.Conn, error) {
	c, err := network.Dial(ctx, addr, deadline) // takes time, so not under the mutex
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	pair := [2]string{f.from, addr}
	if f.rejected[pair] {
		c.Close()
		return nil, syscall.ECONNREFUSED
	}
	f.conns[pair] = append(f.conns[pair], c)
	return watchedConn{c, f.firewall, f.from, addr}, nil
}

type watchedConn struct {
	net.Conn
	firewall *firewall
	from, to string
}

func (c watchedConn) Write(b []byte) (int, error) {
	if before := c.firewall.beforeWrite.Load(); before != nil {
		(*before)(c.to, b)
	}
	if passes := c.firewall.dropping(c.from, c.to); passes != nil {
		<-passes
	}
	return c.Conn.Write(b)
}

// stoppableClock is the test's clock until it is stopped; then the test moves it.
type stoppableClock struct {
	movedClock
	mu      sync.Mutex // no reading is later than the stop
	stopped atomic.Int64
}

func (c *stoppableClock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped.Store(c.movedClock.Boot())
}

func (c *stoppableClock) Boot() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.stopped.Load(); at != 0 {
		return at
	}
	return c.movedClock.Boot()
}

// patientCluster has timeouts that never expire in a test, so every election is an early one.
type patientCluster struct {
	*testCluster
	firewall
	clock stoppableClock
}

func startPatientCluster(t *testing.T, n int, change ...func(*Config)) (*patientCluster, *testNode) {
	c := &patientCluster{testCluster: newTestCluster(t, n, change...)}
	c.conns, c.rejected = map[[2]string][]net.Conn{}, map[[2]string]bool{}
	for _, tn := range slices.Backward(c.nodes) {
		cfg := &tn.cfg
		cfg.Heartbeat, cfg.Election, cfg.Lease = time.Minute, time.Minute, time.Minute
		cfg.Clock, cfg.Network = &c.clock, firewalled{&c.firewall, tn.self().Peer}
		c.start(tn)
	}
	for _, tn := range c.nodes {
		eventually(t, "raft to accept connections", func() bool {
			conn, err := c.others(tn)[0].peers.Port.StreamLayer().Dial(raft.ServerAddress(tn.self().Peer), time.Second)
			return err == nil && conn.Close() == nil && tn.replica.Raft() != nil
		})
	}
	c.nodes[0].replica.Transport.Campaign()
	l := c.leader()
	for _, tn := range c.nodes {
		tn.pollOnce()
	}
	put(t, l, "before")
	for _, tn := range c.nodes {
		eventually(t, "replication", func() bool { return has(tn, "before") && tn.formats.ElectsEarly() })
	}
	return c, l
}

// falseAlarm deposes a running leader behind a firewall. It reports whether that leader
// would still answer a peek after its successor has committed a write. The clock advances
// only while the successor waits for the exclusive lease to end.
func falseAlarm(t *testing.T) (stale bool) {
	c, old := startPatientCluster(t, 3)
	c.clock.stop()
	eventually(t, "the exclusive lease", func() bool { return old.ConfirmLeader(0) })
	c.reject(old, c.others(old)...)
	var next *testNode
	eventually(t, "an early election", func() bool {
		for _, next = range c.others(old) {
			if r := next.replica.Raft(); r.State() == raft.Leader && next.replica.Logs.Term.Covers(r.CurrentTerm(), r.CommitIndex()) {
				return true
			}
		}
		return false
	})
	time.Sleep(2 * lease.ExclusiveWait) // gives a defect time to show
	if next.Leading() || !old.ConfirmLeader(0) {
		t.Fatal("the lease changed hands while the clock stood still")
	}
	eventually(t, "the successor to decide", func() bool {
		c.clock.stopped.Add(int64(time.Millisecond))
		return next.Leading()
	})
	stale = old.ConfirmLeader(0)
	put(t, next, "after")
	if _, ok := old.Touch(); !ok || !old.Leading() || has(old, "after") {
		t.Fatal("the old leader has noticed the election")
	}
	if n := next.Status().FastElections; n != 1 || !next.FailingOver() || next.failover.RestedAt() <= c.clock.Boot() {
		t.Errorf("after %d early elections: failing over %v, rests until %d", n, next.FailingOver(), next.failover.RestedAt())
	}
	return stale
}

func TestFalseAlarmAllowsNoStalePeek(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		if falseAlarm(t) {
			t.Error("the deposed leader still answers peeks")
		}
	})
}

func TestEarlyElectionNeedsAQuorum(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, l := startPatientCluster(t, 5)
		term, rest := l.Status().Term, c.others(l)
		c.reject(l, rest[:2]...)
		for _, tn := range rest[:2] {
			eventually(t, "a suspicion", func() bool { return tn.failover.Report() != nil })
			if _, o := tn.Forward(nil, time.Second); o != fsm.Refused || tn.AwaitLeader(2*failover.StragglerWait) {
				t.Errorf("%s does not hold calls back: %s", tn.cfg.ID, o)
			}
		}
		put(t, l, "meanwhile")
		for _, tn := range rest {
			if tn.Status().Term != term || tn.FailingOver() {
				t.Fatalf("%s acts on the word of a minority", tn.cfg.ID)
			}
		}
		c.reject(l, rest[2])
		if next := c.leader(l); next != rest[2] {
			t.Errorf("%s won without the longest log", next.cfg.ID)
		}
	})
}

func TestOneVoterTurnsEarlyElectionsOff(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, _ := startPatientCluster(t, 3, func(c *Config) { c.NoFastFailover = c.ID == "n1" })
		for _, tn := range c.nodes {
			if tn.failover.Enabled() {
				t.Errorf("%s would hold an early election", tn.cfg.ID)
			}
		}
	})
}

func TestLeaderWithoutALeaseRenewsNoFollowersLease(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, l := startPatientCluster(t, 5)
		loyal := c.others(l)[0]
		eventually(t, "the follower's lease", loyal.lease.InTouch)
		quorumless := func(id raft.ServerID) error {
			if id == loyal.replica.ServerID() {
				return nil
			}
			return errCut
		}
		l.replica.Transport.Cut.Store(&quorumless)
		l.lease.Discount(math.MaxInt64)
		roundTrips := func() { // more than can be in flight
			for range 4 {
				heard := loyal.lease.LastHeard()
				eventually(t, "a request", func() bool { return loyal.lease.LastHeard() != heard })
			}
		}
		roundTrips()
		began, before := time.Now(), loyal.lease.Lag()
		if roundTrips(); before < 0 || loyal.lease.Lag() != before+time.Since(began) {
			t.Error("the follower's lease was renewed")
		}
	})
}
