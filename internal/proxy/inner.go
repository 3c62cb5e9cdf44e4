package proxy

// What package mirror needs, which stands in front of the proxy.

import (
	"context"
	"net"

	"limitd/internal/base/switches"
)

// Inner is a listener for clients in the proxy's own process.
type Inner struct {
	p      *Proxy
	dialed chan net.Conn
	open   context.Context
	close  context.CancelFunc
}

// Inner returns a listener to pass to Serve.
func (p *Proxy) Inner() *Inner {
	in := &Inner{p: p, dialed: make(chan net.Conn)}
	in.open, in.close = context.WithCancel(context.Background())
	return in
}

// Dial opens a client's connection. The proxy never abandons its batches, because a pipe does not show a hang-up.
func (in *Inner) Dial(context.Context) (net.Conn, error) {
	client, server := net.Pipe()
	if !in.Offer(server) {
		return nil, net.ErrClosed
	}
	return client, nil
}

// Offer has the proxy accept a connection, unless the listener is closed.
func (in *Inner) Offer(conn net.Conn) bool {
	select {
	case in.dialed <- conn:
		return true
	case <-in.open.Done():
		return false
	}
}

// Accept implements net.Listener.
func (in *Inner) Accept() (net.Conn, error) {
	select {
	case conn := <-in.dialed:
		return conn, nil
	case <-in.open.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (in *Inner) Close() error {
	in.close()
	return nil
}

// Addr implements net.Listener.
func (in *Inner) Addr() net.Addr { return &net.UnixAddr{Net: "pipe"} }

// Cluster returns the cluster's ID and its switches, or "" if no node knows a leader.
func (in *Inner) Cluster() (string, switches.Records) {
	best := in.p.nodes.View().BestInformed()
	if best == nil {
		return "", nil
	}
	all, _ := switches.Decode([]byte(best.Status.Switches)) // if it is invalid, Redis's copy holds
	return best.Status.History.Cluster, all
}
