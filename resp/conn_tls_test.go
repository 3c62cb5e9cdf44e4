package resp

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testcert"
	"limitd/limiter"
)

// heldConn collects writes while hold is set, so a test decides how records arrive.
type heldConn struct {
	net.Conn
	hold bool
	held []byte
}

func (c *heldConn) Write(b []byte) (int, error) {
	if !c.hold {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

func listenTLS(t *testing.T, cfg Config, l Limiter) (*Server, string, func() (*tls.Conn, *heldConn)) {
	ca := testcert.NewCA(t.TempDir(), "ca")
	cfg.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue("node", time.Now().Add(time.Hour), "node").Certificate}}
	s, addr := listen(t, cfg, l)
	return s, addr, func() (*tls.Conn, *heldConn) {
		raw, trust := &heldConn{Conn: dial(t, addr)}, ca.Trust()
		trust.ServerName = "node"
		c := tls.Client(raw, trust)
		if err := c.Handshake(); err != nil {
			t.Fatal(err)
		}
		return c, raw
	}
}

func TestTLSPipelines(t *testing.T) {
	s, _, connect := listenTLS(t, Config{WriteTimeout: time.Minute}, newFakeLimiter())
	for _, size := range []int{100, readSize - 24, 60_000} {
		c, _ := connect()
		msg, n := strings.Repeat("x", size), 5_000_000/size
		c.Write(bytes.Repeat(commandBytes("ECHO", msg), n)) // before any reply is read
		c.CloseWrite()
		got, err := io.ReadAll(c)
		if want := strings.Repeat(fmt.Sprintf("$%d\r\n%s\r\n", size, msg), n); string(got) != want || err != nil {
			t.Errorf("size %d: %d bytes, %v; want %d", size, len(got), err, len(want))
		}
	}
	eventually(t, "buffers are returned", func() bool { return s.connected() == 0 && s.buffers.Used() == 0 })
}

// The rest of a pipeline may be in the socket, or in a whole or partial record inside crypto/tls.
func TestTLSWithholdsResendPrefix(t *testing.T) {
	l := newFakeLimiter()
	l.status["x"] = limiter.ClusterDown
	_, _, connect := listenTLS(t, Config{}, l)
	c, raw := connect()
	r := bufio.NewReader(c)
	want := func(prefix string) {
		t.Helper()
		if line, err := r.ReadString('\n'); !strings.HasPrefix(line, prefix) {
			t.Fatalf("got %q, %v; want %s", line, err, prefix)
		}
	}
	record := func(command string) []byte {
		raw.hold, raw.held = true, nil
		c.Write(script(command))
		return raw.held
	}
	for _, order := range [][4]string{{"TTL x", "DEL a", "-BUSY ", ":0"}, {"DEL a", "TTL x", ":0", "-BUSY "}} {
		for _, cut := range []int{1, 4, 5, 6, 20, 1000} {
			first, second := record(order[0]), record(order[1])
			cut = min(cut, len(second))
			raw.Conn.Write(append(first, second[:cut]...))
			want(order[2])
			raw.Conn.Write(second[cut:])
			want(order[3])
			raw.Conn.Write(record("TTL x"))
			want("-CLUSTERDOWN ")
		}
	}

	l = newFakeLimiter()
	l.status["x"], l.gate, l.entered = limiter.ClusterDown, make(chan struct{}), make(chan struct{}, 2)
	srv, _, connect := listenTLS(t, Config{}, l)
	c, _ = connect()
	r.Reset(c)
	c.Write(script("DEL a"))
	<-l.entered
	c.Write(script("TTL x"))
	eventually(t, "the rest has arrived", srv.snapshot()[0].inputArrived)
	close(l.gate)
	want(":0")
	want("-BUSY ")
}

func TestTLSRefusalsAndDrain(t *testing.T) {
	s, addr, connect := listenTLS(t, Config{MaxClients: 1}, newFakeLimiter())
	plain := dial(t, addr)
	plain.Write(commandBytes("PING"))
	expectClosed(t, plain, "-ERR this port requires TLS\r\n")
	eventually(t, "the slot is free", func() bool { return s.connected() == 0 })
	first, _ := connect()
	second, _ := connect()
	expectClosed(t, second, "-ERR max number of clients reached\r\n")
	s.Drain(time.Minute)
	expectClosed(t, first, "")
}

func TestTLSHandshakeTimesOut(t *testing.T) {
	s := NewServer(Config{TLS: &tls.Config{}, Logger: quiet()}, newFakeLimiter(), newFakeAdmin())
	s.handshakeTimeout = time.Millisecond
	silent, accepted := net.Pipe()
	defer silent.Close()
	s.admit(accepted, Standalone)
	eventually(t, "the connection is closed", func() bool { return s.connected() == 0 })
}
