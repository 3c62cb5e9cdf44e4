package proxy

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/pool"
)

// A cluster may have thousands of proxies, so what one costs the nodes must follow its calls. The proxy
// does all its watching in sweeps. A sweep probes each node, and makes the dials and lookups that are due.
// Sweeps are rare while replies come or nobody calls. Whoever is kept waiting asks for the next one early.

const (
	quietSweeps   = link.ProbePeriod * 5 / 6 // between two sweeps that nobody has asked for, before the jitter
	hurriedSweeps = 100 * time.Millisecond   // the least time between two

	// overdueAfter is how long a batch takes before it asks for sweeps.
	overdueAfter = 50 * time.Millisecond
	// patientSweeps is how often a batch asks for one if it waits by its nature, because only a probe can tell
	// that its node has hung. It also applies to a batch whose connection has just been pinged. If each of
	// those asked sooner, a large fleet would answer a slow moment with enough probes to make it last.
	patientSweeps = 400 * time.Millisecond
	// failedSweeps is how often a failed session asks, so that its client can reconnect before its next call.
	failedSweeps = 2 * time.Second

	// freshFor is how long after a call's sweep the view is good enough to fail a call by.
	freshFor = time.Second
	// A call waits that long for a fresh view. It waits less if a node is up, which can give it an answer.
	longestRefresh, briefRefresh = 500 * time.Millisecond, 100 * time.Millisecond
)

// pace says when the next sweep is due.
type pace struct {
	hurried chan struct{}
	batch   stamp // when the last batch began
	called  stamp // when a call last asked for a sweep

	refresh sync.Mutex // is held by the call that waits for a fresh view
}

// stamp is the time of an event, for concurrent use. The zero value is never.
type stamp struct{ at atomic.Int64 }

var stampEpoch = time.Now()

func (s *stamp) set()   { s.at.Store(int64(time.Since(stampEpoch))) }
func (s *stamp) clear() { s.at.Store(0) }

func (s *stamp) within(d time.Duration) bool {
	at := time.Duration(s.at.Load())
	return at != 0 && time.Since(stampEpoch)-at < d
}

// jitter changes d by up to a fifth, so that proxies that have started together drift apart.
func jitter(d time.Duration) time.Duration { return d*4/5 + rand.N(d*2/5+1) }

// hurry asks for one sweep.
func (p *pace) hurry() { signal(p.hurried) }

func (p *pace) hurryForCall() {
	p.called.set()
	p.hurry()
}

// keepSweeping makes the sweeps until ctx ends.
func (ns *nodes) keepSweeping(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		select {
		case <-ctx.Done():
		case <-time.After(ns.sweep()):
		case <-ns.pace.hurried:
			osutil.Sleep(ctx, hurriedSweeps-time.Since(began))
		}
	}
}

// sweep wakes the goroutines that probe, dial and resolve. It returns the longest time until the next sweep.
func (ns *nodes) sweep() time.Duration {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.sweeps++
	ns.swept = time.Now()
	ns.planRedial()
	signal(ns.resolveNow)
	for _, n := range ns.byKey {
		signal(n.wake)
	}
	sampling := false
	for _, a := range ns.addresses {
		signal(a.wake)
		sampling = sampling || ns.mustSample(a)
	}
	v := ns.view()
	switch {
	case ns.cfg.Watchful, sampling:
		return hurriedSweeps
	case len(v.led) == 0 && time.Since(v.outage) < ns.cfg.Timeout: // two elections must not pass for one long outage
		return min(ns.cfg.Timeout/3, ns.cfg.quiet)
	case ns.history.leaving:
		return time.Second
	}
	return jitter(ns.cfg.quiet)
}

// refreshIfNeeded is called before a batch is sent. The view may be seconds old, which normally costs a hop or a
// resend at worst. In two cases it would cost an error, so the batch first waits for a fresh one.
func (s *session) refreshIfNeeded() {
	ns := s.p.nodes
	v := ns.view()
	switch {
	case ns.cfg.Port != nil: // the reply may name a shard whose port the proxy has yet to open
		ns.refresh()
	case v.leader != nil:
	case len(v.led) == 0 && time.Now().After(s.beforeLastAttempts(v.outage.Add(ns.cfg.Timeout))): // the outage may be over
		ns.refresh()
	default:
		ns.pace.hurryForCall()
	}
}

// refresh asks for a sweep. It waits for the result, unless other calls have kept the view fresh.
func (ns *nodes) refresh() {
	p := &ns.pace
	p.refresh.Lock()
	defer p.refresh.Unlock()
	defer p.called.set()
	if p.called.within(freshFor) {
		p.hurry()
		return
	}
	began := time.Now()
	p.hurry()
	for pause := time.Millisecond; !ns.sweptSince(began.Add(-hurriedSweeps)); pause += pause / 2 {
		v, patience := ns.view(), longestRefresh
		if len(v.led) == 0 && len(v.leaderless) > 0 {
			patience = briefRefresh
		}
		left := min(patience, ns.cfg.Timeout/4) - time.Since(began)
		if left <= 0 {
			return
		}
		time.Sleep(min(pause, left))
	}
}

// sweptSince reports whether a node has confirmed a leader since a time, or else all addresses have been tried.
func (ns *nodes) sweptSince(t time.Time) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if best := ns.view().bestInformed(); best != nil {
		return best.heard.After(t)
	}
	for _, a := range ns.addresses {
		heard := a.last.answers() && a.last.heard.After(t)
		failed := a.err != nil && !ns.dialIsDue(a)
		refused := a.last.isRefused() && a.last.probed.After(t)
		if !heard && !failed && !refused {
			return false
		}
	}
	return ns.resolved.After(t.Add(-resolveSoon))
}

// alarm asks for sweeps while a session's batch is overdue. The zero value is stopped.
type alarm struct {
	mu    sync.Mutex
	timer *time.Timer
	every time.Duration // 0: stopped
}

// startForBatch starts the alarm of a new batch.
func (a *alarm) startForBatch(p *pace) {
	if p.batch.within(pool.StaleAfter) {
		a.start(p, overdueAfter, hurriedSweeps)
	} else {
		a.start(p, patientSweeps, patientSweeps)
	}
	p.batch.set()
}

func (a *alarm) start(p *pace, after, every time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.every = every
	if a.timer == nil {
		a.timer = time.AfterFunc(after, func() { a.ring(p) })
	} else {
		a.timer.Reset(after)
	}
}

func (a *alarm) ring(p *pace) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.every > 0 {
		p.hurryForCall()
		a.timer.Reset(a.every)
	}
}

func (a *alarm) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.every = 0
	a.timer.Stop()
}
