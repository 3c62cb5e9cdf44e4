package proxy

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/client"
	"limitd/internal/proxy/link"
	"limitd/internal/service"
	"limitd/internal/service/admin"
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

// rig is a proxy in front of two real nodes without Raft. The first one leads.
type rig struct {
	*testnode.Cluster
	t     *testing.T
	nodes [2]*rigNode
	proxy *Proxy
	addr  string
	stop  func()

	fate atomic.Pointer[func(request []byte) fate] // nil: everything arrives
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
	silent          atomic.Bool // the relay drops everything
	batches, probes atomic.Int64
	dropped         atomic.Int64                 // the relay drops everything on its first so many connections, as a NAT does
	opened, closed  atomic.Int64                 // connections of the relay
	history         atomic.Pointer[link.History] // nil: none
	behind          atomic.Value                 // string: where the relay leads
}

func (n *rigNode) Status() admin.Status {
	st := admin.Status{Role: n.role.Load().(string), Term: n.term.Load(), LeaderID: "n1", Voters: 3, WritesEntry: uint8(n.level.Load())}
	if h := n.history.Load(); h != nil {
		st.ClusterID, st.Generation = h.Cluster, h.Generation
	}
	if n.rig.Down.Load() {
		st.Role, st.LeaderID = "candidate", ""
		st.Leaderless = time.Duration(n.rig.DownFor.Load())
	}
	return st
}

func (n *rigNode) Nodes() []admin.NodeInfo { return nil }

// newRig starts the nodes and the proxy. configure may be nil.
func newRig(t *testing.T, configure func(*Config, *resp.Config)) *rig {
	r := &rig{Cluster: testnode.New(t, nil), t: t}
	quiet := slog.New(slog.DiscardHandler)
	cfg, nodeCfg := DefaultConfig(), resp.Config{Logger: quiet}
	cfg.quiet = time.Second
	cfg.silence = patience
	var targets []client.Target
	cfg.Timeout, cfg.Log = patience, quiet
	cfg.Targets = func() ([]client.Target, error) { return targets, nil }
	if configure != nil {
		configure(&cfg, &nodeCfg)
	}
	for i, l := range []*limiter.Limiter{r.Leader, r.Follower} {
		direct, relay := nettest.Listen(t), nettest.Listen(t)
		n := &rigNode{rig: r, direct: direct.Addr().String(), addr: relay.Addr().String()}
		n.role.Store([]string{"leader", "follower"}[i])
		n.term.Store(1)
		n.behind.Store(n.direct)
		n.level.Store(fsm.ReadsEntry)
		n.service = service.New(service.Config{Users: nodeCfg.Users, MaxKey: resp.DefaultConfig().MaxKey, Log: quiet}, l, n)
		n.server = resp.NewFrontEnd(nodeCfg, n.service)
		t.Cleanup(func() { n.server.Close() })
		go n.server.Serve(direct)
		go nettest.Serve(relay, n.relay)
		r.nodes[i], targets = n, append(targets, client.Target{Host: n.addr})
	}
	r.startProxy(cfg)
	return r
}

// newSilenceRig is newRig with the real silence timeout, for a test in which packets are dropped.
// Other tests do without it, because on a busy machine the proxy would give up a healthy node.
// The timeout is also how long a node that is stopping may take to answer.
func newSilenceRig(t *testing.T, configure func(*Config, *resp.Config)) *rig {
	return newRig(t, func(cfg *Config, node *resp.Config) {
		cfg.silence = defaultSilence
		if configure != nil {
			configure(cfg, node)
		}
	})
}

func (r *rig) startProxy(cfg Config) {
	t := r.t
	var err error
	if r.proxy, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	ln := nettest.Listen(t)
	r.addr = ln.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { r.proxy.Serve(ctx, ln) })
	r.stop = func() { cancel(); serving.Wait() }
	t.Cleanup(r.stop)
	r.await("both nodes are up", func(v *view) bool { return len(v.led) == 2 })
}

// reconfigureFollower restarts the follower with other settings.
func (r *rig) reconfigureFollower(cfg resp.Config, mode resp.Mode) {
	server, ln := resp.NewServer(cfg, r.Follower, r.nodes[1]), nettest.Listen(r.t)
	r.t.Cleanup(func() { server.Close() })
	go server.ServeMode(ln, mode)
	before := r.proxy.nodes.view().led
	r.nodes[1].behind.Store(ln.Addr().String())
	r.nodes[1].server.Close()
	r.await("the new process has replaced the old one", func(v *view) bool {
		up := slices.Concat(v.led, v.older)
		return len(up) == 2 && slices.ContainsFunc(up, func(p peer) bool { return indexOf(before, p.node) < 0 })
	})
}

func (n *rigNode) relay(from net.Conn) {
	number := n.opened.Add(1)
	defer n.closed.Add(1)
	var loseReply atomic.Bool
	unlessSilent := func(b []byte) []byte {
		if n.silent.Load() || number <= n.dropped.Load() {
			return nil
		}
		return b
	}
	nettest.Relay(from, n.behind.Load().(string), func(b []byte) ([]byte, bool) {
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
	}, func(b []byte) ([]byte, bool) { return unlessSilent(b), !loseReply.Load() || string(b) == link.Waiting })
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

func (r *rig) await(what string, holds func(*view) bool) {
	r.t.Helper()
	r.eventually(what, func() bool {
		r.proxy.nodes.pace.hurry()
		return holds(r.proxy.nodes.view())
	})
}

// conn is a client.
type conn struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func (r *rig) dial(addr string) *conn {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		r.t.Fatal(err)
	}
	c.SetDeadline(time.Now().Add(2 * patience))
	r.t.Cleanup(func() { c.Close() })
	return &conn{c, r.t, bufio.NewReader(c)}
}

// pipe connects to the proxy without a socket.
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

func (r *rig) awaitWarm() {
	r.t.Helper()
	warm := int64(len(r.nodes) * min(r.proxy.nodes.warm(), r.proxy.cfg.MaxShared))
	r.eventually("the pools are warm", func() bool { return r.proxy.nodes.poolStats.Connections.Load() >= warm })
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
