package watch

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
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
			w.resolve(ctx)
		}
		select {
		case <-ctx.Done():
			return
		case <-w.resolveNow:
		case <-w.retargetNow:
			w.loaded = time.Time{}
			w.Hurry()
			w.resolve(ctx)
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
	w.resolve(ctx)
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

// resolve looks all targets up, and updates the addresses. If several targets have one, it takes the first.
func (w *Watcher) resolve(ctx context.Context) {
	failure := w.reload()
	each, errs := make([]map[string]client.Target, len(w.targets)), make([]error, len(w.targets))
	var lookups sync.WaitGroup
	for i, target := range w.targets {
		lookups.Go(func() { each[i], errs[i] = w.lookup(ctx, target) })
	}
	lookups.Wait()
	found := map[string]client.Target{}
	for _, addrs := range slices.Backward(each) {
		maps.Copy(found, addrs)
	}
	failure = cmp.Or(cmp.Or(errs...), failure)

	w.lock()
	defer w.mu.Unlock()
	if failure != nil && w.lookupErr == nil && ctx.Err() == nil {
		w.cfg.Log.Warn("cannot refresh the nodes' addresses or the certificates; keeping the known ones", "error", failure)
	}
	w.lookupErr = failure
	w.update(found)
}

// lookup returns a target, with its TLS settings, for each of its addresses.
func (w *Watcher) lookup(ctx context.Context, target client.Target) (map[string]client.Target, error) {
	host, port, err := net.SplitHostPort(target.Host)
	if err != nil {
		return nil, err
	}
	if target.TLS != nil && target.TLS.ServerName == "" {
		target.TLS = target.TLS.Clone()
		target.TLS.ServerName = host
	}
	ctx, cancel := context.WithTimeout(ctx, timers.Resolve)
	defer cancel()
	ips, err := w.names.Resolve(ctx, host)
	found := map[string]client.Target{}
	for _, ip := range ips {
		found[net.JoinHostPort(ip, port)] = target
	}
	return found, err
}

// update starts to explore the new addresses, and forgets those that are gone. An address is gone only
// once its node is too, because a name can vanish before the node stops. It needs w.mu.
func (w *Watcher) update(found map[string]client.Target) {
	for addr, a := range w.addresses {
		_, a.listed = found[addr]
	}
	w.resolved = time.Now()
	w.forgetNodes()
	for addr, a := range w.addresses {
		if !a.listed && (a.last == nil || w.nodes[a.last.key] != a.last) {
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
