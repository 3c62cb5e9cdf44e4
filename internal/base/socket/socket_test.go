package socket

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

const patience = 30 * time.Second

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pair returns both ends of a connection.
func pair(t *testing.T, network string) (near, far *Conn) {
	addr := "127.0.0.1:0"
	if network == "unix" {
		dir, err := os.MkdirTemp("", "s") // t.TempDir can be too long for a socket's path
		check(t, err)
		t.Cleanup(func() { os.RemoveAll(dir) })
		addr = filepath.Join(dir, "s")
	}
	ln, err := net.Listen(network, addr)
	check(t, err)
	defer ln.Close()
	dialed, err := net.Dial(network, ln.Addr().String())
	check(t, err)
	accepted, err := Listener{ln}.Accept()
	check(t, err)
	for _, c := range []net.Conn{dialed, accepted} {
		c.SetDeadline(time.Now().Add(patience))
		t.Cleanup(func() { c.Close() })
	}
	return accepted.(*Conn), Wrap(dialed).(*Conn)
}

func eachNetwork(t *testing.T, test func(t *testing.T, near, far *Conn)) {
	for _, network := range []string{"tcp", "unix"} {
		t.Run(network, func(t *testing.T) {
			near, far := pair(t, network)
			test(t, near, far)
		})
	}
}

var await = testenv.Poller(patience, time.Millisecond)

func noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func TestConformance(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		near, far := pair(t, "tcp")
		return near, far, func() { near.Close(); far.Close() }, nil
	})
}

func TestOtherConnectionsAreNotWrapped(t *testing.T) {
	pipe, _ := net.Pipe()
	near, _ := pair(t, "tcp")
	for _, c := range []net.Conn{nil, pipe, near, struct{ stream }{near.stream}} {
		if Wrap(c) != c {
			t.Errorf("%T was wrapped", c)
		}
	}
}

func TestErrorsAreThoseOfNet(t *testing.T) {
	for name, cause := range map[string]func(near, far *Conn){
		"closed":   func(near, _ *Conn) { near.Close() },
		"deadline": func(near, _ *Conn) { near.SetDeadline(time.Unix(1, 0)) },
		"shutdown": func(near, far *Conn) { near.CloseWrite(); far.CloseWrite() },
		"reset":    func(_, far *Conn) { far.SetLinger(0); far.Close() },
	} {
		results := func(choose func(*Conn) net.Conn) string {
			near, far := pair(t, "tcp")
			cause(near, far)
			c := choose(near)
			var text string
			for _, call := range []func([]byte) (int, error){c.Read, c.Write, c.Read} {
				n, err := call(make([]byte, 1))
				text += fmt.Sprintf("%d %v (%T, %T, timeout %t)\n", n, err, err, errors.Unwrap(err), os.IsTimeout(err))
			}
			text += fmt.Sprintln(c.Read(nil))
			return strings.ReplaceAll(text, fmt.Sprint(c.LocalAddr(), "->", c.RemoteAddr()), "near->far")
		}
		got := results(func(c *Conn) net.Conn { return c })
		want := results(func(c *Conn) net.Conn { return c.stream })
		if got != want {
			t.Errorf("%s:\n%swant:\n%s", name, got, want)
		}
	}
}

func TestHalfClosed(t *testing.T) {
	eachNetwork(t, func(t *testing.T, near, far *Conn) {
		for _, ends := range [][2]*Conn{{far, near}, {near, far}} {
			ends[0].Cork() // the end of the stream arrives with the data
			io.WriteString(ends[0], "last")
			check(t, ends[0].CloseWrite())
			got, err := io.ReadAll(ends[1])
			if string(got) != "last" || err != nil {
				t.Fatalf("read %q, %v", got, err)
			}
		}
	})
}

func TestFullSendBuffer(t *testing.T) {
	eachNetwork(t, func(t *testing.T, near, far *Conn) {
		near.stream.(interface{ SetWriteBuffer(int) error }).SetWriteBuffer(maxRaw)
		want := noise(8 << 20)
		rest := want
		for n := 1; n > 0; rest = rest[n:] {
			var err error
			n, err = near.TryWrite(rest[:50_000])
			check(t, err)
		}
		near.SetWriteDeadline(time.Now().Add(5 * time.Millisecond))
		n, err := near.Write(rest)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("write to a full buffer: %v", err)
		}
		near.SetWriteDeadline(time.Time{})
		go func() {
			for part := range slices.Chunk(rest[n:], maxRaw) {
				near.Write(part)
			}
			near.CloseWrite()
		}()
		got, err := io.ReadAll(far)
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the stream differs: %d of %d bytes, %v", len(got), len(want), err)
		}
	})
}

