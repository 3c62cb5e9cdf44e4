package proxy

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
	"limitd/internal/client"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
	"limitd/internal/service"
	"limitd/internal/service/admin"
	"limitd/internal/testutil/memnet"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
	"limitd/resp"
)

// patience bounds every wait of a test.
const patience = time.Minute

// fate is what the network does to a batch.
type fate int

const (
	arrives     fate = iota
	requestLost      // the connection breaks before the node has it
	replyLost        // the connection breaks when the node replies
)

const ms = time.Millisecond

// rig is a proxy in front of two real nodes without Raft, in virtual time. The first one leads.
type rig struct {
	*testnode.Cluster
	t     *testing.T
	net   memnet.Network
	nodes [2]*rigNode
	proxy *Proxy
	addr  string
	stop  func()

	listed atomic.Pointer[[]string]                  // the proxy's targets
	fate   atomic.Pointer[func(request []byte) fate] // nil: everything arrives
	thawAt atomic.Int64                              // Unix ns
}

// rigNode is a node's client port, and a relay in front of it that can fail.
type rigNode struct {
	admin.Admin
	rig     *rig
	server  *resp.Server
	service *service.Service
	direct  string // the node itself
	addr    string // the relay

	role            atomic.Value // string
	term            atomic.Uint64
	level           atomic.Uint32
	cutOff          atomic.Bool  // it knows no leader
	silent          atomic.Bool  // the relay drops everything
	unplugged       atomic.Bool  // the same, and dials time out
	refuses         atomic.Bool  // dials fail at once
	delay           atomic.Int64 // of each reply, in ns
	batches, probes atomic.Int64
	dials           atomic.Int64
	dropped         atomic.Int64                 // the relay drops everything on its first so many connections, as a NAT does
	opened, closed  atomic.Int64                 // connections of the relay
	history         atomic.Pointer[link.History] // nil: none
	behind          atomic.Value                 // string: where the relay leads
}

func (n *rigNode) Status() admin.Status {
	st := admin.Status{ID: n.addr, Role: n.role.Load().(string), Term: n.term.Load(), LeaderID: "n1", Voters: 3, WritesEntry: uint8(n.level.Load())}
	if h := n.history.Load(); h != nil {
		st.ClusterID, st.Generation = h.Cluster, h.Generation
	}
	if n.rig.Down.Load() || n.cutOff.Load() {
		st.Role, st.LeaderID = "candidate", ""
		st.Leaderless = time.Duration(n.rig.DownFor.Load())
	}
	return st
}

func (n *rigNode) Nodes() []admin.NodeInfo { return nil }

// simulate runs a test on a new rig. configure may be nil.
func simulate(t *testing.T, configure func(*Config, *resp.Config), test func(*testing.T, *rig)) {
	// The race detector crashes when two threads run timers of one bubble (golang.org/issue/78156).
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	// Two collections empty every sync.Pool, whose timers and channels belong to the last bubble.
	runtime.GC()
	runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * patience) }) // for the goroutines that end on a timer
		test(t, newRig(t, configure))
	})
}

// newRig starts the nodes, and a proxy with the default settings.
func newRig(t *testing.T, configure func(*Config, *resp.Config)) *rig {
	r := &rig{Cluster: testnode.New(t, nil), t: t}
	quiet := slog.New(slog.DiscardHandler)
	cfg, nodeCfg := DefaultConfig(), resp.Config{Logger: quiet}
	cfg.Log = quiet
	cfg.Dial = r.dialNode
	cfg.AwaitThaw = r.awaitThaw
	cfg.Targets = func() (targets []client.Target, _ error) {
		for _, addr := range *r.listed.Load() {
			targets = append(targets, client.Target{Host: addr})
		}
		return targets, nil
	}
	if configure != nil {
		configure(&cfg, &nodeCfg)
	}
	for i, l := range []*limiter.Limiter{r.Leader, r.Follower} {
		n := &rigNode{rig: r}
		n.addr = r.serve(n.relay)
		n.role.Store([]string{"leader", "follower"}[i])
		n.term.Store(1)
		n.level.Store(fsm.ReadsEntry)
		n.service = service.New(service.Config{Users: nodeCfg.Users, MaxKey: resp.DefaultConfig().MaxKey, Log: quiet}, l, n)
		n.start(resp.NewFrontEnd(nodeCfg, n.service), resp.Standalone)
		r.nodes[i] = n
	}
	r.list(r.nodes[0].addr, r.nodes[1].addr)
	r.startProxy(cfg)
	r.awaitBoth()
	return r
}

func (r *rig) list(addrs ...string) { r.listed.Store(&addrs) }

func (r *rig) listen() net.Listener {
	ln, err := r.net.Listen(r.t.Context(), r.net.FreeAddr())
	testenv.Must(r.t, err)
	r.t.Cleanup(func() { ln.Close() })
	return ln
}

