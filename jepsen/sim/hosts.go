package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"time"

	"limitd/cluster"
)

// Hosts are simulated machines on which the caller runs its own nodes. They must be used in
// a bubble of testing/synctest.
type Hosts struct {
	All []*Host

	w    *world
	done chan struct{}
}

// Host is one of the Hosts.
type Host struct {
	cluster.Member // its name and addresses

	m      *machine
	client *nic // from which clients dial
}

// Process is one life of a node on a Host.
type Process struct {
	Listener net.Listener // on the host's address for clients

	p     *process
	front *nic // of Listener
}

const clientAddress = "10.0.1.1:1"

// NewHosts returns n machines with correct clocks and empty disks, which are directories in dir.
func NewHosts(seed uint64, dir string, n int) (*Hosts, error) {
	w := emptyWorld(seed, dir)
	if err := os.MkdirAll(w.dir, 0o700); err != nil {
		return nil, err
	}
	w.build(n)
	// Clients have a network of their own, so that a cut between nodes does not affect them.
	addrs := []string{clientAddress}
	for _, m := range w.machines {
		addrs = append(addrs, m.member.Resp)
	}
	client := newNetwork(rand.New(rand.NewPCG(seed, streamClients)), addrs).attach(clientAddress)
	hs := &Hosts{w: w, done: make(chan struct{})}
	for _, m := range w.machines {
		m.wrong.Store(0)
		hs.All = append(hs.All, &Host{Member: m.member, m: m, client: client})
	}
	w.running.Go(func() { w.net.watch(hs.done) })
	return hs, nil
}

// Close ends the simulation, after the caller has closed its nodes. It returns the
// simulation's own failures.
func (hs *Hosts) Close() error {
	close(hs.done)
	hs.w.running.Wait()
	time.Sleep(2 * time.Minute) // for the goroutines that end on a timer
	if hs.w.failed() {
		return errors.New(strings.Join(hs.w.violations, "\n"))
	}
	return nil
}

// Start begins a process, and sets the directory, clock, network and disk in the configuration
// of its node. The host's previous process must have been killed.
func (h *Host) Start(c *cluster.Config) (*Process, error) {
	front := h.client.n.attach(h.Resp)
	ln, err := front.Listen(context.Background(), h.Resp)
	if err != nil {
		return nil, err
	}
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	p := h.m.newProcess()
	c.DataDir = p.dir
	c.Clock = h.m.clock
	c.Network = p.nic
	c.Write = p.write
	c.NoPacing = true
	return &Process{Listener: ln, p: p, front: front}, nil
}

// Dial connects to the host's address for clients.
func (h *Host) Dial() (net.Conn, error) {
	return h.client.Dial(context.Background(), h.Resp, time.Now().Add(synAgain))
}

// Isolate drops all packets between the host and the other hosts.
func (h *Host) Isolate() (undo func()) {
	return h.m.w.cut(func(from, to *machine) bool { return from == h.m || to == h.m })
}

// Kill closes the process's connections and keeps its files as they are for the next one.
// The caller still has to close the node, but nothing that it does from now on has an effect.
func (p *Process) Kill() {
	p.front.kill(false)
	p.p.kill(false)
}

// Pause stops the process's disk and its traffic with other nodes, but not its timers.
func (p *Process) Pause() (resume func()) {
	peers := p.p.nic
	peers.n.change(func() { peers.host.frozen = true })
	thaw := p.StallDisk()
	return func() {
		peers.n.change(func() { peers.host.frozen = false })
		thaw()
	}
}

// StallDisk holds up the process's writes to its log.
func (p *Process) StallDisk() (thaw func()) {
	p.p.disk.hold()
	return p.p.disk.heal
}

// SlowDisk makes each of the process's writes to its log take mean, give or take jitter.
func (p *Process) SlowDisk(mean, jitter time.Duration) (heal func()) {
	d := &p.p.disk
	d.set(func() {
		d.least = mean - jitter
		d.slow = jitter // drawn twice for each write
	})
	return d.heal
}

// BreakDisk makes the process's writes to its log fail.
func (p *Process) BreakDisk(err error) {
	p.p.disk.set(func() { p.p.disk.err = err })
}
