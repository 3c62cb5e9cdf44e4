package watch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
)

var errSilent = errors.New("no answer within " + timers.Silence.String())

// watch probes a node in each sweep, until ctx ends.
func (w *Watcher) watch(ctx context.Context, n *Node) {
	defer func() { n.link.Load().Close() }()
	for ctx.Err() == nil {
		conn, sent := n.link.Load(), time.Now()
		n.probing.set()
		status, killed, err := conn.probe(w.self, w.sessions.Roster(n))
		n.probing.clear()
		if replaced := err != nil && conn != n.link.Load(); !replaced && ctx.Err() == nil {
			w.note(n, sent, time.Since(conn.asked), status, err)
			w.sessions.Disconnect(n, killed)
		}
		if err == nil {
			n.Shared.Tidy()
			n.Private.Tidy()
		}
		select {
		case <-ctx.Done():
		case <-n.wake:
		}
	}
}

// note records the result of a probe that was sent at a time.
func (w *Watcher) note(n *Node, sent time.Time, mute time.Duration, status link.Status, err error) {
	w.lock()
	defer w.mu.Unlock()
	if err != nil {
		status = n.status
	}
	state, err := w.stateAfter(n, sent, status, err)
	healthChanged := fmt.Sprint(err) != fmt.Sprint(n.err)
	if healthChanged && state != up {
		w.cfg.Log.Warn("node is down", "node", n.addr(), "id", status.Node, "error", err)
	} else if healthChanged {
		w.cfg.Log.Info("node is up", "node", n.addr(), "id", status.Node)
	}
	n.status.Gauges = status.Gauges // they need no new view
	changed := healthChanged || status != n.status
	if n.state == up && state != up {
		n.failed = sent
	}
	if state != up { // a dial may be due before the next sweep
		for _, a := range w.addresses {
			a.wake.send()
		}
	}
	n.mute = mute
	n.state, n.err = state, err
	n.status, n.probed = status, sent
	if state == up && status.Role != link.Leaderless {
		n.ledAt = sent
	}
	if changed {
		w.publish()
	}
	switch {
	case state == up:
		n.Shared.NodeAnswered(sent)
		n.Private.NodeAnswered(sent)
		if !w.history.serves(status.History) { // subscribers and waiting calls must leave it too
			n.Private.Suspend()
		}
	case state == deposed, time.Since(n.failed) >= timers.Silence: // give it up
		n.Shared.Suspend()
		n.Private.Suspend()
	}
}

// stateAfter returns the state that a probe's result gives a node, and the reason for any but up. It needs w.mu.
func (w *Watcher) stateAfter(n *Node, sent time.Time, status link.Status, err error) (nodeState, error) {
	switch {
	case err == errSilent:
		return silent, err
	case err != nil:
		return broken, osutil.Cause(err)
	case w.isDeposed(status, sent):
		return deposed, errDeposed
	case w.port != nil:
		if err := w.port.Admit(n.via.Load().target, status, w.history.served); err != nil {
			return refused, err
		}
	}
	return up, nil
}

// isDeposed compares terms, which it can only within one history.
func (w *Watcher) isDeposed(status link.Status, asked time.Time) bool {
	return w.history.serves(status.History) && w.View().replaces(&status) && !asked.Before(w.replacedAt)
}

// leaveReplaced takes the batches from a leader that has a successor, as soon as its probe is overdue. After
// a transfer it answers in time, and keeps its connections. It needs w.mu.
func (w *Watcher) leaveReplaced(n *Node) {
	w.replacedAt = time.Now()
	wait := timers.Overdue + n.roundTrip()
	if asked := n.probing.age(); asked != never {
		wait -= asked
	}
	n.wake.send()
	time.AfterFunc(wait, func() {
		w.lock()
		defer w.mu.Unlock()
		if w.View().replaces(&n.status) {
			n.Shared.Suspend()
		}
	})
}