// serve returns the address of a new server.
func (r *rig) serve(handle func(net.Conn)) string {
	ln := r.listen()
	go nettest.Serve(ln, handle)
	return ln.Addr().String()
}

func (r *rig) dialNode(ctx context.Context, addr string) (watch.Socket, error) {
	defer r.awaitThaw()
	for _, n := range r.nodes {
		if n.addr != addr {
			continue
		}
		n.dials.Add(1)
		if n.refuses.Load() {
			return nil, syscall.ECONNREFUSED
		}
		if n.unplugged.Load() {
			<-ctx.Done()
		}
	}
	c, err := r.net.Dial(ctx, addr, time.Time{})
	socket, _ := c.(watch.Socket)
	return freezable{socket, r}, err
}

// freezable is a connection whose reads do not return during a freeze.
type freezable struct {
	watch.Socket
	rig *rig
}

func (c freezable) Read(b []byte) (int, error) {
	defer c.rig.awaitThaw()
	return c.Socket.Read(b)
}

// freeze stops the proxy for d, and returns after that.
func (r *rig) freeze(d time.Duration) {
	r.thawAt.Store(time.Now().Add(d).UnixNano())
	time.Sleep(d)
}

func (r *rig) awaitThaw() { time.Sleep(time.Until(time.Unix(0, r.thawAt.Load()))) }

func (r *rig) startProxy(cfg Config) {
	p, err := New(cfg)
	testenv.Must(r.t, err)
	ln := r.listen()
	r.proxy, r.addr = p, ln.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { p.Serve(ctx, ln) })
	r.stop = func() { cancel(); serving.Wait() }
	r.t.Cleanup(r.stop)
}

// restartProxy replaces the proxy with one that has other addresses, and does not wait for it.
func (r *rig) restartProxy(addrs ...string) {
	r.stop()
	r.list(addrs...)
	r.startProxy(r.proxy.cfg)
}

// start puts a new process behind the relay.
func (n *rigNode) start(server *resp.Server, mode resp.Mode) {
	ln := n.rig.listen()
	n.rig.t.Cleanup(func() { server.Close() })
	go server.ServeMode(ln, mode)
	n.server, n.direct = server, ln.Addr().String()
	n.behind.Store(n.direct)
	n.refuses.Store(false)
}

func (n *rigNode) kill() {
	n.refuses.Store(true)
	n.server.Close()
	synctest.Wait()
}

func (n *rigNode) restart() {
	n.start(resp.NewFrontEnd(resp.Config{Logger: n.rig.proxy.cfg.Log}, n.service), resp.Standalone)
}

// dropLinks drops all further packets of the open connections.
func (n *rigNode) dropLinks() { n.dropped.Store(n.opened.Load()) }

func (n *rigNode) connections() int64 { return n.opened.Load() - n.closed.Load() }

// each applies a fault or a repair to both nodes.
func (r *rig) each(do func(*rigNode)) {
	for _, n := range r.nodes {
		do(n)
	}
}

// reconfigureFollower restarts the follower with other settings.
func (r *rig) reconfigureFollower(cfg resp.Config, mode resp.Mode) {
	n := r.nodes[1]
	n.kill()
	r.await("the old process is down", func(v *watch.View) bool { return v.NodesUp == 1 })
	n.start(resp.NewServer(cfg, r.Follower, n), mode)
	r.await("the new one is up", func(v *watch.View) bool { return v.NodesUp == 2 })
}

func (n *rigNode) relay(from net.Conn) {
	number := n.opened.Add(1)
	defer n.closed.Add(1)
	to, err := n.rig.net.Dial(context.Background(), n.behind.Load().(string), time.Time{})
	if err != nil {
		return
	}
	var loseReply atomic.Bool
	unlessSilent := func(b []byte) []byte {
		if n.silent.Load() || n.unplugged.Load() || number <= n.dropped.Load() {
			return nil
		}
		return b
	}
	nettest.Join(from, to, func(b []byte) ([]byte, bool) {
		if bytes.Contains(b, []byte("RL.LINK")) {
			n.probes.Add(1)
		}
		f := arrives
		if link.BeginsBatch(b) {
			n.batches.Add(1)
			if decide := n.rig.fate.Load(); decide != nil {
				f = (*decide)(b)
				loseReply.Store(f == replyLost)
			}
		}
		return unlessSilent(b), f != requestLost
	}, func(b []byte) ([]byte, bool) {
		time.Sleep(time.Duration(n.delay.Load()))
		return unlessSilent(b), !loseReply.Load() || string(b) == link.Waiting
	})
}

// loseAll has every batch lost, while the probes are answered.
func (r *rig) loseAll() { r.fate.Store(new(func([]byte) fate { return requestLost })) }

// atNextBatch calls do when the next batch reaches a relay, and then gives the batch its fate.
func (r *rig) atNextBatch(f fate, do func()) {
	r.fate.Store(new(func([]byte) fate {
		r.fate.Store(nil)
		do()
		return f
	}))
}

