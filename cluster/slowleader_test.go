package cluster

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/testutil/testenv"
)

// sickCluster is three nodes with the default timing, whose disks and links can be made slow.
type sickCluster struct {
	*testCluster
	firewall
	old   *testNode // the first leader
	term  uint64
	syncs map[string]*atomic.Int64 // how long each node's take
	busy  atomic.Bool

	cpuLimits sync.Map // cores by node ID; the default is one. The leader uses 0.3.
}

func startSickCluster(t *testing.T) *sickCluster {
	c := &sickCluster{syncs: map[string]*atomic.Int64{}}
	c.conns, c.rejected = map[[2]string][]net.Conn{}, map[[2]string]bool{}
	c.testCluster = startTestCluster(t, 3, func(cfg *Config) {
		cfg.Heartbeat, cfg.Election, cfg.Lease = time.Second, time.Second, time.Second
		cfg.SilenceTimeout, cfg.NoFastFailover, cfg.DiskStall = 300*time.Millisecond, false, time.Minute
		cfg.Network = firewalled{&c.firewall, advice(*cfg).self().Peer}
		cfg.Busy = c.busy.Load
		cfg.CPUUsed = func() float64 { return 0.3 }
		id := cfg.ID
		cfg.CPULimit = func() float64 {
			cores, _ := c.cpuLimits.LoadOrStore(id, 1.0)
			return cores.(float64)
		}
		delay := new(atomic.Int64)
		c.syncs[cfg.ID] = delay
		cfg.Write = func(write func() error) error {
			for began := time.Now(); time.Since(began) < time.Duration(delay.Load()); {
				time.Sleep(10 * time.Millisecond)
			}
			return write()
		}
	})
	t.Cleanup(func() {
		c.deliver()
		c.setSyncs(0, c.nodes...)
	})
	c.old = c.leader()
	c.load(3 * time.Second)
	c.term = c.old.Status().Term
	return c
}

func (c *sickCluster) setSyncs(d time.Duration, nodes ...*testNode) {
	for _, tn := range nodes {
		c.syncs[tn.cfg.ID].Store(int64(d))
	}
}

// limitCPU sets the nodes' quotas. 0 is none.
func (c *sickCluster) limitCPU(cores float64, nodes ...*testNode) {
	for _, tn := range nodes {
		c.cpuLimits.Store(tn.cfg.ID, cores)
	}
}

// delayCallsTo delays what is sent on the connections that others have dialled to these nodes.
func (c *sickCluster) delayCallsTo(nodes ...*testNode) {
	c.beforeWrite.Store(new(func(to string, _ []byte) {
		for _, tn := range nodes {
			if to == tn.self().Peer {
				time.Sleep(60 * time.Millisecond)
			}
		}
	}))
}

// loseCallsTo delays 8% of what is sent on the connections that others have dialled to a node, as retransmissions do.
func (c *sickCluster) loseCallsTo(tn *testNode) {
	c.beforeWrite.Store(new(func(to string, _ []byte) {
		if to == tn.self().Peer && rand.IntN(100) < 8 {
			time.Sleep(90 * time.Millisecond)
		}
	}))
}

// load writes at whichever node leads, for about that long.
func (c *sickCluster) load(d time.Duration) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(50 * time.Millisecond) {
		for _, tn := range c.nodes {
			tryPut(tn, "k")
		}
	}
}

func (c *sickCluster) wantElections(n uint64) {
	c.t.Helper()
	if got := c.leader().Status().Term - c.term; got != n {
		c.t.Fatalf("%d elections, want %d", got, n)
	}
}

func (c *sickCluster) within(d time.Duration, what string, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > d {
			c.t.Fatalf("%s: not within %v", what, d)
		}
	}
}

func (c *sickCluster) replaced() bool {
	return c.others(c.old)[0].Leading() || c.others(c.old)[1].Leading()
}

func TestLeaderWithASlowDiskHandsOverAndIsNotChosenAgain(t *testing.T) {
	testenv.Large(t)
	t.Parallel()
	for _, sync := range []time.Duration{150 * time.Millisecond, 800 * time.Millisecond} {
		runVirtual(t, sync.String(), func(t *testing.T) {
			c := startSickCluster(t)
			c.setSyncs(sync, c.old)
			c.within(4*time.Second, "a transfer", func() bool {
				tryPut(c.old, "k")
				return c.replaced()
			})
			if !c.old.AwaitLeader(0) || c.old.Status().SlowTransfers != 1 {
				t.Error("the former leader forwards no calls, or has not counted the transfer")
			}
			c.load(3 * time.Second)
			for range 4 {
				time.Sleep(20 * time.Second) // in which the slow node catches up
				if err := c.leader().Transfer(""); err != nil || c.leader() == c.old {
					t.Fatalf("the transfer has failed or chosen the slow node: %v", err)
				}
			}
			c.wantElections(5)
		})
	}
}

func TestLateLeaderHandsOverOnceTheOthersHaveRoom(t *testing.T) {
	t.Parallel()
	runVirtual(t, "raised limits", func(t *testing.T) {
		c := startSickCluster(t)
		c.limitCPU(0.5, c.nodes...)
		c.delayCallsTo(c.old)
		c.load(20 * time.Second)
		c.wantElections(0)
		c.limitCPU(1, c.nodes...)
		c.within(10*time.Second, "a transfer", c.replaced)
	})
}

