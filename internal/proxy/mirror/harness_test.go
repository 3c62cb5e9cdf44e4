package mirror

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/base/redisclient"
	"limitd/internal/base/switches"
	"limitd/internal/proxy/mirror/board"
	"limitd/internal/service/admin"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/resp"
)

const patience = 30 * time.Second

// rig is a mirror of a real Redis and a node without Raft. e2e/mirror has the proxy, the cluster and the commands.
type rig struct {
	admin.Admin
	t      *testing.T
	m      *Mirror
	node   *testnode.Cluster
	board  board.Board
	addr   net.Addr
	stores map[switches.Store]net.Addr
	stop   func()
	record atomic.Pointer[switches.Switch] // as the probe would give it
}

func (r *rig) Status() admin.Status { return admin.Status{Ready: true} }

func (r *rig) Dial(context.Context) (net.Conn, error) { return dial(r.stores[switches.Limitd]) }

func (r *rig) Cluster() (string, switches.Records) {
	return "cluster", switches.Records{switches.ID("redis"): {Switch: *r.record.Load()}}
}

func dial(addr net.Addr) (net.Conn, error) { return net.Dial(addr.Network(), addr.String()) }

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) startRedis() net.Addr {
	dir := r.t.TempDir()
	addr := &net.UnixAddr{Net: "unix", Name: filepath.Join(dir, "s")}
	server := exec.Command(testenv.Program(r.t, "redis-server"), "--port", "0", "--unixsocket", addr.Name, "--save", "", "--dir", dir)
	r.must(server.Start())
	r.board = board.New(redisclient.New(redisclient.Options{Dialer: func(context.Context, string, string) (net.Conn, error) { return net.Dial(addr.Net, addr.Name) }}))
	r.t.Cleanup(func() {
		r.board.Redis.Close()
		server.Process.Kill()
		server.Wait()
	})
	r.eventually("Redis starts", func() bool { return r.board.Check(r.t.Context()) == nil })
	return addr
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	quiet := slog.New(slog.DiscardHandler)
	r := &rig{t: t, node: testnode.New(t, nil)}
	r.record.Store(&switches.Switch{})
	server, nodeLn := resp.NewServer(resp.Config{Logger: quiet}, r.node.Leader, r), nettest.Listen(r.t)
	go server.Serve(nodeLn)
	t.Cleanup(func() { server.Close() })
	r.stores = map[switches.Store]net.Addr{switches.Redis: r.startRedis(), switches.Limitd: nodeLn.Addr()}

	var err error
	r.m, err = New(t.Context(), Config{
		Limitd: r, RedisAddr: "redis", Board: r.board,
		DialRedis:   func(context.Context) (net.Conn, error) { return dial(r.stores[switches.Redis]) },
		CheckScheme: func(context.Context, error) error { return nil },
		Timeout:     patience, MaxClients: 100, MaxRequestBytes: 3 << 20, MaxBuffers: 64 << 20, Log: quiet,
	})
	r.must(err)
	ln := nettest.Listen(r.t)
	r.addr = ln.Addr()
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { r.m.Serve(ctx, ln) })
	r.stop = func() {
		cancel()
		serving.Wait()
	}
	t.Cleanup(r.stop)
	return r
}

func (r *rig) eventually(what string, holds func() bool) {
	r.t.Helper()
	testenv.Poller(patience, time.Millisecond)(r.t, what, holds)
}

// rows waits for the queue, and returns the statistics.
func (r *rig) rows() map[string]board.Row {
	r.eventually("the queue is empty", func() bool { return r.m.queue.length() == 0 })
	rows, _ := r.m.stats.report(time.Time{})
	return rows
}

func (r *rig) switchTo(store switches.Store) {
	r.rows()
	next := switches.Switch{Number: r.m.gate.position().Number + 1, Limitd: store == switches.Limitd}
	r.must(r.board.Set(r.t.Context(), board.Position{Switch: next}))
	r.eventually("the mirror switches", func() bool { return r.m.gate.position() == next })
}

// inBoth is client.do on each store, once the queue is empty.
func (r *rig) inBoth(commands, replies string) {
	r.t.Helper()
	r.rows()
	for _, addr := range r.stores {
		r.connect(addr).do(commands, replies)
	}
}

type client struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func (r *rig) connect(addr net.Addr) *client {
	c, err := dial(addr)
	r.must(err)
	c.SetDeadline(time.Now().Add(2 * patience))
	r.t.Cleanup(func() { c.Close() })
	return &client{c, r.t, bufio.NewReader(c)}
}

// send sends a pipeline. Semicolons separate its commands.
func (c *client) send(commands string) {
	var request []byte
	for text := range strings.SplitSeq(commands, "; ") {
		request = append(request, newCommand(strings.Split(text, " ")...).raw...)
	}
	c.Write(request)
}

// expect reads a reply for each prefix. A space stands for CRLF.
func (c *client) expect(prefixes string) {
	c.t.Helper()
	for prefix := range strings.SplitSeq(prefixes, "; ") {
		r, err := readReply(c.in)
		if err != nil {
			r = &reply{raw: []byte(err.Error())}
		}
		if got := strings.ReplaceAll(string(r.raw), "\r\n", " "); !strings.HasPrefix(got, prefix) {
			c.t.Fatalf("%s: got %.200q, want %q", c.RemoteAddr(), got, prefix)
		}
	}
}

func (c *client) do(commands, prefixes string) {
	c.t.Helper()
	c.send(commands)
	c.expect(prefixes)
}
