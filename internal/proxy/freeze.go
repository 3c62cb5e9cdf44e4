package proxy

import (
	"context"
	"time"
)

const (
	// shortestFreeze is the gap between two pulses from which the process counts as having been frozen.
	shortestFreeze = time.Second
	// longFreeze is a freeze after which no connection is trusted. The network may have dropped it without
	// telling either end, and a new one is quicker than finding that out.
	longFreeze = 10 * time.Second
	// outageOutlives bounds the freezes after which an outage is taken to go on.
	outageOutlives = time.Minute
	// resendWithin bounds the freezes that a batch outlives. The leader keeps a slot's record for an
	// hour, and a later copy would take effect again.
	resendWithin = 30 * time.Minute
)

// pulse records that the process was running. It is not modified.
type pulse struct {
	at     time.Time
	frozen time.Duration // in all until then
}

// gap returns the time since the pulse. If the whole machine was suspended, only the wall clock shows it.
func (p *pulse) gap(now time.Time) time.Duration {
	return max(now.Sub(p.at), time.Duration(now.UnixNano()-p.at.UnixNano()))
}

// keepPulse records pulses until ctx ends.
func (ns *nodes) keepPulse(ctx context.Context) {
	for ctx.Err() == nil {
		ns.beat()
		time.Sleep(shortestFreeze / 2)
	}
}

// beat records a pulse, and publishes a view if it ends a freeze.
func (ns *nodes) beat() {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	last, now := ns.pulse.Load(), time.Now()
	if last.gap(now) >= shortestFreeze {
		ns.publish()
	} else {
		ns.pulse.Store(&pulse{now, last.frozen})
	}
}

// noticeFreeze makes sure that the view is not from before a freeze, because a session may be the first
// to run after one. It returns the length of all freezes so far.
func (ns *nodes) noticeFreeze(now time.Time) time.Duration {
	if ns.pulse.Load().gap(now) >= shortestFreeze {
		ns.beat()
	}
	return ns.pulse.Load().frozen
}

// thaw returns the next pulse, and the freeze that it ends, if any. After a long one, the proxy looks for the nodes as
// it does at its start, but keeps its history. It needs ns.mu.
func (ns *nodes) thaw() (_ *pulse, freeze time.Duration) {
	last, now := ns.pulse.Load(), time.Now()
	gap := last.gap(now)
	if gap < shortestFreeze {
		return &pulse{now, last.frozen}, 0
	}
	ns.pace.called.clear()
	if gap >= longFreeze {
		ns.cfg.Log.Info("reconnecting after a freeze", "frozen", gap.Round(time.Second))
		for _, n := range ns.byKey {
			n.stop()
		}
		clear(ns.byKey)
		for _, a := range ns.addresses {
			a.last = nil
			a.err = errNotProbed
		}
		ns.pace.hurry()
	}
	for _, a := range ns.addresses {
		if !a.works() { // the process may run too briefly for a dial that waits
			a.dial = dialRecord{}
		}
	}
	return &pulse{now, last.frozen + gap}, gap
}

// skipFreezes postpones the deadline by the freezes since the last call.
func (d *delivery) skipFreezes(ns *nodes, now time.Time) {
	frozen := ns.noticeFreeze(now) - d.frozenBefore
	if frozen >= resendWithin {
		d.deadline = now
	} else if frozen > d.frozen {
		// notCounting may already have skipped the same time.
		d.deadline = now.Add(min(d.deadline.Sub(now)+frozen-d.frozen, ns.cfg.Timeout))
	}
	d.frozen = frozen
}
