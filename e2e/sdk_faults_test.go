package e2e

import (
	"bytes"
	"net"
	"sync"
	"testing"
)

// links are the proxies between one client and all nodes.
type links struct {
	mu       sync.Mutex
	fault    string // "", "silent" or "cut"
	lose     []byte // the reply to the next request with this text is dropped
	conns    []net.Conn
	requests []linkRequest
}

// linkRequest is one read from the client, in lower case.
type linkRequest struct {
	to   *node
	text []byte
}

// listen returns the address of a new proxy to a listener of a node.
func (l *links) listen(t *testing.T, to *node, upstream string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close(); l.set("cut") })
	go func() {
		for {
			down, err := ln.Accept()
			if err != nil {
				return
			}
			go l.serve(down, to, upstream)
		}
	}()
	return ln.Addr().String()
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

// seen returns the receivers of the requests that had a text.
func (l *links) seen(text string) (to []*node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.requests {
		if bytes.Contains(r.text, bytes.ToLower([]byte(text))) {
			to = append(to, r.to)
		}
	}
	return to
}

// record notes a request, and reports whether its reply is to be dropped.
func (l *links) record(to *node, text []byte) (lose bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text = bytes.ToLower(text)
	l.requests = append(l.requests, linkRequest{to, text})
	if lose = l.lose != nil && bytes.Contains(text, l.lose); lose {
		l.lose = nil
	}
	return lose
}

func (l *links) serve(down net.Conn, to *node, upstream string) {
	l.mu.Lock()
	fault := l.fault
	l.conns = append(l.conns, down)
	l.mu.Unlock()
	if fault == "silent" {
		return
	}
	defer down.Close()
	up, err := net.Dial("tcp", upstream)
	if err != nil {
		return
	}
	defer up.Close()
	if fault == "cut" {
		return
	}
	lose := make(chan struct{})
	mark := sync.OnceFunc(func() { close(lose) })
	go func() {
		defer up.Close()
		for b := make([]byte, 64<<10); ; {
			n, err := down.Read(b)
			if l.record(to, b[:n]) {
				mark()
			}
			if _, failed := up.Write(b[:n]); failed != nil || err != nil {
				return
			}
		}
	}()
	for b := make([]byte, 64<<10); ; {
		n, err := up.Read(b)
		select {
		case <-lose:
			return
		default:
		}
		if _, failed := down.Write(b[:n]); failed != nil || err != nil {
			return
		}
	}
}
