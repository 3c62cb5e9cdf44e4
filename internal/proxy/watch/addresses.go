package watch

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/client"
	"limitd/internal/proxy/timers"
)

const maxAddresses = 64

// address is one IP address and port. Behind a load balancer, it leads to several nodes.
type address struct {
	addr string
	tls  atomic.Pointer[tls.Config] // nil: plaintext
	stop context.CancelFunc         // ends explore
	wake signal                     // has explore look whether a dial is due

	// These are guarded by Watcher.mu.
	target string // the last that has resolved to it
	listed bool   // a target resolves to it now
	dial   dialRecord
	err    error // of that dial
	last   *Node // has answered the last such dial that succeeded; may be nil

	ledToServed bool // at some time, last was of the served history
}

// Run finds and watches the nodes, until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	w.ctx = ctx
	go w.keepPulse(ctx)
	go w.keepSweeping(ctx)
	for {
		pause := timers.Resolve
		if w.View().Leader == nil {
			pause = timers.ResolveSoon
		}
		if time.Since(w.resolved) >= pause {
			w.update(w.resolve(ctx))
		}
		select {
		case <-ctx.Done():
			return
		case <-w.resolveNow:
		case <-w.retargetNow:
			w.loaded = time.Time{}
			w.Hurry()
			w.update(w.resolve(ctx))
		case <-w.reloadNow:
			w.reloadAndRedial(ctx)
		}
	}
}

// reloadAndRedial reads the certificates, and tries them at every address.
func (w *Watcher) reloadAndRedial(ctx context.Context) {
	w.loaded = time.Time{}
	if err := w.reload(); err != nil {
		w.cfg.Log.Error("cannot reload the certificates; keeping the old ones", "error", err)
		return
	}
	w.update(w.resolve(ctx))
	w.cfg.Log.Info("reloaded the certificates")
	w.lock()
	defer w.mu.Unlock()
	for _, a := range w.addresses {
		a.dial = dialRecord{}
	}
	w.Hurry()
}

// reload reads the targets and their certificates again, if that is due.
func (w *Watcher) reload() error {
	if w.View().err == nil && time.Since(w.loaded) < timers.Reload {
		return nil
	}
	targets, err := w.cfg.Targets()
	if err != nil { // a certificate may be half written
		return err
	}
	w.targets = targets
	w.loaded = time.Now()
	return nil
}

// resolve returns the target of each address, with its TLS settings. If several have the address, it takes the first.
func (w *Watcher) resolve(ctx context.Context) map[string]client.Target {
	failure := w.reload()
	found, rank := map[string]client.Target{}, map[string]int{}
	var mu sync.Mutex
	var lookups sync.WaitGroup
	for i, target := range w.targets {
		lookups.Go(func() {
			addrs, config, err := w.lookup(ctx, target)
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

	w.lock()
	defer w.mu.Unlock()
	if failure != nil && w.lookupErr == nil && ctx.Err() == nil {
		w.cfg.Log.Warn("cannot refresh the nodes' addresses or the certificates; keeping the known ones", "error", failure)
	}
	w.lookupErr = failure
	return found
}

func (w *Watcher) lookup(ctx context.Context, target client.Target) (addrs []string, _ *tls.Config, _ error) {
	host, port, err := net.SplitHostPort(target.Host)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timers.Resolve)
	defer cancel()
	ips, err := w.names.Resolve(ctx, host)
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
func (w *Watcher) update(found map[string]client.Target) {
	w.lock()
	defer w.mu.Unlock()
	for addr, a := range w.addresses {
		_, a.listed = found[addr]
	}
	w.resolved = time.Now()
	w.forgetNodes()
	for addr, a := range w.addresses {
		if !a.listed && a.last == nil {
			a.stop()
			delete(w.addresses, addr)
		}
	}
	for addr, target := range found {
		if a := w.addresses[addr]; a != nil {
			a.target = target.Host
			a.tls.Store(target.TLS)
		} else if len(w.addresses) < maxAddresses {
			ctx, stop := context.WithCancel(w.ctx)
			a := &address{addr: addr, target: target.Host, stop: stop, wake: newSignal(), listed: true, err: errNotProbed}
			a.tls.Store(target.TLS)
			w.addresses[addr] = a
			go w.explore(ctx, a)
		}
	}
	w.publish()
}
