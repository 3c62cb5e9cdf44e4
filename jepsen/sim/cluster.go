package sim

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"limitd/cluster"
)

// ClusterConfig describes a Cluster.
type ClusterConfig struct {
	Seed      uint64
	Dir       string    // for the nodes' files; emptied afterwards
	Date      time.Time // at which cluster time starts
	MaxMemory int64     // limits.max_memory
	MaxHold   time.Duration
}

// Cluster is three nodes without faults, whose clocks its user moves. It must be used in a
// bubble of testing/synctest, by one goroutine.
type Cluster struct {
	w     *world
	conns []net.Conn
}

// StartCluster returns when the nodes have a leader and the same state.
func StartCluster(cfg ClusterConfig) (*Cluster, error) {
	w := emptyWorld(cfg.Seed, cfg.Dir)
	if err := os.MkdirAll(w.dir, 0o700); err != nil {
		return nil, err
	}
	w.settings = cluster.Config{Insecure: true, MinFreeDisk: 1, MaxMemory: cfg.MaxMemory, Version: "sim"}
	w.limits.MaxMemory, w.maxHold = cfg.MaxMemory, cfg.MaxHold
	w.build(3)
	w.leapt.Store(int64(time.Until(cfg.Date)))
	for _, m := range w.machines {
		m.wrong.Store(0)
		m.start()
	}
	c := &Cluster{w: w}
	if err := c.Settle(); err != nil {
		c.Close()
		return nil, err
	}
	for _, m := range w.machines {
		c.conns = append(c.conns, m.up().dial(false))
	}
	return c, nil
}

// Conns returns a RESP connection to each node.
func (c *Cluster) Conns() []net.Conn { return c.conns }

// Now returns the machines' wall clock. Cluster time loses milliseconds against it with each new leader.
func (c *Cluster) Now() time.Time { return time.Unix(0, c.w.machines[0].clock.Wall()).UTC() }

// Leader returns the index of the node that leads, or -1.
func (c *Cluster) Leader() int {
	return slices.IndexFunc(c.w.machines, func(m *machine) bool {
		p := m.up()
		return p != nil && p.leads()
	})
}

// Leap moves all clocks forward at once, as if the machines had been suspended, and waits until
// every node has applied an entry with the new time. Cluster time takes at most 400 days in a step.
func (c *Cluster) Leap(d time.Duration) error {
	synctest.Wait()
	c.w.leapt.Add(int64(d))
	// An entry that was on its way during the leap would set its receiver's clock back.
	return c.await(c.Now().Add(-time.Second).UnixNano())
}

// Transfer hands the leadership to another node.
func (c *Cluster) Transfer() error {
	if err := c.Settle(); err != nil {
		return err
	}
	if err := c.w.machines[c.Leader()].up().node.Transfer(""); err != nil {
		return fmt.Errorf("transfer the leadership: %w", err)
	}
	return c.Settle()
}

// Settle waits until there is a leader and all nodes have its state and a read lease.
func (c *Cluster) Settle() error { return c.await(1) }

// await is Settle, for a state whose cluster time is at least since.
func (c *Cluster) await(since int64) error {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if c.w.failed() {
			return errors.New(strings.Join(c.w.violations, "\n"))
		}
		if c.agreed(since) {
			return nil
		}
	}
	return fmt.Errorf("the nodes have no leader or no common state after %s", patience)
}

func (c *Cluster) agreed(since int64) bool {
	leader := c.Leader()
	if leader < 0 {
		return false
	}
	want := c.w.machines[leader].up().node.FSM().State()
	return want.T >= since && !slices.ContainsFunc(c.w.machines, func(m *machine) bool {
		p := m.up()
		return p == nil || p.loading.Load() || !p.limiter.Current() || p.node.FSM().State().Last != want.Last
	})
}

// Close stops the nodes and removes their files.
func (c *Cluster) Close() {
	for _, conn := range c.conns {
		conn.Close()
	}
	c.w.over.Store(true)
	c.w.close()
	c.w.running.Wait()
	time.Sleep(2 * time.Minute) // for the goroutines that end on a timer
	os.RemoveAll(c.w.dir)
}
