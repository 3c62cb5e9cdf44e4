package watch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/pool"
	"limitd/internal/proxy/timers"
)

const (
	// searchAfter is the number of sweeps without the leader after which a working address is dialled again, in case
	// it is a load balancer with further nodes. For a busy proxy, that is a second.
	searchAfter = 10
	// A fleet spreads its dials over a longer time for each fleetStep proxies, up to maxFleetSteps.
	fleetStep, maxFleetSteps = 150, 20
)

// dialRecord describes the last dial that has explored an address. The zero value makes the next one due.
type dialRecord struct {
	ended      time.Time
	notBefore  time.Time // the end of its backoff in a small fleet
	place      float64   // of the next dial in a large fleet's spread, at random from 0 to 1
	tries      int       // since the address last worked
	leaderless int       // sweeps in a row since, whose view had no leader
	slow       bool      // it succeeded, but took longer than timers.Silence
	recheck    bool      // the next is due, although the address works
}

// explore dials an address when that is due, to learn which node it leads to.
func (w *Watcher) explore(ctx context.Context, a *address) {
	for ctx.Err() == nil {
		w.lock()
		if a.works() {
			a.dial.tries = 0
		}
		due := w.dialIsDue(a)
		w.mu.Unlock()
		if due {
			began := time.Now()
			conn, err := w.dial(ctx, a, false)
			w.noteDial(a, began, conn, err)
		}
		select {
		case <-ctx.Done():
		case <-a.wake:
		}
	}
}

func (w *Watcher) noteDial(a *address, began time.Time, conn *Conn, err error) {
	w.lock()
	defer w.mu.Unlock()
	err = osutil.Cause(err) // without the port of this attempt
	switch {
	case fmt.Sprint(err) == fmt.Sprint(a.err), w.ctx.Err() != nil:
	case err != nil && a.last.answers():
		w.cfg.Log.Warn("cannot open a new connection to a node; its open ones still work", "node", a.addr, "error", err)
	case err != nil:
		w.cfg.Log.Warn("node is down", "node", a.addr, "error", err)
	case a.last.answers():
		w.cfg.Log.Info("node accepts connections again", "node", a.addr)
	}
	if a.works() && (err != nil || conn.Greeting.History != a.last.status.History) {
		for _, other := range w.addresses { // they may have the same certificate or load balancer
			other.dial.recheck = other.works()
		}
	}
	tries := a.dial.tries + 1
	backoff := pool.Backoff(tries) // from the dial's start, because a timeout has already been a pause
	a.err = err
	if err == nil {
		backoff = max(backoff, time.Since(began)+timers.Silence) // the first probe has yet to be answered
		a.last = w.adopt(a, conn)
	}
	a.dial = dialRecord{ended: time.Now(), notBefore: began.Add(backoff), place: rand.Float64(), tries: tries}
	a.dial.slow = err == nil && time.Since(began) > timers.Silence
	w.publish()
}

// The functions below need w.mu.

func (w *Watcher) dialIsDue(a *address) bool {
	switch {
	case a.dial.ended.IsZero():
		return true
	case w.View().NodesUp == 0 && nothingListens(a.err): // such dials cost no node anything, and all calls depend on them
		return time.Since(a.dial.ended) >= timers.MinBackoff
	case time.Now().Before(a.dial.notBefore):
		return false
	case a.last.is(silent) && a.last.mute < timers.Dropped: // if the node is only slow, a handshake makes that worse
		return false
	case !a.works():
		return w.spreadIsOver(a)
	case a.dial.recheck, w.mustSample(a):
		return true
	}
	return a.dial.leaderless >= searchAfter && !w.mostAddressesFail() && w.spreadIsOver(a)
}

// nothingListens reports whether a dial was refused, or closed as by a load balancer without nodes.
func nothingListens(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF)
}

// spreadIsOver is the part of the backoff that grows with the fleet. A TLS handshake costs as much as twenty
// probes. If thousands of proxies made theirs at once, calls would slow down until the proxies gave the nodes
// up, and dialled them all again.
//
// A proxy can afford the wait while another node forwards its calls, or will tell it of a leader.
func (w *Watcher) spreadIsOver(a *address) bool {
	switch v := w.View(); {
	case a.dial.slow && a.last.is(silent): // the node is overloaded already
	case v.NodesUp == 0:
		return true
	case !a.works() && a.dial.ended.Before(v.outage.began): // once in an outage, as the survivors may be cut off
		return true
	}
	waited := time.Since(a.dial.ended)
	if a.last != nil {
		waited = min(waited, time.Since(a.last.failed))
	}
	// Without the leader, a sweep counts as a whole backoff, or a busy proxy's probes would cost more than the handshake.
	waited = max(waited, time.Duration(a.dial.leaderless)*timers.MaxBackoff)
	return waited >= w.spread(timers.FleetSpread, a.dial.place)
}

// spread returns the wait for a place from 0 to 1. It is 0 in a small fleet, or if no node tells the fleet's size.
func (w *Watcher) spread(perStep time.Duration, place float64) time.Duration {
	proxies := 0
	for _, n := range w.nodes {
		proxies = max(proxies, n.status.Proxies)
	}
	return time.Duration(place * float64(perStep) * float64(min(proxies/fleetStep, maxFleetSteps)))
}

// planRecheck now and then makes the address due whose last dial is oldest.
func (w *Watcher) planRecheck() {
	if len(w.addresses) == 0 || time.Now().Before(w.recheckAt) {
		return
	}
	w.recheckAt = time.Now().Add(timers.Recheck + w.spread(timers.Recheck, rand.Float64()))
	byLastDial := func(a, b *address) int { return a.dial.ended.Compare(b.dial.ended) }
	slices.SortedFunc(maps.Values(w.addresses), byLastDial)[0].dial.recheck = true
}

func (a *address) works() bool { return a.err == nil && a.last.answers() }

// uncertain reports whether the news of an address is too little or too old to date an outage by.
func (a *address) uncertain() bool {
	switch {
	case a.works():
		return time.Since(a.last.probed) >= timers.Fresh
	case os.IsTimeout(a.err) && a.dial.tries < 2: // one lost packet is enough for that
		return true
	}
	return a.err == nil || time.Since(a.dial.ended) >= timers.Fresh
}

// mostAddressesFail reports whether the addresses explain an outage.
func (w *Watcher) mostAddressesFail() bool {
	failing := 0
	for _, a := range w.addresses {
		if !a.works() {
			failing++
		}
	}
	return 2*failing > len(w.addresses)
}

// mustSample reports whether the proxy is about to leave its history, and the address may be a load
// balancer that still leads there too.
func (w *Watcher) mustSample(a *address) bool { return w.history.leaving && a.listed && a.ledToServed }
