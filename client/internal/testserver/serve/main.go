// Command serve is the child process of package testserver. It answers net/rpc calls on its
// standard input and output, and serves each cluster on a free loopback port.
package main

import (
	"cmp"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/rpc"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"limitd/algo"
	"limitd/client/internal/testserver"
	"limitd/examples/policies"
	"limitd/fsm"
	"limitd/internal/service/admin"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
	"limitd/resp"
)

func main() {
	if err := rpc.Register(&Server{}); err != nil {
		log.Fatal(err)
	}
	rpc.ServeConn(testserver.Pipes{Reader: os.Stdin, WriteCloser: os.Stdout})
}

// Server holds the clusters by their addresses.
type Server struct{ clusters sync.Map }

type cluster struct {
	*testnode.Cluster
	lifetime
}

// lifetime stands in for the test that testnode expects.
type lifetime struct {
	testing.TB
	cleanups []func()
}

func (l *lifetime) Cleanup(fn func()) { l.cleanups = append(l.cleanups, fn) }

type readyNode struct{ admin.Admin }

func (readyNode) Status() admin.Status { return admin.Status{Ready: true, WritesEntry: fsm.ReadsEntry} }

// Start starts a cluster.
func (s *Server) Start(config testserver.Config, started *testserver.Started) error {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	c := &cluster{}
	c.Cluster = testnode.New(&c.lifetime, func(l *limiter.Config) {
		l.MaxIDs = cmp.Or(config.MaxIDs, l.MaxIDs)
		l.IDTTL = cmp.Or(config.IDTTL, l.IDTTL)
	})
	server := resp.NewServer(resp.Config{Logger: slog.New(slog.DiscardHandler)}, c.Leader, readyNode{})
	go server.Serve(ln)
	c.Cleanup(func() { server.Close() })
	*started = testserver.Started{Addr: ln.Addr().String(), Time: testnode.Start, Policies: policies.Document()}
	s.clusters.Store(started.Addr, c)
	return nil
}

func (s *Server) with(addr string, fn func(*cluster)) error {
	c, ok := s.clusters.Load(addr)
	if !ok {
		return fmt.Errorf("no cluster at %s", addr)
	}
	fn(c.(*cluster))
	return nil
}

// Stop stops a cluster.
func (s *Server) Stop(addr string, _ *struct{}) error {
	return s.with(addr, func(c *cluster) {
		s.clusters.Delete(addr)
		for _, cleanup := range slices.Backward(c.cleanups) {
			cleanup()
		}
	})
}

// Set sets a cluster's clock, and whether it has a quorum.
func (s *Server) Set(state testserver.State, _ *struct{}) error {
	return s.with(state.Addr, func(c *cluster) {
		c.Advance(testnode.Start.Add(state.Elapsed).Sub(time.Unix(0, c.Now())))
		c.Down.Store(state.Down)
	})
}

// Sweep removes what has expired in a cluster.
func (s *Server) Sweep(addr string, _ *struct{}) error {
	return s.with(addr, func(c *cluster) { c.FSM.Sweep(1 << 20) })
}

// RefillInterval parses a limit.
func (*Server) RefillInterval(text string, interval *time.Duration) error {
	limit, err := algo.Parse(text)
	if err != nil {
		return err
	}
	*interval = time.Duration(limit.Interval)
	return nil
}