func TestTLS(t *testing.T) {
	near, far := pair(t, "tcp")
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "localhost")
	server := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{cert.Certificate}})
	go func() {
		all, _ := io.ReadAll(server)
		server.Write(all)
		server.Close()
	}()
	trust := ca.Trust()
	trust.ServerName = "localhost"
	client := tls.Client(near, trust)
	want := noise(1 << 20)
	_, err := client.Write(want)
	check(t, err)

	// crypto/tls reads again only after an error that is a temporary net.Error.
	client.SetReadDeadline(time.Now().Add(5 * time.Millisecond))
	_, err = client.Read(make([]byte, 1))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read without input: %v", err)
	}
	client.SetReadDeadline(time.Now().Add(patience))
	check(t, client.CloseWrite())
	got, err := io.ReadAll(client)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the echo differs: %d of %d bytes, %v", len(got), len(want), err)
	}
}

// lender lends a new buffer each time.
type lender struct {
	buf       []byte
	lendErr   error
	reclaimed func() error
}

func (l *lender) Lend() ([]byte, error) {
	l.buf = make([]byte, 8)
	return l.buf, l.lendErr
}

func (l *lender) Reclaim() error {
	l.buf = nil
	return l.reclaimed()
}

func TestReadLent(t *testing.T) {
	near, far := pair(t, "tcp")
	refused := errors.New("no memory")
	for _, l := range []*lender{{lendErr: refused}, {reclaimed: func() error { return refused }}} {
		n, err := near.ReadLent(l)
		if n != 0 || err != refused {
			t.Fatalf("got %d, %v, want the lender's error", n, err)
		}
	}
	l := &lender{reclaimed: func() error {
		_, err := io.WriteString(far, "x") // between the empty read and the wait
		return err
	}}
	n, err := near.ReadLent(l)
	if n == 0 || l.buf[0] != 'x' {
		t.Fatalf("read %q, %v", l.buf[:n], err)
	}
}

func TestCloseEndsCalls(t *testing.T) {
	eachNetwork(t, func(t *testing.T, near, far *Conn) {
		written := make(chan error)
		go func() {
			_, err := near.Write(make([]byte, 64<<20))
			written <- err
		}()
		await(t, "the write to begin", func() bool { return far.Unread() > 0 })
		_, readErr := near.ReadLent(&lender{reclaimed: func() error {
			go near.Close()
			return nil
		}})
		writeErr := <-written
		if !errors.Is(readErr, net.ErrClosed) || !errors.Is(writeErr, net.ErrClosed) || near.Quiet() {
			t.Fatalf("read: %v; write: %v; quiet: %t", readErr, writeErr, near.Quiet())
		}
	})
}

func TestWithoutWaiting(t *testing.T) {
	eachNetwork(t, func(t *testing.T, near, far *Conn) {
		expect := func(want int, wantErr error) {
			t.Helper()
			quiet := want == 0 && wantErr == nil
			await(t, "Quiet and Unread", func() bool { return near.Quiet() == quiet && near.Unread() == want })
			n, err := near.TryRead(make([]byte, 8))
			if n != want || err != wantErr {
				t.Fatalf("got %d, %v, want %d, %v", n, err, want, wantErr)
			}
		}
		expect(0, nil)
		io.WriteString(far, "abc")
		expect(3, nil)
		expect(0, nil)
		far.CloseWrite()
		expect(0, io.EOF)
	})
}

// The race detector must know that a write happens before the read of its bytes.
func TestWriteHappensBeforeRead(t *testing.T) {
	near, far := pair(t, "tcp")
	sent := false
	go func() {
		sent = true
		far.Write([]byte{1})
	}()
	_, err := near.Read(make([]byte, 1))
	if !sent {
		t.Fatalf("the read ended before the write: %v", err)
	}
}

func TestNoAllocations(t *testing.T) {
	near, far := pair(t, "tcp")
	b := make([]byte, 1)
	allocs := testing.AllocsPerRun(100, func() {
		far.Write(b)
		near.Read(b)
		near.TryRead(b)
	})
	if allocs != 0 {
		t.Errorf("%v allocations per exchange", allocs)
	}
}

func TestReadsYieldOnlyDuringAClientsBacklog(t *testing.T) {
	near, far := pair(t, "tcp")
	if near.in.yield == nil || far.in.yield != nil {
		t.Fatal("the accepted connection must yield, and the dialled one must not")
	}
	for _, tc := range []struct{ sent, buffer, yields int }{
		{sent: 100, buffer: yieldAfter, yields: 0},
		{sent: 2 * yieldAfter, buffer: 4 * yieldAfter, yields: 0},
		{sent: 4 * yieldAfter, buffer: yieldAfter, yields: 4},
		{sent: 4 * yieldAfter, buffer: yieldAfter / 8, yields: 4},
	} {
		yields := 0
		near.in.yield = func() { yields++ }
		_, err := far.Write(noise(tc.sent))
		check(t, err)
		await(t, "the input", func() bool { return near.Unread() == tc.sent })
		for near.Unread() > 0 {
			near.in.since = time.Now().Add(-timeSlice)
			_, err := near.Read(make([]byte, tc.buffer))
			check(t, err)
		}
		if yields != tc.yields {
			t.Errorf("%+v: got %d yields", tc, yields)
		}
	}
}
