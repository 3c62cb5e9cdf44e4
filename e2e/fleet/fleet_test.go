//go:build fleet

package fleet

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/timing"
)

// The proxies' clients see only a pause in an upgrade, and when the leader dies, hangs or steps down.
func TestFleet(t *testing.T) {
	c := startSecureCluster(t, lastRelease(t))
	addrs := make([]string, *proxies)
	for i := range addrs {
		addrs[i], _ = startProxy(t, c.Nodes, "--cacert", c.ca.CertFile)
	}
	all := make([]*client, *clients)
	for i := range all {
		all[i] = &client{id: i}
		t.Cleanup(all[i].close)
		// Every proxy gets clients of every user.
		if err := all[i].connect(addrs[i/users%len(addrs)], nil); err != nil {
			t.Fatal(err)
		}
	}
	c.failOneAtATime(t, all, *rate, func() {})
}

// lastRelease returns the binary that -from names.
func lastRelease(t *testing.T) string {
	old := framework.Binary
	if *from != "" {
		old = filepath.Join(t.TempDir(), "limitd")
		if err := framework.BuildCommit(*from, old+"-src", old); err != nil {
			t.Fatalf("build the release (a shallow clone needs git fetch --unshallow): %v", err)
		}
	}
	return old
}

// failOneAtATime checks that the clients see only a pause in each fault of a single node. It calls
// returned whenever a node is back.
func (c secureCluster) failOneAtATime(t *testing.T, all []*client, perSecond int, returned func()) {
	load, stop := startLoad(t, all, perSecond)
	defer stop()
	phase := func(name string, fault func()) {
		fault()
		time.Sleep(*settle)
		calls := load.report(t, name)
		if len(calls) < perSecond {
			t.FailNow() // most clients have ended with an error
		}
		timing.Machine().CheckLatency(t, "calls during "+name, timing.Bound{Over: time.Second}, calls...)
	}

	phase("the start", func() {})
	phase("the upgrade", func() {
		leader := c.Leader()
		for _, nd := range append(c.Others(leader), leader) {
			nd.Terminate()
			c.StartAll()
			c.operate("wait")
			returned()
		}
	})
	phase("the kill", func() {
		c.Leader().Kill()
		time.Sleep(*settle)
		c.StartAll()
		c.operate("wait")
		returned()
	})
	phase("the hang", func() {
		leader := c.Leader().Cmd.Process
		leader.Signal(syscall.SIGSTOP)
		time.Sleep(*settle)
		leader.Signal(syscall.SIGCONT)
		c.AwaitAllReady()
		c.operate("wait")
		returned()
	})
	phase("the transfer", func() { c.operate("transfer", c.Others(c.Leader())[0].ID) })
	stop()
	load.report(t, "the final counts")
}

// heldConn calls wait before it writes. That lets one machine compute all ClientHellos first, and then
// send them together as a fleet would.
type heldConn struct {
	net.Conn
	wait func()
}

func (h heldConn) Write(b []byte) (int, error) {
	h.wait()
	return h.Conn.Write(b)
}

// Direct clients connect to the leader at once, hang up, and do it again. All get in, without an election.
func TestReconnectStorm(t *testing.T) {
	c := startSecureCluster(t, framework.Binary)
	leader := c.Leader()
	term := info(leader, "raft_term")
	trust := c.ca.Trust()
	trust.ServerName = "127.0.0.1"
	all := make([]*client, *direct)
	for i := range all {
		all[i] = &client{id: i}
		t.Cleanup(all[i].close)
	}
	for _, round := range []string{"connecting", "reconnecting"} {
		var logins results
		var running, ready sync.WaitGroup
		ready.Add(len(all))
		began := time.Now()
		for _, cl := range all {
			running.Go(func() {
				cl.close()
				arrive := sync.OnceFunc(func() {
					ready.Done()
					ready.Wait()
				})
				defer arrive() // if the dial fails
				err := cl.connect(leader.Addr, func(nc net.Conn) net.Conn { return tls.Client(heldConn{nc, arrive}, trust) })
				if err == nil {
					err = cl.call()
				}
				logins.add(began, err)
			})
		}
		running.Wait()
		logins.report(t, round)
	}
	for _, nd := range c.Nodes {
		if now := info(nd, "raft_term"); now != term {
			t.Errorf("the term of %s went from %d to %d", nd.ID, term, now)
		}
	}
}

// Clients that connect and log in for each request, as in PHP, cost the nodes no connections.
func TestConnectionPerRequest(t *testing.T) {
	c := startSecureCluster(t, framework.Binary)
	addr, _ := startProxy(t, c.Nodes, "--cacert", c.ca.CertFile)
	// serve makes n requests, and returns how many connections the nodes have ever accepted.
	id := 0
	serve := func(n int) (accepted int64) {
		for range n {
			id++
			cl := client{id: id}
			err := cl.connect(addr, nil)
			if err == nil {
				err = cl.call()
			}
			cl.close()
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, nd := range c.Nodes {
			accepted += info(nd, "total_connections_received")
		}
		return accepted
	}
	time.Sleep(2 * time.Second) // the pool fills in the background
	before := serve(200)
	began := time.Now()
	opened := serve(*requests) - before
	took := time.Since(began)
	t.Logf("%d requests in %v opened %d connections", *requests, took, opened)
	// The proxy redials one address in 30 s.
	if most := int64(1 + took/(30*time.Second)); opened > most {
		t.Errorf("want %d connections at most", most)
	}
}
