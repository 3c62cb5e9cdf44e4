package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/client"
)

const (
	// resolveEvery is how often names are resolved, and resolveSoon while none of the nodes leads. All
	// nodes may be replaced within seconds, and the new ones must be known before the old ones stop.
	resolveEvery = time.Second
	resolveSoon  = 200 * time.Millisecond
	// reloadEvery is how often certificates are read while all nodes are up.
	reloadEvery = 10 * time.Second
	// redialEvery is how often an address is dialled although its node is up. The old connections would go
	// on working after a certificate has expired, or after a load balancer has got other nodes.
	redialEvery = 10 * time.Second

	maxAddresses = 64
)

// address is one IP address and port. Behind a load balancer, it leads to several nodes.
type address struct {
	addr string
	tls  atomic.Pointer[tls.Config] // nil: plaintext
	stop context.CancelFunc         // ends explore

	// These are guarded by nodes.mu.
	listed bool      // a target resolves to it now
	dialed time.Time // by explore
	err    error     // of that dial
	last   *node     // has answered the last such dial that succeeded; may be nil
}

// run finds and watches the nodes, until ctx ends.
func (ns *nodes) run(ctx context.Context) {
	ns.ctx = ctx
	go ns.keepPulse(ctx)
	var resolved time.Time
	for {
		if ns.view().leader == nil || time.Since(resolved) >= resolveEvery {
			resolved = time.Now()
			ns.update(ns.resolve(ctx))
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(resolveSoon):
		case <-ns.reloadNow:
			ns.reloadAndRedial(ctx)
		}
	}
}

// reloadAndRedial reads the certificates, and tries them at every address.
func (ns *nodes) reloadAndRedial(ctx context.Context) {
	ns.loaded = time.Time{}
	if err := ns.reload(); err != nil {
		ns.cfg.Log.Error("cannot reload the certificates; keeping the old ones", "error", err)
		return
	}
	ns.update(ns.resolve(ctx))
	ns.cfg.Log.Info("reloaded the certificates")
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for _, a := range ns.addresses {
		a.dialed = time.Time{}
	}
}

// reload reads the targets and their certificates again, if that is due.
func (ns *nodes) reload() error {
	if ns.view().err == nil && time.Since(ns.loaded) < reloadEvery {
		return nil
	}
	targets, err := ns.cfg.Targets()
	if err != nil { // a certificate may be half written
		return err
	}
	ns.targets = targets
	ns.loaded = time.Now()
	return nil
}

// resolve returns the TLS settings for each address of each target.
func (ns *nodes) resolve(ctx context.Context) map[string]*tls.Config {
	failure := ns.reload()
	found := map[string]*tls.Config{}
	var mu sync.Mutex
	var lookups sync.WaitGroup
	for _, target := range ns.targets {
		lookups.Go(func() {
			addrs, config, err := ns.lookup(ctx, target)
			mu.Lock()
			defer mu.Unlock()
			for _, addr := range addrs {
				found[addr] = config
			}
			if err != nil {
				failure = err
			}
		})
	}
	lookups.Wait()

	ns.mu.Lock()
	defer ns.mu.Unlock()
	if failure != nil && ns.lookupErr == nil && ctx.Err() == nil {
		ns.cfg.Log.Warn("cannot refresh the nodes' addresses or the certificates; keeping the known ones", "error", failure)
	}
	ns.lookupErr = failure
	return found
}

func (ns *nodes) lookup(ctx context.Context, target client.Target) (addrs []string, _ *tls.Config, _ error) {
	host, port, err := net.SplitHostPort(target.Host)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, resolveEvery)
	defer cancel()
	ips, err := ns.names.Resolve(ctx, host)
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip, port))
	}
	config := target.TLS
	if config != nil && config.ServerName == "" {
		config = config.Clone()
		config.ServerName = host
	}
	return addrs, config, err
}

// update starts to explore the new addresses, and forgets those that are gone. An address is gone only
// once its node is too, because a name can vanish before the node stops.
func (ns *nodes) update(found map[string]*tls.Config) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for addr, a := range ns.addresses {
		_, a.listed = found[addr]
	}
	ns.forgetNodes()
	for addr, a := range ns.addresses {
		if !a.listed && a.last == nil {
			a.stop()
			delete(ns.addresses, addr)
		}
	}
	for addr, config := range found {
		if a := ns.addresses[addr]; a != nil {
			a.tls.Store(config)
		} else if len(ns.addresses) < maxAddresses {
			ctx, stop := context.WithCancel(ns.ctx)
			a := &address{addr: addr, stop: stop, listed: true, err: errNotProbed}
			a.tls.Store(config)
			ns.addresses[addr] = a
			go ns.explore(ctx, a)
		}
	}
	ns.publish()
}

// explore dials an address from time to time, to learn which node it leads to.
func (ns *nodes) explore(ctx context.Context, a *address) {
	for ctx.Err() == nil {
		if ns.dialIsDue(a) {
			up, err := dial(ctx, a, ns.self, false)
			ns.noteDial(a, up, osutil.Cause(err)) // without the port of this attempt
		}
		select {
		case <-ctx.Done():
		case <-time.After(probeEvery):
		}
	}
}

func (ns *nodes) dialIsDue(a *address) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	pause, v := ns.redialEvery, ns.view()
	switch {
	case !a.last.answers():
		pause = 0
	case ns.history.leaving: // a load balancer may still lead to the served history too
		pause = resolveSoon
	case a.err != nil:
		pause = resolveEvery
	case v.leader == nil && time.Since(ns.leaderSeen) > resolveEvery: // a load balancer may lead to a leader that is not known yet
		pause = resolveEvery
	}
	return time.Since(a.dialed) >= min(pause, ns.redialEvery)
}

func (ns *nodes) noteDial(a *address, up *upstream, err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	switch {
	case fmt.Sprint(err) == fmt.Sprint(a.err), ns.ctx.Err() != nil:
	case err != nil && a.last.answers():
		ns.cfg.Log.Warn("cannot open a new connection to a node; its open ones still work", "node", a.addr, "error", err)
	case err != nil:
		ns.cfg.Log.Warn("node is down", "node", a.addr, "error", err)
	case a.last.answers():
		ns.cfg.Log.Info("node accepts connections again", "node", a.addr)
	}
	a.dialed, a.err = time.Now(), err
	if err == nil {
		a.last = ns.adopt(a, up)
	}
	ns.publish()
}
