package server

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"limitd/cluster"
	"limitd/internal/config"
	"limitd/internal/testutil/testenv"
	"limitd/jepsen/sim"
	"limitd/jepsen/workload"
	"limitd/limiter"
	"limitd/resp"
)

// A scenario runs whole servers with the default settings on simulated machines, in virtual time.
// A busy test machine cannot delay them, so bounds on time and on elections hold unconditionally.
// The end-to-end tests repeat the scenarios with real processes, sockets and disks.
type scenario struct {
	*testing.T
	config config.Config // of the nodes that start from now on
	nodes  []*simNode
	log    testenv.Output

	skipped atomic.Int64   // nanoseconds by which all clocks have jumped ahead
	running sync.WaitGroup // the servers, including killed ones that are still closing
}

// simNode is a machine and the server that runs on it, or ran last.
type simNode struct {
	*sim.Host
	sc      *scenario
	members []*simNode // listed in its configuration
	joins   *simNode   // as with --join

	distance time.Duration // the round trip to its peers, from its next start on

	process *sim.Process
	server  *server
	signals chan os.Signal
	exited  chan struct{}
	err     error // with which it exited
}

// simulate runs a scenario on size machines, whose nodes are not started yet.
func simulate(t *testing.T, size int, run func(*scenario)) {
	// The race detector crashes when two threads run timers of one bubble (golang.org/issue/78156).
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// Two collections empty every sync.Pool, whose timers and channels must not enter or leave a bubble.
	emptyPools := func() { runtime.GC(); runtime.GC() }
	emptyPools()
	defer emptyPools()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		hosts, err := sim.NewHosts(1, dir, size)
		if err != nil {
			t.Fatal(err)
		}
		sc := &scenario{T: t, config: config.Default()}
		sc.config.Peers.Insecure = true
		sc.config.Limits.MinFreeDisk = 1 // the free space is that of the real disk
		for _, h := range hosts.All {
			sc.nodes = append(sc.nodes, &simNode{Host: h, sc: sc})
		}
		for _, n := range sc.nodes {
			n.members = sc.nodes
		}
		t.Cleanup(func() { sc.close(hosts) })
		run(sc)
	})
}

// simulateCluster runs a scenario on a cluster that has settled.
func simulateCluster(t *testing.T, size int, run func(*scenario)) {
	simulate(t, size, func(sc *scenario) {
		sc.start(sc.nodes...)
		run(sc)
	})
}

func (sc *scenario) close(hosts *sim.Hosts) {
	if sc.Failed() {
		sc.Logf("the nodes' log:\n%s", sc.log.String())
	}
	for _, n := range sc.nodes {
		if n.runs() {
			n.kill()
		}
	}
	sc.running.Wait()
	if err := hosts.Close(); err != nil {
		sc.Error(err)
	}
}

// start starts nodes, and waits until they decide and have polled each other's status.
func (sc *scenario) start(nodes ...*simNode) {
	sc.Helper()
	for _, n := range nodes {
		n.launch()
	}
	for _, n := range nodes {
		sc.await(n.ID+" decides", func() bool { return !n.server.loading.Load() && n.server.ready() == nil })
	}
	time.Sleep(2 * time.Second)
}

func (sc *scenario) await(what string, ok func() bool) {
	sc.Helper()
	testenv.Poller(30*time.Second, 10*time.Millisecond)(sc, what, ok)
}

// roles returns the leader and the other running nodes. A deposed leader that has not yet
// heard of the newest term is one of the others.
func (sc *scenario) roles() (leader *simNode, followers []*simNode) {
	sc.Helper()
	for _, n := range sc.nodes {
		if !n.runs() {
			continue
		}
		if n.server.node.Leading() && n.status().Term == sc.term() {
			leader = n
		} else {
			followers = append(followers, n)
		}
	}
	if leader == nil {
		sc.Fatal("no node leads")
	}
	return leader, followers
}

func (sc *scenario) others(n *simNode) []*simNode {
	return slices.DeleteFunc(slices.Clone(sc.nodes), func(o *simNode) bool { return o == n })
}

// term returns the newest term that a running node knows.
func (sc *scenario) term() (newest uint64) {
	for _, n := range sc.nodes {
		if n.runs() {
			newest = max(newest, n.status().Term)
		}
	}
	return newest
}

func (sc *scenario) expectTerm(want uint64) {
	sc.Helper()
	if got := sc.term(); got != want {
		sc.Errorf("the term is %d, want %d", got, want)
	}
}

// earlyElections counts those that the running nodes began because the leader was gone or silent.
func (sc *scenario) earlyElections() (fast, silence uint64) {
	for _, n := range sc.nodes {
		if n.runs() {
			fast += n.status().FastElections
			silence += n.status().SilenceElections
		}
	}
	return fast, silence
}

