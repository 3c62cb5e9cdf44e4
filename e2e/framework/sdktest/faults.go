package sdktest

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/nettest"
)

// links are the proxies between one client and all nodes.
type links struct {
	// owner keeps the ports. A client retries its settlements after its scenario, and must not reach another test's server.
	owner *testing.T

	mu       sync.Mutex
	fault    string // "", "silent", "cut" or "untrusted"
	lose     []byte // the reply to the next request with this text is dropped
	delay    []byte // requests with this text are kept back, and release delivers the last
	delayed  func()
	conns    []net.Conn
	requests []linkRequest
}

// linkRequest is one read from the client, in lower case.
type linkRequest struct {
	to   *framework.Node
	text []byte
}

// listen returns the address of a new proxy to a listener of a node.
func (l *links) listen(t *testing.T, to *framework.Node, upstream string) string {
	t.Cleanup(func() { l.set("cut") })
	return nettest.Start(l.owner, func(down net.Conn) { l.serve(down, to, upstream) })
}

// set changes the fault and ends all connections.
func (l *links) set(fault string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.conns {
		conn.Close()
	}
	l.fault, l.conns = fault, nil
}

func (l *links) loseReply(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lose = bytes.ToLower([]byte(text))
}

func (l *links) delayRequest(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delay = bytes.ToLower([]byte(text))
}

// keepBack reports whether a request is to be delayed. It is later sent on a connection of its own,
// like one that was stuck in a queue when its sender left.
func (l *links) keepBack(upstream string, request []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.delay == nil || !bytes.Contains(bytes.ToLower(request), l.delay) {
		return false
	}
	request = bytes.Clone(request)
	l.delayed = func() {
		if conn, err := net.Dial("tcp", upstream); err == nil {
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(time.Minute))
			conn.Write(request)
			conn.Read(make([]byte, 1))
		}
	}
	return true
}

// release delivers the delayed request, and waits for its reply.
func (l *links) release() {
	l.mu.Lock()
	deliver := l.delayed
	l.delay = nil
	l.mu.Unlock()
	deliver()
}

// untrustedTLS has a certificate that no client trusts.
var untrustedTLS = sync.OnceValue(func() *tls.Config {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	return &tls.Config{Certificates: server.TLS.Certificates}
})

// seen returns the receivers of the requests that had a text, or a match of the regular expression after ~.
func (l *links) seen(text string) (to []*framework.Node) {
	expression, given := strings.CutPrefix(text, "~")
	if !given {
		expression = regexp.QuoteMeta(strings.ToLower(text))
	}
	pattern := regexp.MustCompile(expression)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.requests {
		if pattern.Match(r.text) {
			to = append(to, r.to)
		}
	}
	return to
}

// record notes a request, and reports whether its reply is to be dropped.
func (l *links) record(to *framework.Node, text []byte) (lose bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text = bytes.ToLower(text)
	l.requests = append(l.requests, linkRequest{to, text})
	if lose = l.lose != nil && bytes.Contains(text, l.lose); lose {
		l.lose = nil
	}
	return lose
}

func (l *links) serve(down net.Conn, to *framework.Node, upstream string) {
	l.mu.Lock()
	fault := l.fault
	l.conns = append(l.conns, down)
	l.mu.Unlock()
	switch fault {
	case "cut":
	case "silent":
		io.Copy(io.Discard, down)
	case "untrusted":
		tls.Server(down, untrustedTLS()).Handshake()
	default:
		var lose atomic.Bool
		nettest.Relay(wholeRequests{down}, upstream, func(b []byte) ([]byte, bool) {
			if l.record(to, b) {
				lose.Store(true)
			}
			if l.keepBack(upstream, b) {
				io.Copy(io.Discard, down) // later requests would be stuck behind it
				return nil, false
			}
			return b, true
		}, func(b []byte) ([]byte, bool) { return b, !lose.Load() })
	}
}

var contentLength = regexp.MustCompile(`(?is)^POST .*?\r\ncontent-length: (\d+)\r\n(?:.*?\r\n)??\r\n`)

// wholeRequests has a Read that completes an HTTP request whose body was written apart from its headers.
type wholeRequests struct{ net.Conn }

func (w wholeRequests) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if head := contentLength.FindSubmatch(b[:n]); head != nil && err == nil {
		length, _ := strconv.Atoi(string(head[1]))
		more, err := io.ReadFull(w.Conn, b[n:max(n, min(len(b), len(head[0])+length))])
		return n + more, err
	}
	return n, err
}
