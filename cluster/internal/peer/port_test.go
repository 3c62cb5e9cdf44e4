package peer

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/cluster/internal/clock"
	"limitd/fsm"
	"limitd/internal/testutil/memnet"
	"limitd/internal/testutil/testenv"
)

// virtual runs f in virtual time, so that no timeout depends on the load of the machine.
func virtual(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for goroutines that end on a timer
		f(t)
	})
}

// runVirtual runs f as a subtest in virtual time.
func runVirtual(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { virtual(t, f) })
}

// network connects the ports of the tests in virtual time.
var network memnet.Network

func dial(t testing.TB, addr string) (net.Conn, error) {
	return network.Dial(t.Context(), addr, time.Time{})
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	ln, err := network.Listen(t.Context(), network.FreeAddr())
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// virtualClock has a boot clock that follows virtual time, as the machine's does not.
type virtualClock struct{ clock.Machine }

func (c virtualClock) Boot() int64 { return c.Wall() }

// overTCP puts a port on the machine's loopback, for a test in real time.
func overTCP(c *Config) { c.Listen, c.Network, c.Clock = "127.0.0.1:0", nil, nil }

// startPeers runs a peer port until the test ends: in virtual time, unless it is given overTCP.
func startPeers(t testing.TB, raftID string, change ...func(*Config)) *Port {
	t.Helper()
	cfg := Config{
		Listen:   network.FreeAddr(),
		Network:  &network,
		Clock:    virtualClock{},
		RaftID:   raftID,
		Identity: func() Identity { return Identity{} },
		Lookup:   func(string) string { return "" },
		Known:    func(string) (bool, string) { return false, "" },
	}
	for _, f := range change {
		f(&cfg)
	}
	p, err := Listen(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

func withHandler(kind uint8, h Handler) func(*Config) {
	return func(c *Config) {
		if c.Handlers == nil {
			c.Handlers = map[uint8]Handler{}
		}
		c.Handlers[kind] = h
	}
}

func withCluster(id byte) func(*Config) { return withLineage(id, 1) }

func withLineage(id byte, generation uint64) func(*Config) {
	return func(c *Config) {
		c.Identity = func() Identity { return Identity{[16]byte{15: id}, generation} }
	}
}

// echo answers with what it was asked.
func echo(payload []byte, _ time.Duration, reply func([]byte)) { reply(payload) }

func withLog(w *testenv.Output) func(*Config) {
	return func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(w, nil)) }
}

// until polls a condition for up to 5 s of virtual time.
var until = testenv.Poller(5*time.Second, time.Millisecond)

func TestCallIsAnsweredByTheHandlerOfItsKind(t *testing.T) {
	virtual(t, func(t *testing.T) {
		b := startPeers(t, "n2-00000002",
			withHandler(KindForward, echo),
			withHandler(KindStatus, func(_ []byte, _ time.Duration, reply func([]byte)) { reply([]byte{}) }))
		a := startPeers(t, "n1-00000001")

		if got, o := a.Call(b.Addr(), KindForward, []byte("hello"), time.Second); o != fsm.Applied || string(got) != "hello" {
			t.Fatalf("echo: %q, %v", got, o)
		}
		if got, o := a.Call(b.Addr(), KindStatus, nil, time.Second); o != fsm.Applied || got == nil || len(got) != 0 {
			t.Fatalf("an empty answer is an answer: %v, %v", got, o)
		}
		if _, o := a.Call(b.Addr(), KindChange, nil, time.Second); o != fsm.Refused {
			t.Fatalf("a kind without a handler: %v, want Refused", o)
		}
	})
}

func TestPeerAddressBeyondLoopbackNeedsInsecure(t *testing.T) {
	for _, listen := range []string{"0.0.0.0:0", ":0", "[::]:0"} {
		p, err := Listen(Config{Listen: listen, RaftID: "n1-00000001"})
		if err == nil {
			p.Close()
			t.Errorf("listen on %s: no error", listen)
			continue
		}
		if !strings.Contains(err.Error(), "peers.insecure") || !strings.Contains(err.Error(), listen) {
			t.Errorf("listen on %s: the error names neither the key nor the address: %v", listen, err)
		}
	}

	refusesRemotePeers(t, startPeers(t, "n1-00000001", overTCP))
	virtual(t, func(t *testing.T) {
		p := startPeers(t, "n1-00000001")
		p.cfg.Network = newMachineNetwork(nil, func() bool { return false }) // from now on it only dials
		begun := time.Now()
		refusesRemotePeers(t, p)
		if d := time.Since(begun); d > 2*time.Second {
			t.Errorf("refused only after %s", d)
		}
	})
}

func refusesRemotePeers(t *testing.T, p *Port) {
	t.Helper()
	for _, addr := range []string{"192.0.2.1:7381", "[2001:db8::1]:7381"} {
		if _, o := p.Call(addr, KindStatus, nil, time.Minute); o != fsm.Refused {
			t.Errorf("call to %s: %v, want Refused", addr, o)
		}
		if err := p.LastError(addr); err == nil || !strings.Contains(err.Error(), "peers.insecure") || !strings.Contains(err.Error(), addr) {
			t.Errorf("call to %s: %v", addr, err)
		}
		if _, err := p.StreamLayer().Dial("192.0.2.1:7381", time.Minute); err == nil || !strings.Contains(err.Error(), "peers.insecure") {
			t.Errorf("dial for raft: %v", err)
		}
	}
}

func TestPeerPortServesNamesAndInsecureAddresses(t *testing.T) {
	b := startPeers(t, "n2-00000002", withHandler(KindForward, echo), overTCP, func(c *Config) { c.Listen, c.Insecure = "0.0.0.0:0", true })
	a := startPeers(t, "n1-00000001", overTCP, func(c *Config) { c.Listen = "localhost:0" })
	_, port, _ := net.SplitHostPort(b.Addr())
	if _, o := a.Call("localhost:"+port, KindForward, []byte("x"), time.Minute); o != fsm.Applied {
		t.Fatalf("by name: %v (%v)", o, a.LastError("localhost:"+port))
	}
}

func TestClosedPeersRefuseAtOnce(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hold := make(chan struct{})
		b := startPeers(t, "n2-00000002", withHandler(KindForward, func(_ []byte, _ time.Duration, _ func([]byte)) { close(hold) }))
		a := startPeers(t, "n1-00000001")
		got := make(chan fsm.Outcome, 1)
		go func() {
			_, o := a.Call(b.Addr(), KindForward, nil, time.Minute)
			got <- o
		}()
		<-hold
		a.Close()
		if o := <-got; o != fsm.Unknown {
			t.Errorf("a call that was taken when the port closed: %v, want Unknown", o)
		}
		if _, o := a.Call(b.Addr(), KindForward, nil, time.Minute); o != fsm.Refused {
			t.Errorf("after Close: %v, want Refused", o)
		}
		if _, err := a.StreamLayer().Dial("127.0.0.1:1", time.Second); err == nil {
			t.Error("dial for raft after Close: no error")
		}
		if _, err := a.StreamLayer().Accept(); err == nil {
			t.Error("accept for raft after Close: no error")
		}
	})
}

func TestRefusalsAreLoggedOncePerReasonAndMinute(t *testing.T) {
	var out testenv.Output
	l := newRefusalLog(slog.New(slog.NewTextHandler(&out, nil)))
	for range 5 {
		l.warn("n2 cluster", "refused", "peer", "n2")
		l.warn("n2 stranger", "refused", "peer", "n2")
	}
	if n := strings.Count(out.String(), "\n"); n != 2 {
		t.Errorf("%d lines, want 2:\n%s", n, out.String())
	}
	for i := range 10 * refusalKeys {
		l.warn(strings.Repeat("x", i), "refused")
	}
	if len(l.seen) > refusalKeys {
		t.Errorf("%d strangers are remembered, at most %d should be", len(l.seen), refusalKeys)
	}
}
