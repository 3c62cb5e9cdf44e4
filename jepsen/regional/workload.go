package regional

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// File holds the [History] of a run on real processes.
const File = "regional.json"

// History is what the clients saw, and what was done to the non-voters.
type History struct {
	Heartbeat time.Duration
	Ops       []Op
}

// Op is a command or a fault. Its times are on the clock of the traces' rows.
type Op struct {
	Kind, Node string
	Sent, Done int64
	Tag, Conn  uint64 `json:",omitempty"`

	Policy, User, ID      string           `json:",omitempty"`
	Cost, Day             int64            `json:",omitempty"`
	Version               uint64           `json:",omitempty"`
	OK, Allowed, Degraded bool             `json:",omitempty"`
	Totals                map[string]int64 `json:",omitempty"` // by user
}

const (
	kindCheck  = "check"
	kindLeader = "leader" // a call that only the leader may admit
	kindWait   = "wait"
	kindAdmin  = "admin"
	kindEdit   = "edit"
	kindBan    = "ban"
	kindTotals = "totals"
	kindCut    = "cut"   // the node could reach no other
	kindCrash  = "crash" // or a SIGTERM that may have found no leader
	kindStop   = "stop"
)

// Link is one direction between two nodes.
type Link struct{ From, To string }

// Cluster is the simulation or a lab. It calls [Workload.Ended] for each process that ends.
type Cluster interface {
	Dial(node string) (net.Conn, error)
	Leader() string // or any voter
	Demote(node string) error
	Transfer()
	Kill(node string) error
	Stop(node string) error
	Start(node string) error                    // unless it runs
	Cut(links []Link) error                     // replaces all cuts
	Delay(links []Link, by time.Duration) error // replaces all delays, which add to the distance
	Sever(a, b string) error
}

// Workload is one run.
type Workload struct {
	History
	Seed    uint64
	Cluster Cluster
	Now     func() int64
	Date    func() time.Time                 // of the nodes
	Note    func(fault string) (over func()) // is told of each fault

	mu      sync.Mutex
	serial  atomic.Uint64
	abusers atomic.Int64
	hushed  atomic.Bool // the clients pause
	calm    atomic.Bool // a leader is reachable within 5 s
}

// patience is how long a cluster without faults may take to serve.
const patience = time.Minute

func (w *Workload) record(o Op) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o.Kind != "" {
		w.Ops = append(w.Ops, o)
	}
}

// Ended notes that a process has ended, after a signal at the time sent.
func (w *Workload) Ended(node string, sent int64, killed bool) {
	o := Op{Kind: kindStop, Node: node, Sent: sent, Done: w.Now()}
	if killed || !w.calm.Load() && o.Done-sent >= int64(5*time.Second) {
		o.Kind = kindCrash
	}
	w.record(o)
}

// Run makes two voters non-voters, runs the clients during faults, and reads the totals. An error
// means that the cluster did not serve when it had no fault.
func (w *Workload) Run(faults func() error) error {
	first := w.Date().Add(-time.Hour)
	err := w.prepare()
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for _, nodes := range [][]string{Voters, Voters, NonVoters[:1], NonVoters[:1], NonVoters[:1], NonVoters[1:], NonVoters[1:], NonVoters[1:]} {
		c := w.client(nodes...)
		clients.Go(func() { c.call(ctx) })
	}
	admin := w.client(Voters...)
	clients.Go(func() { admin.administer(ctx) })
	err = faults()
	stop()
	clients.Wait()
	if err = errors.Join(err, w.heal()); err != nil {
		return err
	}
	return w.audit(first, w.Date().Add(time.Hour))
}

func (w *Workload) prepare() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, node := range NonVoters {
		for err := w.Cluster.Demote(node); err != nil; err = w.Cluster.Demote(node) {
			if !sleep(ctx, w.Heartbeat) {
				return err
			}
		}
	}
	c := w.client(Voters...)
	defer c.close()
	err := c.edit(ctx, 1)
	if err == nil {
		_, err = c.insist(ctx, Op{}, "RL.CREDIT", "ADD", "credited", "r", "u=x", "UNITS", "1000000", "ID", "grant")
	}
	if err != nil {
		return err
	}
	return w.heal()
}

// heal ends all faults, and waits until every node serves.
func (w *Workload) heal() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := errors.Join(w.Cluster.Cut(nil), w.Cluster.Delay(nil, 0))
	nodes := slices.Concat(Voters, NonVoters)
	for _, node := range nodes {
		err = errors.Join(err, w.Cluster.Start(node))
	}
	for i := 0; i < len(nodes) && err == nil; i++ {
		c := w.client(nodes[i])
		_, err = c.insist(ctx, Op{}, "RL.TAKE", "ready", "1000/1s")
		c.close()
	}
	return err
}

func (w *Workload) audit(from, to time.Time) error {
	for _, node := range NonVoters {
		ctx, cancel := context.WithTimeout(context.Background(), patience/2)
		w.client(node).awaitReports(ctx)
		cancel()
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c := w.client(w.Cluster.Leader())
	defer c.close()
	for number := from.UnixNano() / day; number <= to.UnixNano()/day; number++ {
		for _, policy := range algorithms {
			err := c.readTotals(ctx, policy, number)
			if err != nil {
				return err
			}
		}
	}
	return nil
}