func TestLeaderNearItsCPULimitHandsOverAlthoughPingsAreQuick(t *testing.T) {
	t.Parallel()
	for name, others := range map[string]float64{"higher limits": 1, "no limits": 0} {
		runVirtual(t, name, func(t *testing.T) {
			c := startSickCluster(t)
			c.limitCPU(others, c.nodes...)
			c.limitCPU(0.5, c.old)
			c.within(5*time.Second, "a transfer", c.replaced)
			c.load(testenv.Size(10*time.Second, 2*time.Minute))
			c.wantElections(1)
		})
	}
}

func TestLeaderStaysUnlessAMajorityIsMuchFaster(t *testing.T) {
	t.Parallel()
	const slow = 400 * time.Millisecond
	for name, fault := range map[string]func(*sickCluster){
		"all disks": func(c *sickCluster) {
			c.setSyncs(2*slow, c.nodes...)
			c.load(testenv.Size(10*time.Second, time.Minute))
		},
		"two disks":         func(c *sickCluster) { c.setSyncs(slow, c.old, c.others(c.old)[0]) },
		"four times slower": func(c *sickCluster) { c.setSyncs(slow/4, c.nodes...); c.setSyncs(slow, c.old) },
		"below 100 ms":      func(c *sickCluster) { c.setSyncs(90*time.Millisecond, c.old) },
		"for two seconds":   func(c *sickCluster) { c.setSyncs(slow, c.old); c.load(2 * time.Second); c.setSyncs(0, c.old) },
		"all links":         func(c *sickCluster) { c.delayCallsTo(c.nodes...) },
		"a follower's link": func(c *sickCluster) { c.delayCallsTo(c.others(c.old)[0]) },
		"its own load":      func(c *sickCluster) { c.busy.Store(true); c.delayCallsTo(c.old) },
		"all CPU limits":    func(c *sickCluster) { c.limitCPU(0.5, c.nodes...); c.delayCallsTo(c.old) },
		"CPU limits are raised": func(c *sickCluster) {
			c.limitCPU(0.5, c.nodes...)
			c.delayCallsTo(c.old)
			c.load(10 * time.Second)
			c.beforeWrite.Store(nil)
			c.limitCPU(1, c.nodes...)
		},
		"CPU limits are lowered in turn": func(c *sickCluster) {
			c.limitCPU(0.5, c.old)
			c.load(time.Second)
			c.limitCPU(0.5, c.nodes...)
		},
		"two CPU limits": func(c *sickCluster) { c.limitCPU(0.5, c.old, c.others(c.old)[0]) },
		"followers that report no CPU limit": func(c *sickCluster) { // as 0.8.0 does
			for _, tn := range c.others(c.old) {
				c.restart(tn, func(cfg *Config) { cfg.CPULimit = nil })
				c.load(3 * time.Second)
			}
			c.limitCPU(0.5, c.old)
		},
		"a follower's losses":    func(c *sickCluster) { c.loseCallsTo(c.others(c.old)[0]) },
		"a sufficient CPU limit": func(c *sickCluster) { c.limitCPU(0.7, c.old) },
		"equal jitter": func(c *sickCluster) {
			c.beforeWrite.Store(new(func(string, []byte) {
				if rand.IntN(100) < 6 {
					time.Sleep(25 * time.Millisecond)
				}
			}))
			time.Sleep(testenv.Size(15*time.Second, 2*time.Minute))
		},
		"it recovers last": func(c *sickCluster) {
			c.setSyncs(slow, c.nodes...)
			c.load(5 * time.Second)
			c.setSyncs(0, c.others(c.old)...)
			c.load(1500 * time.Millisecond)
			c.setSyncs(0, c.old)
		},
	} {
		runVirtual(t, name, func(t *testing.T) {
			c := startSickCluster(t)
			fault(c)
			c.load(10 * time.Second)
			c.wantElections(0)
		})
	}
}

func TestLeaderThatAnswersLateHandsOverButNotInCircles(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startSickCluster(t)
		c.delayCallsTo(c.old)
		c.within(7*time.Second, "a transfer", c.replaced)
		for range 4 { // the cause follows the leadership
			c.delayCallsTo(c.leader())
			time.Sleep(10 * time.Second)
		}
		c.wantElections(2)
	})
}

func TestLeaderThatLosesSomePacketsHandsOver(t *testing.T) {
	t.Parallel()
	for round := range testenv.Size(1, 10) {
		runVirtual(t, strconv.Itoa(round), func(t *testing.T) {
			c := startSickCluster(t)
			c.loseCallsTo(c.old)
			c.within(10*time.Second, "a transfer", func() bool {
				c.load(100 * time.Millisecond)
				return c.replaced()
			})
		})
	}
}

// dropCallsTo holds up what others send on the connections that they have dialled to a node.
func (c *sickCluster) dropCallsTo(tn *testNode, others ...*testNode) {
	c.firewall.mu.Lock()
	defer c.firewall.mu.Unlock()
	c.dropped = map[[2]string]chan struct{}{}
	for _, o := range others {
		c.dropped[[2]string{o.self().Peer, tn.self().Peer}] = make(chan struct{})
	}
}

func TestLeaderWhosePortDropsPacketsHandsOverAndItsCallsEnd(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startSickCluster(t)
		c.dropCallsTo(c.old, c.others(c.old)...)
		var ended atomic.Bool
		go func() {
			_, o := c.others(c.old)[0].Forward([]byte("call"), time.Minute)
			ended.Store(o != fsm.Applied)
		}()
		c.within(1500*time.Millisecond, "a transfer", func() bool { return c.replaced() && ended.Load() })
		c.load(10 * time.Second)
		c.wantElections(1)
	})
}
