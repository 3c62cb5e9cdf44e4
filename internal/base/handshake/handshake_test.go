package handshake

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/testutil/testcert"
)

// record stands for a ClientHello.
const record = "\x16\x03\x01\x00\x02hi"

func TestQueue(t *testing.T) {
	for name, next := range map[string]func(*Conn){
		"read":  func(c *Conn) { c.Read(make([]byte, 1)) },
		"write": func(c *Conn) { io.WriteString(c, "never read") },
		"close": func(c *Conn) { c.Close() },
		"done":  (*Conn).Done,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one := make(chan struct{}, 1)
				arrive := func(input string) *Conn {
					client, server := net.Pipe()
					c := &Conn{Conn: server, places: one}
					t.Cleanup(func() { c.Close() })
					go io.WriteString(client, input)
					go c.Read(make([]byte, 100))
					synctest.Wait()
					return c
				}
				for n := range len(record) {
					if arrive(record[:n]).holding.Load() {
						t.Fatalf("a client has a place after %d bytes", n)
					}
				}
				first := arrive(record)
				arrive(record).Close()
				last := arrive(record)
				if !first.holding.Load() || last.holding.Load() {
					t.Fatal("the first client does not have the place to itself")
				}
				go next(first)
				synctest.Wait()
				if !last.holding.Load() {
					t.Error("the place was not passed on")
				}
			})
		})
	}
}

// connect returns both ends of a TCP connection.
func connect(t *testing.T) (client, server *net.TCPConn) {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if client, err = net.DialTCP("tcp", nil, ln.Addr().(*net.TCPAddr)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	if server, err = ln.AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return client, server
}

// afterRead calls then at the moment when the connection would queue.
type afterRead struct {
	*net.TCPConn
	then func()
}

func (a afterRead) Read(b []byte) (int, error) {
	defer a.then()
	return a.TCPConn.Read(b)
}

func TestAbandonedHelloIsDropped(t *testing.T) {
	for want, abandon := range map[error]func(client, server net.Conn){
		io.EOF: func(client, server net.Conn) {
			client.Close()
			io.ReadAll(server) // until the end has arrived
		},
		os.ErrDeadlineExceeded: func(_, server net.Conn) { server.SetDeadline(time.Unix(1, 0)) },
		net.ErrClosed:          func(_, server net.Conn) { server.Close() },
	} {
		client, server := connect(t)
		io.WriteString(client, record)
		n, err := Gate(afterRead{server, func() { abandon(client, server) }}).Read(make([]byte, 100))
		if n != 0 || !errors.Is(err, want) || len(places) != 0 {
			t.Fatalf("read %d bytes with %v, and %d places are taken; want only %v", n, err, len(places), want)
		}
	}
}

func TestPlaceCoversTheFirstFlight(t *testing.T) {
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "node")
	trust := ca.Trust()
	trust.ServerName = "node"
	for name, config := range map[string]*tls.Config{
		"TLS 1.2": {MaxVersion: tls.VersionTLS12},
		"TLS 1.3": {},
		"retry":   {CurvePreferences: []tls.CurveID{tls.CurveP384}},
	} {
		client, server := connect(t)
		taken := 0
		config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			taken = len(places)
			return &cert.Certificate, nil
		}
		go io.WriteString(tls.Client(client, trust), "x")
		_, err := tls.Server(Gate(server), config).Read(make([]byte, 1))
		if err != nil || taken != 1 || len(places) != 0 {
			t.Fatalf("%s: %v, with %d places during the handshake and %d after it", name, err, taken, len(places))
		}
	}
}