// lose gives the next batch that contains a text its fate.
func (r *rig) lose(f fate, text string) {
	var done atomic.Bool
	r.fate.Store(new(func(request []byte) fate {
		if bytes.Contains(request, []byte(text)) && !done.Swap(true) {
			return f
		}
		return arrives
	}))
}

func (r *rig) eventually(what string, holds func() bool) {
	r.t.Helper()
	testenv.Poller(patience, time.Millisecond)(r.t, what, holds)
}

func (r *rig) await(what string, holds func(*watch.View) bool) {
	r.t.Helper()
	r.eventually(what, func() bool {
		r.proxy.nodes.Hurry()
		return holds(r.proxy.nodes.View())
	})
}

// conn is a client.
type conn struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func (r *rig) dial(addr string) *conn {
	c, err := r.net.Dial(r.t.Context(), addr, time.Time{})
	if err != nil {
		r.t.Fatal(err)
	}
	c.SetDeadline(time.Now().Add(2 * time.Hour))
	r.t.Cleanup(func() { c.Close() })
	return &conn{c, r.t, bufio.NewReader(c)}
}

// pipe connects to the proxy without a buffer.
func (r *rig) pipe() *conn {
	c, accepted := net.Pipe()
	r.proxy.admit(accepted)
	c.SetDeadline(r.deadline())
	r.t.Cleanup(func() { c.Close() })
	return &conn{c, r.t, bufio.NewReader(c)}
}

func (r *rig) deadline() time.Time { return time.Now().Add(patience) }

// encode turns commands, whose arguments are separated by spaces, into RESP.
func encode(commands ...string) (b []byte) {
	for _, command := range commands {
		b = append(b, nettest.Command(strings.Split(command, " ")...)...)
	}
	return b
}

func (c *conn) send(commands ...string) { c.Write(encode(commands...)) }

// reply reads one reply, and returns its values separated by spaces. It returns "EOF" if the connection has ended.
func (c *conn) reply() string {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "EOF"
	}
	kind, text := line[0], line[1:len(line)-2]
	n, _ := strconv.Atoi(text)
	switch {
	case (kind == '$' || kind == '=') && n >= 0:
		b := make([]byte, n+2)
		io.ReadFull(c.in, b)
		return string(b[:n])
	case strings.IndexByte("*~>%", kind) >= 0 && n >= 0:
		if kind == '%' {
			n *= 2
		}
		items := []string{string(kind)}
		for range n {
			items = append(items, c.reply())
		}
		return strings.Join(items, " ")
	}
	return string(kind) + text
}

// expect reads a reply for each prefix.
func (c *conn) expect(prefixes ...string) {
	c.t.Helper()
	for _, prefix := range prefixes {
		if got := c.reply(); !strings.HasPrefix(got, prefix) {
			c.t.Fatalf("got %.200q, want %.200q", got, prefix)
		}
	}
}

func (c *conn) do(command, prefix string) {
	c.t.Helper()
	c.send(command)
	c.expect(prefix)
}

// takes checks a reply, and that it comes after least and no later than most.
func (c *conn) takes(command, prefix string, least, most time.Duration) {
	c.t.Helper()
	began := time.Now()
	c.do(command, prefix)
	wantBetween(c.t, "the time of "+command, time.Since(began), least, most)
}

func wantBetween[T cmp.Ordered](t *testing.T, what string, got, least, most T) {
	t.Helper()
	if got < least || got > most {
		t.Errorf("%s: got %v, want %v to %v", what, got, least, most)
	}
}

// growth returns by how much a counter grows during a function.
func growth(counter *atomic.Int64, during func()) int64 {
	before := counter.Load()
	during()
	return counter.Load() - before
}

func sleeping(d time.Duration) func() { return func() { time.Sleep(d) } }

func (c *conn) closeWrite() { c.Conn.(watch.Socket).CloseWrite() }

func (r *rig) awaitBoth() {
	r.t.Helper()
	r.await("both nodes are up", func(v *watch.View) bool { return len(v.Led) == 2 })
	time.Sleep(10 * ms) // the pools fill
}

// idle makes the proxy one that has had no call for a while. It makes no sweep of its own in the next 2.5 s.
func (r *rig) idle() {
	time.Sleep(link.ProbePeriod)
	r.proxy.nodes.Hurry()
	time.Sleep(1500 * ms)
}

// clientIDs returns the IDs in those lines of CLIENT LIST that contain a text.
func (c *conn) clientIDs(text string) (ids []string) {
	c.send("CLIENT LIST")
	for line := range strings.Lines(c.reply()) {
		if strings.Contains(line, text) {
			ids = append(ids, strings.TrimPrefix(strings.Fields(line)[0], "id="))
		}
	}
	return ids
}
