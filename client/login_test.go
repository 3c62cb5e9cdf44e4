package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/testutil/nettest"
)

// The node answers PING, and gives its verdict only when the call has run out of patience.
// takeError repeats a call whose tiny FallbackTimeout has passed before it began.
func takeError(ctx context.Context, c *Client, q Request) error {
	for {
		if _, err := c.Take(ctx, q); err != context.DeadlineExceeded {
			return err
		}
	}
}

func TestASlowRefusalIsNoOutage(t *testing.T) {
	t.Parallel()
	ln := nettest.Listen(t)
	verdict := make(chan struct{})
	go func() {
		conn := must(ln.Accept())
		defer conn.Close()
		conn.Read(make([]byte, 100))
		conn.Write([]byte("-NOAUTH Authentication required.\r\n"))
		<-verdict
		conn.Write([]byte("-WRONGPASS no\r\n"))
	}()
	c := must(New(Options{Addrs: []string{ln.Addr().String()}, Password: "stale", Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Millisecond}))
	defer c.Close()
	q := Request{Key: "k", Limit: "1/1h"}
	go c.Take(t.Context(), q)
	eventually(t, func() bool {
		c.logins.mu.Lock()
		defer c.logins.mu.Unlock()
		return len(c.logins.waiting) == 1
	})
	time.AfterFunc(50*time.Millisecond, func() { close(verdict) })
	q.Fallback = AdmitAll
	for range 3 {
		if e, ok := errors.AsType[*Error](takeError(t.Context(), c, q)); !ok || e.Code != "WRONGPASS" {
			t.Fatalf("got %v", e)
		}
	}
}

func TestASlowFirstContactIsNoOutage(t *testing.T) {
	t.Parallel()
	ln := nettest.Listen(t)
	c := must(New(Options{Addrs: []string{"127.0.0.1:0", ln.Addr().String()}, Password: "stale", Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Millisecond}))
	defer c.Close()
	ctx, tested := context.WithCancel(t.Context())
	c.logins.tested = tested
	c.logins.untested = func() context.Context { return ctx } // no timer ends it
	q := Request{Key: "k", Limit: "1/1h"}
	go c.Take(t.Context(), q) // its first address is dead
	conn := must(ln.Accept())
	defer conn.Close()

	q.Fallback = AdmitAll
	impatient, cancel := context.WithCancel(t.Context())
	time.AfterFunc(30*time.Millisecond, cancel)
	is(t, takeError(impatient, c, q), context.Canceled)
	time.AfterFunc(30*time.Millisecond, func() { conn.Write([]byte("-NOAUTH Authentication required.\r\n-WRONGPASS no\r\n")) })
	equal(t, fmt.Sprint(takeError(t.Context(), c, q)), "limitd: WRONGPASS no")
}

func TestASlowFirstHandshakeIsNoOutage(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	demanding := web.TLS.Clone()
	demanding.ClientAuth = tls.RequireAnyClientCert
	for _, config := range []*tls.Config{{}, web.Client().Transport.(*http.Transport).TLSClientConfig} { // either side refuses
		ln := nettest.Listen(t)
		c := must(New(Options{Addrs: []string{ln.Addr().String()}, TLS: config, Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Millisecond}))
		defer c.Close()
		ctx, tested := context.WithCancel(t.Context())
		c.logins.tested = tested
		c.logins.untested = func() context.Context { return ctx } // no timer ends it
		refusal := make(chan error)
		c.logins.dialing.Add(1) // as if the dial had begun at once
		go func() { refusal <- takeError(t.Context(), c, Request{Key: "k", Limit: "1/1h", Fallback: AdmitAll}) }()
		conn := must(ln.Accept())
		defer conn.Close()
		c.logins.dialing.Add(-1)
		go tls.Server(slowWriter{conn}, demanding).Handshake()
		if err := <-refusal; !tlsRefusal(err) {
			t.Errorf("got %v, want the refusal of a certificate", err)
		}
	}
}

type slowWriter struct{ net.Conn }

func (w slowWriter) Write(b []byte) (int, error) {
	time.Sleep(30 * time.Millisecond)
	return w.Conn.Write(b)
}

func TestARefusalLastsUntilALoginSucceeds(t *testing.T) {
	t.Parallel()
	var accepts atomic.Bool
	addr := nettest.StartRESP(t, func(_ net.Conn, args []string) string {
		switch name := strings.ToUpper(args[0]); {
		case name == "PING" || name == "AUTH" && accepts.Load():
			return "+OK\r\n"
		case name == "AUTH":
			return "-WRONGPASS no\r\n"
		default:
			return "-CLUSTERDOWN no leader\r\n"
		}
	})
	c := must(New(Options{Addrs: []string{addr}, Password: "new", Timeout: time.Minute, AttemptTimeout: time.Minute}))
	defer c.Close()
	q := Request{Key: "k", Limit: "1/1h", Fallback: AdmitAll}
	equal(t, errorOf(c.Take(t.Context(), Request{Key: "k", Limit: "1/1h"})).Error(), "limitd: WRONGPASS no")
	equal(t, errorOf(c.Take(t.Context(), q)).Error(), "limitd: WRONGPASS no")
	accepts.Store(true)
	eventually(t, func() bool {
		d, _ := c.Take(t.Context(), q)
		return d.Reason == ReasonFallback
	})
}

func TestAnOlderNodeIsAskedWithoutNewOptions(t *testing.T) {
	t.Parallel()
	var refused atomic.Int32
	addr := nettest.StartRESP(t, func(_ net.Conn, args []string) string {
		switch {
		case slices.Contains(args, "WITHHEADERS"), slices.Contains(args, "NEWID"):
			refused.Add(1)
			return "-ERR unknown option \"WITHHEADERS\", use name=value first\r\n"
		case args[0] == "RL.CHECK":
			return "*10\r\n:1\r\n:5\r\n:4\r\n:0\r\n:1000\r\n:0\r\n:1\r\n$1\r\nr\r\n$2\r\nok\r\n*0\r\n"
		default:
			return "-ERR unknown command\r\n"
		}
	})
	c := must(New(Options{Addrs: []string{addr}, Timeout: time.Minute, AttemptTimeout: time.Minute}))
	defer c.Close()
	for range 3 {
		equal(t, visit(c, Request{Policy: "p"}, MiddlewareOptions{}, served), `204||"r";r=4;t=1`)
	}
	equal(t, refused.Load(), 1)
	c.plainUntil.Store(new(time.Now().Add(-time.Second)))
	for range 3 {
		equal(t, must(c.Take(t.Context(), Request{Policy: "p"})).Remaining, 4)
	}
	equal(t, refused.Load(), 2)
}

func TestPlaintextAgainstATLSPortIsNoOutage(t *testing.T) {
	t.Parallel()
	addr := nettest.StartRESP(t, func(conn net.Conn, _ []string) string {
		io.WriteString(conn, "-ERR this port requires TLS\r\n")
		conn.Close()
		return ""
	})
	c := must(New(Options{Addrs: []string{addr}, Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Minute}))
	defer c.Close()
	equal(t, fmt.Sprint(errorOf(c.Take(t.Context(), Request{Key: "k", Limit: "1/1h", Fallback: AdmitAll}))), "limitd: ERR this port requires TLS")
}
