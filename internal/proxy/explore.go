package proxy

import (
	"context"
	"fmt"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/pool"
)

const (
	// redialEvery is how often an address is dialled although its node is up. The old connections would go
	// on working after a certificate has expired, or after a load balancer has got other nodes.
	redialEvery = 30 * time.Second
	// searchAfter is the number of sweeps without a leader after which an address is dialled again, in case it is
	// a load balancer with further nodes. For a busy proxy, that is a second.
	searchAfter = 10
	// sampleEvery is how often an address is dialled while mustSample holds.
	sampleEvery = 200 * time.Millisecond
)

// dialRecord describes the last dial that has explored an address. The zero value makes the next one due.
type dialRecord struct {
	ended   time.Time
	sweep   uint64        // in which it ended
	backoff time.Duration // until the next, if the address has no working node
	redial  time.Duration // until the next in any case
	tries   int           // since the address last had a working node
}

// explore dials an address when that is due, to learn which node it leads to.
func (ns *nodes) explore(ctx context.Context, a *address) {
	for ctx.Err() == nil {
		ns.mu.Lock()
		if a.works() {
			a.dial.tries = 0
		}
		due := ns.dialIsDue(a)
		ns.mu.Unlock()
		if due {
			up, err := dial(ctx, a, ns.self, false)
			ns.noteDial(a, up, osutil.Cause(err)) // without the port of this attempt
		}
		select {
		case <-ctx.Done():
		case <-a.wake:
		}
	}
}

func (a *address) works() bool { return a.err == nil && a.last.answers() }

// dialIsDue needs ns.mu.
func (ns *nodes) dialIsDue(a *address) bool {
	since := time.Since(a.dial.ended)
	switch {
	case since >= a.dial.redial:
		return true
	case !a.works():
		return since >= a.dial.backoff
	case ns.mustSample(a):
		return since >= sampleEvery
	}
	return ns.view().leader == nil && ns.pace.sweeps.Load()-max(a.dial.sweep, ns.leaderSeen) >= searchAfter
}

// mustSample reports whether the proxy is about to leave its history, and the address may be a load
// balancer that still leads there too. It needs ns.mu.
func (ns *nodes) mustSample(a *address) bool { return ns.history.leaving && a.listed && a.ledToServed }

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
	tries := a.dial.tries + 1
	a.dial = dialRecord{ended: time.Now(), sweep: ns.pace.sweeps.Load(), backoff: pool.Backoff(tries), redial: jitter(ns.redialEvery), tries: tries}
	a.err = err
	if err == nil {
		a.dial.backoff = max(a.dial.backoff, defaultSilence) // the first probe has yet to be answered
		a.last = ns.adopt(a, up)
	}
	ns.publish()
}
