// Package resolve looks host names up. It skips silent name servers, and falls back to a name's
// last addresses when DNS fails.
package resolve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// patience is how long a query may take before the last addresses are used. The query goes on,
	// so a slow answer serves the next caller.
	patience = 100 * time.Millisecond
	// queryTimeout ends a query, unless the caller that has started it has more time.
	queryTimeout = 10 * time.Second
	// maxNames bounds the names that are remembered. The least recently queried is forgotten.
	maxNames = 1024
)

// Resolver asks DNS at every use, with one query at a time for each name. The zero value is ready
// for concurrent use.
type Resolver struct {
	Lookup func(ctx context.Context, host string) ([]string, error) // nil: the function Lookup
	Log    *slog.Logger                                             // may be nil

	mu    sync.Mutex
	names map[string]*name
}

// name is guarded by Resolver.mu.
type name struct {
	ips     []string      // of the last query that has succeeded
	err     error         // of the last query
	queried time.Time     // when the latest query began
	done    chan struct{} // of the running query; nil if there is none
}

// Resolve returns the IP addresses of a host, which must not be modified. It fails only if the name
// has never resolved. Otherwise it takes at most a quarter of the time that ctx has left.
func (r *Resolver) Resolve(ctx context.Context, host string) ([]string, error) {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return []string{host}, nil
	}
	left := queryTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}

	r.mu.Lock()
	n := r.entry(host)
	if n.done == nil {
		n.done = make(chan struct{})
		n.queried = time.Now()
		go r.query(host, n, max(left, queryTimeout))
	}
	done := n.done
	var fallBack <-chan time.Time
	if len(n.ips) > 0 {
		fallBack = time.After(min(patience-time.Since(n.queried), left/4))
	}
	r.mu.Unlock()

	select {
	case <-done:
	case <-fallBack:
	case <-ctx.Done():
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(n.ips) > 0 {
		return n.ips, nil
	}
	if n.err != nil {
		return nil, n.err
	}
	return nil, &net.DNSError{Name: host, Err: "no answer from DNS", IsTimeout: true, UnwrapErr: ctx.Err()}
}

// entry finds or adds a name.
func (r *Resolver) entry(host string) *name {
	if n := r.names[host]; n != nil {
		return n
	}
	if r.names == nil {
		r.names = map[string]*name{}
	}
	if len(r.names) >= maxNames {
		oldest := ""
		for other, n := range r.names {
			if oldest == "" || n.queried.Before(r.names[oldest].queried) {
				oldest = other
			}
		}
		delete(r.names, oldest)
	}
	r.names[host] = &name{}
	return r.names[host]
}

func (r *Resolver) query(host string, n *name, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	lookup := r.Lookup
	if lookup == nil {
		lookup = Lookup
	}
	ips, err := lookup(ctx, host)

	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.Log == nil || len(n.ips) == 0: // the callers get the error
	case err != nil && n.err == nil:
		r.Log.Warn("name does not resolve; using its last addresses", "name", host, "addresses", n.ips, "error", err)
	case err == nil && n.err != nil:
		r.Log.Info("name resolves again", "name", host, "addresses", ips)
	}
	if err == nil {
		n.ips = ips
	}
	n.err = err
	close(n.done)
	n.done = nil
}

// Dial connects to a TCP address by a deadline. It tries the host's addresses in turn, each with an
// equal share of the remaining time, and returns the first error if all fail.
func (r *Resolver) Dial(ctx context.Context, d net.Dialer, addr string, deadline time.Time) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	resolving, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	ips, failure := r.Resolve(resolving, host)
	for i, ip := range ips {
		d.Deadline = time.Now().Add(time.Until(deadline) / time.Duration(len(ips)-i))
		conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(ip, port))
		if err == nil {
			return conn, nil
		}
		failure = cmp.Or(failure, err)
	}
	return nil, failure
}
