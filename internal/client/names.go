package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"limitd/internal/base/resolve"
)

// connectGrace is how long the addresses of a name have to connect before they are tried last.
const connectGrace = 250 * time.Millisecond

// names serves all connections of the process, so that a command waits for a slow lookup only once.
var names resolve.Resolver

// Dial connects to host:port within 5 s. With a config, it also completes a TLS handshake.
func Dial(ctx context.Context, addr string, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	conn, err := names.Dial(ctx, net.Dialer{}, addr, deadline)
	if err != nil || config == nil {
		return conn, err
	}
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(addr)
	}
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// EachNode returns a client for each address, and for each node of a name that has several.
func (c Client) EachNode(ctx context.Context) ([]Client, error) {
	list := cmp.Or(c.Addr, os.Getenv(EnvAddr))
	if c.host != "" {
		return c.eachNodeAt(ctx), nil
	}
	if list == "" {
		return []Client{c}, nil
	}
	all, err := parseAddresses(list)
	if err != nil {
		return nil, err
	}
	var clients []Client
	for i, address := range strings.Split(list, ",") {
		for _, e := range all[i].nodes(ctx) {
			node := c.At(e.host)
			node.Addr = address
			node.name = e.name
			clients = append(clients, node)
		}
	}
	return clients, nil
}

// eachNodeAt is EachNode for a client from At.
func (c Client) eachNodeAt(ctx context.Context) (clients []Client) {
	for host := range strings.SplitSeq(c.host, ",") {
		for _, e := range (endpoint{host: host, name: c.name}).nodes(ctx) {
			node := c.At(e.host)
			node.name = e.name
			clients = append(clients, node)
		}
	}
	return clients
}

// nodes returns an endpoint for each address of a name that stands for several nodes, and otherwise e.
// A name with one IPv4 and one IPv6 address, such as localhost, is one node.
func (e endpoint) nodes(ctx context.Context) []endpoint {
	name, port, err := net.SplitHostPort(e.host)
	if err != nil {
		return []endpoint{e}
	}
	resolving, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	found, _ := names.Resolve(resolving, name) // dialing reports the error
	var ips []netip.Addr
	for _, text := range found {
		if ip, err := netip.ParseAddr(text); err == nil {
			ips = append(ips, ip.Unmap())
		}
	}
	slices.SortFunc(ips, netip.Addr.Compare) // so that successive calls reach the same node
	ips = slices.Compact(ips)
	dualStack := len(ips) == 2 && ips[0].Is4() != ips[1].Is4()
	if len(ips) < 2 || dualStack {
		return []endpoint{e}
	}
	var all []endpoint
	for _, ip := range ips[:min(len(ips), maxAddresses)] {
		e.host = net.JoinHostPort(ip.String(), port)
		e.name = name
		all = append(all, e)
	}
	return reachableFirst(ctx, all)
}

// reachableFirst moves dead machines to the end, because each would cost a whole dialTimeout.
func reachableFirst(ctx context.Context, all []endpoint) []endpoint {
	connected := make([]chan bool, len(all))
	for i, e := range all {
		connected[i] = make(chan bool)
		go func() {
			dialer := net.Dialer{Timeout: connectGrace}
			conn, err := dialer.DialContext(ctx, "tcp", e.host)
			if err == nil {
				conn.Close()
			}
			connected[i] <- err == nil
		}()
	}
	var first, last []endpoint
	for i, e := range all {
		if <-connected[i] {
			first = append(first, e)
		} else {
			last = append(last, e)
		}
	}
	return append(first, last...)
}