func (sc *scenario) expectNoEarlyElection() {
	sc.Helper()
	if fast, silence := sc.earlyElections(); fast+silence > 0 {
		sc.Errorf("%d fast elections and %d silence elections, want none", fast, silence)
	}
}

func (sc *scenario) expectWithin(what string, took, most time.Duration) {
	sc.Helper()
	if took > most {
		sc.Errorf("%s: %v, want at most %v", what, took, most)
	}
}

// launch is Run, with the machine's disk, clock and network in place of the real ones, and RESP as
// the only front end.
func (n *simNode) launch() {
	n.sc.Helper()
	cfg := n.sc.config
	for _, m := range n.members {
		cfg.Nodes = append(cfg.Nodes, config.Node{ID: m.ID, RESP: m.Resp, Peer: m.Peer})
	}
	s := newServer(slog.New(slog.NewTextHandler(&n.sc.log, nil)).With("node", n.ID))
	cc := s.clusterConfig(cfg, cfg.Nodes[slices.Index(n.members, n)], Join{})
	if n.joins != nil {
		cc.Join = func(_ context.Context, raftID string, _ bool) error {
			_, err := n.joins.do("RL.CLUSTER", "JOIN", raftID, n.Peer)
			return err
		}
	}
	cc.Distance = n.distance
	process, err := n.Start(&cc)
	if err != nil {
		n.sc.Fatal(err)
	}
	cc.Clock = skippingClock{cc.Clock, &n.sc.skipped}
	if s.node, err = cluster.Open(cc, nil); err != nil {
		n.sc.Fatal(err)
	}
	const maxMemory = 1 << 30
	lc := s.limiterConfig(cfg.Limits, maxMemory)
	lc.MaxReportAge = time.Duration(cfg.Raft.Heartbeat)
	s.limiter = limiter.New(lc, s.node.FSM(), s.node, s.node)
	s.node.SetHandler(s.limiter.Serve)
	s.svc = s.newService(cfg, s.admin())
	s.resp = resp.NewFrontEnd(respConfig(cfg, maxMemory, s.log), s.svc)
	s.openWebhooks(cfg)
	patience := time.Duration(cfg.Limits.LeaderWait) + s.node.FoundingWait()

	signals, exited := make(chan os.Signal, 2), make(chan struct{})
	n.process, n.server = process, s
	n.signals, n.exited = signals, exited
	n.sc.running.Go(func() {
		var closing atomic.Bool // a stop that was interrupted goes on, and may begin only after the exit
		n.err = s.bringUp(s.start, process.Listener, patience)
		if n.err == nil {
			n.err = s.await(context.Background(), signals, func() error {
				if closing.Swap(true) {
					return nil
				}
				return s.stop()
			})
		}
		process.Kill()
		close(exited)
		if !closing.Swap(true) {
			endGoroutines(s)
		}
	})
}

// endGoroutines closes a server that has exited without a stop, as a bubble must end with no
// goroutine left. The limiter may wait for an entry until the node is closed.
func endGoroutines(s *server) {
	s.hooks.Close()
	var closing sync.WaitGroup
	closing.Go(s.limiter.Close)
	s.node.Close()
	closing.Wait()
}

func (n *simNode) runs() bool {
	select {
	case <-n.exited:
		return false
	default:
		return n.exited != nil
	}
}

func (n *simNode) status() cluster.Status { return n.server.node.Status() }

// kill is SIGKILL.
func (n *simNode) kill() {
	n.process.Kill()
	n.server.fatal(errors.New("killed"))
	<-n.exited
}

// wait returns the error with which the node exits.
func (n *simNode) wait() error {
	n.sc.Helper()
	n.sc.await(n.ID+" exits", func() bool { return !n.runs() })
	return n.err
}

// terminate sends SIGTERM, and returns how long the node took to stop.
func (n *simNode) terminate() time.Duration {
	n.sc.Helper()
	began := time.Now()
	n.signals <- syscall.SIGTERM
	if err := n.wait(); err != nil {
		n.sc.Fatalf("%s did not stop in order: %v", n.ID, err)
	}
	return time.Since(began)
}

// expectFailStop waits until the node stops itself for the given reason.
func (n *simNode) expectFailStop(reason string) {
	n.sc.Helper()
	err := n.wait()
	if _, fatal := errors.AsType[*FatalError](err); !fatal || !strings.Contains(err.Error(), reason) {
		n.sc.Errorf("%s exited with %v, want a fail-stop that says %q", n.ID, err, reason)
	}
}

// do sends a command on a new connection.
func (n *simNode) do(command ...string) (any, error) {
	conn, err := n.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	reply, _, err := workload.NewSession(conn).Do(command...)
	return reply, err
}

func (n *simNode) must(command ...string) any {
	n.sc.Helper()
	reply, err := n.do(command...)
	if err != nil {
		n.sc.Fatalf("%s at %s: %v", command, n.ID, err)
	}
	return reply
}
