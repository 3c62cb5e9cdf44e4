package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/client"
)

const (
	// resolveEvery is the least time between two lookups, and resolveSoon while none of the nodes leads.
	resolveEvery = time.Second
	resolveSoon  = 200 * time.Millisecond
	// reloadEvery is how often certificates are read while all nodes are up.
	reloadEvery = 10 * time.Second

	maxAddresses = 64
)

// address is one IP address and port. Behind a load balancer, it leads to several nodes.
type address struct {
	addr string
	tls  atomic.Pointer[tls.Config] // nil: plaintext
	stop context.CancelFunc         // ends explore
	wake chan struct{}              // has explore look whether a dial is due

	// These are guarded by nodes.mu.
	target string // the last that has resolved to it
	listed bool   // a target resolves to it now
	dial   dialRecord
	err    error // of that dial
	last   *node // has answered the last such dial that succeeded; may be nil

	ledToServed bool // at some time, last was of the served history
}

// run finds and watches the nodes, until ctx ends.
func (ns *nodes) run(ctx context.Context) {
	ns.ctx = ctx
	go ns.keepPulse(ctx)
	go ns.keepSweeping(ctx)
	for {
		pause := resolveEvery
		if ns.view().leader == nil {
			pause = resolveSoon
		}
		if time.Since(ns.resolved) >= pause {
			ns.update(ns.resolve(ctx))
		}
		select {
		case <-ctx.Done():
			return
		case <-ns.resolveNow:
		case <-ns.retargetNow:
			ns.loaded = time.Time{}
			ns.pace.hurry()
			ns.update(ns.resolve(ctx))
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
		a.dial = dialRecord{}
	}
	ns.pace.hurry()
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

// resolve returns the target of each address, with its TLS settings. If several have the address, it takes the first.
func (ns *nodes) resolve(ctx context.Context) map[string]client.Target {
	failure := ns.reload()
	found, rank := map[string]client.Target{}, map[string]int{}
	var mu sync.Mutex
	var lookups sync.WaitGroup
	for i, target := range ns.targets {
		lookups.Go(func() {
			addrs, config, err := ns.lookup(ctx, target)
			mu.Lock()
			defer mu.Unlock()
			for _, addr := range addrs {
				if other, taken := rank[addr]; !taken || i < other {
					found[addr] = client.Target{Host: target.Host, TLS: config}
					rank[addr] = i
				}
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
func (ns *nodes) update(found map[string]client.Target) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for addr, a := range ns.addresses {
		_, a.listed = found[addr]
	}
	ns.resolved = time.Now()
	ns.forgetNodes()
	for addr, a := range ns.addresses {
		if !a.listed && a.last == nil {
			a.stop()
			delete(ns.addresses, addr)
		}
	}
	for addr, target := range found {
		if a := ns.addresses[addr]; a != nil {
			a.target = target.Host
			a.tls.Store(target.TLS)
		} else if len(ns.addresses) < maxAddresses {
			ctx, stop := context.WithCancel(ns.ctx)
			a := &address{addr: addr, target: target.Host, stop: stop, wake: make(chan struct{}, 1), listed: true, err: errNotProbed}
			a.tls.Store(target.TLS)
			ns.addresses[addr] = a
			go ns.explore(ctx, a)
		}
	}
	ns.publish()
}
