// Package memnet is a loopback network in memory, for tests in virtual time. A goroutine that
// waits for a real socket keeps the clock of a testing/synctest bubble from advancing; one that
// waits for these connections does not.
//
// The network has no faults, and data takes no time. jepsen/sim has one with delays and partitions.
package memnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

const (
	// dialTime lets the clock advance while a caller dials again and again.
	dialTime = 200 * time.Microsecond
	// backlog is how many connections may wait for Accept. Further ones are refused.
	backlog = 1024
)

// Network is a set of listeners. The zero value is ready to use. Several bubbles may share one,
// provided that each uses only the addresses that it got from FreeAddr.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	given     int // addresses
}

// FreeAddr returns a loopback address that it has not returned before.
func (n *Network) FreeAddr() string {
	const firstPort, ports = 10000, 50000
	n.mu.Lock()
	defer n.mu.Unlock()
	n.given++
	return fmt.Sprintf("127.0.0.%d:%d", 1+n.given/ports, firstPort+n.given%ports)
}

// Listen binds addr, which is an IP address and a port.
func (n *Network) Listen(_ context.Context, addr string) (net.Listener, error) {
	parsed, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("listen on %q: %w", addr, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil {
		return nil, fmt.Errorf("listen on %s: %w", addr, syscall.EADDRINUSE)
	}
	if n.listeners == nil {
		n.listeners = map[string]*listener{}
	}
	l := &listener{network: n, key: addr, addr: net.TCPAddrFromAddrPort(parsed), waiting: make(chan net.Conn, backlog)}
	n.listeners[addr] = l
	return l, nil
}

// Dial connects to addr, or fails with ECONNREFUSED. As with TCP, it does not wait for Accept,
// so it needs no deadline.
func (n *Network) Dial(ctx context.Context, addr string, _ time.Time) (net.Conn, error) {
	time.Sleep(dialTime)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[addr]
	if l == nil || len(l.waiting) == backlog {
		return nil, fmt.Errorf("dial %s: %w", addr, syscall.ECONNREFUSED)
	}
	client, server := pair(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, l.addr)
	l.waiting <- server
	return client, nil
}

type listener struct {
	network *Network
	key     string
	addr    net.Addr
	waiting chan net.Conn // sent to and closed under the network's mutex
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	c, ok := <-l.waiting
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}

// Close frees the address and closes the connections that were not accepted.
func (l *listener) Close() error {
	n := l.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[l.key] != l {
		return net.ErrClosed
	}
	delete(n.listeners, l.key)
	close(l.waiting)
	for c := range l.waiting {
		c.Close()
	}
	return nil
}
