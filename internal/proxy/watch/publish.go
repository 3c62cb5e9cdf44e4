package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
)

// NoteDecided says that a leader has decided a batch.
func (w *Watcher) NoteDecided() {
	w.decided.set()
	if w.View().InOutage() {
		w.republish(facts{})
	}
}

// NoteTimeout says that a batch has waited in vain. That dates an outage back, because the nodes need
// over a second to notice that all their disks hang, and calls would otherwise queue for that much longer.
func (w *Watcher) NoteTimeout(waited time.Duration) {
	stalled := waited - timers.Detection
	if min(stalled, w.decided.age()) > time.Since(w.View().outage.began) { // most calls need no lock
		w.republish(facts{stalled: stalled})
	}
}

func (w *Watcher) republish(f facts) {
	w.lock()
	defer w.mu.Unlock()
	w.publishWith(f)
}

var errForeign = errors.New("the node belongs to another cluster")

// publish makes a new view. It and the functions below need w.mu.
func (w *Watcher) publish() { w.publishWith(facts{}) }

// publishWith takes the facts that only the caller knows.
func (w *Watcher) publishWith(f facts) {
	now, freeze := w.thaw()
	defer w.pulse.Store(now) // last, so that a session that sees it also sees the view
	old := w.View()
	v := w.collect(old, w.chooseHistory(now.at.Add(-now.frozen), old.Histories))
	f.now, f.freeze = now.at, freeze
	f.led = len(v.Led) > 0
	f.newTerm = v.term > old.term
	f.watched = w.watched()
	f.decided = w.decided.age()
	f.reported = w.reportedOutage(v)
	v.outage = old.outage.next(f)
	w.noteChanges(old, v, freeze > 0)
	if v.NodesUp == 0 && old.NodesUp > 0 {
		v.NodeUp, w.announceNode = context.WithCancel(context.Background())
	}
	w.current.Store(v)
	if v.NodesUp > 0 {
		w.announceNode()
	}
	old.outdate()
}

// collect returns a view with the nodes that are up, whose pools it resumes.
func (w *Watcher) collect(old *View, histories int) *View {
	v := &View{History: w.history.served, Histories: histories, NodeUp: old.NodeUp, err: w.lookupErr}
	v.current, v.outdate = context.WithCancel(context.Background())
	if v.History == old.History {
		v.term = old.term
	}
	for _, key := range slices.Sorted(maps.Keys(w.nodes)) {
		switch n := w.nodes[key]; {
		case n.state != up:
			v.err = fmt.Errorf("%s: %w", n.addr(), n.err)
		case !w.history.serves(n.status.History):
			v.err = fmt.Errorf("%s: %w", n.addr(), errForeign)
		default:
			n.Shared.Resume()
			n.Private.Resume()
			v.add(n)
		}
	}
	v.findLeader()
	for _, a := range w.addresses {
		if a.last != nil && v.History.Known() && a.last.status.History == v.History {
			a.ledToServed = true
		}
		if a.err != nil {
			v.err = fmt.Errorf("%s: %w", a.addr, a.err)
		}
	}
	return v
}

// reportedOutage returns for how long the survivors of a lost quorum had been without a leader at their last
// answers, or 0. Without it, each proxy that seldom calls or has just started would wait for a whole timeout
// of its own. Their word counts only if most addresses have failed, because a node may just be cut off.
func (w *Watcher) reportedOutage(v *View) time.Duration {
	if len(v.survivors) == 0 || !w.mostAddressesFail() {
		return 0
	}
	for _, a := range w.addresses {
		if a.uncertain() {
			return 0
		}
	}
	age := slices.MinFunc(v.survivors, func(a, b Peer) int { return cmp.Compare(a.Status.Outage, b.Status.Outage) }).Status.Outage
	for _, n := range w.nodes { // the survivors may have been cut off before the others failed
		if w.history.serves(n.status.History) {
			age = min(age, time.Since(n.ledAt))
		}
	}
	return age
}

// chooseHistory updates w.history, and returns the number of histories for which some node answers.
// The clock of now stands still during a freeze.
func (w *Watcher) chooseHistory(now time.Time, before int) int {
	if w.port != nil {
		if named := w.port.Cluster(); named.Known() {
			return w.followMap(named)
		}
	}
	s, previous := w.survey(), w.history.served
	if reason := w.history.observe(now, s, w.cfg.Timeout); reason != "" {
		w.cfg.Log.Warn("moved to another cluster", "cluster", w.history.served.String(), "previous", previous.String(), "reason", reason)
		for _, n := range w.nodes {
			n.dialed = time.Time{} // the previous cluster is reported only if an address leads to it again
		}
	}
	if before == 0 && len(s.sightings) > 0 && !w.history.served.Known() {
		time.AfterFunc(timers.MajorityChoice, func() { w.republish(facts{}) }) // a dead address causes no new view
	}
	if len(s.sightings) > 1 && (len(s.sightings) > before || w.history.served != previous) && w.history.served.Known() {
		var clusters []string
		for _, x := range s.sightings {
			clusters = append(clusters, fmt.Sprint(x.History, " at ", x.addrs))
		}
		w.cfg.Log.Error("several clusters answer", "serving", w.history.served.String(), "clusters", clusters)
	}
	return len(s.sightings)
}

// followMap takes the place of chooseHistory once a map names the history to serve. The other shards, to
// which a seed may lead, do not count as further histories.
func (w *Watcher) followMap(named link.History) (histories int) {
	if previous := w.history.served; previous.Known() && previous != named {
		w.cfg.Log.Warn("moved to another cluster", "cluster", named.String(), "previous", previous.String(), "reason", "the shard map names it")
	}
	w.history = chooser{served: named}
	seen := map[link.History]bool{}
	for _, n := range w.nodes {
		if h := n.status.History; (n.answers() && h == named) || (n.is(refused) && h.Known()) {
			seen[h] = true
		}
	}
	return len(seen)
}

func (w *Watcher) survey() (s survey) {
	listed := map[*Node]int{}
	for _, a := range w.addresses {
		if !a.listed {
			continue
		}
		s.listed++
		listed[a.last]++
		if a.err == errNotProbed || a.last.is(isNew) {
			s.untried++
		}
	}
	for _, n := range w.nodes {
		history := n.status.History
		if n.answers() && !n.status.Linked() && !n.status.Older {
			s.unknown += listed[n]
		}
		if !n.answers() || !history.Known() {
			continue
		}
		x := s.findOrAdd(history)
		x.source = cmp.Or(x.source, n.status.Source)
		x.led = x.led || n.status.Role != link.Leaderless
		x.listed += listed[n]
		x.addrs = append(x.addrs, n.addr())
	}
	return s
}

// noteChanges logs how a view differs from the one before, and reacts to an outage or a new leader.
func (w *Watcher) noteChanges(old, v *View, thawed bool) {
	if v.InOutage() && (thawed || !old.InOutage()) {
		w.Hurry()
	}
	usable := v.ForNewSessions().Led
	if len(usable) == 0 && !old.ForNewSessions().InOutage() && !thawed {
		w.cfg.Log.Warn("no node that is up knows a leader")
	}
	if v.Leader != nil && (old.Leader == nil || old.Leader.Node != v.Leader.Node) {
		w.cfg.Log.Info("found the leader", "node", v.Leader.addr(), "id", v.Leader.id, "term", v.Leader.Status.Term)
	}
	for _, n := range v.replaced {
		if !slices.Contains(old.replaced, n) {
			w.leaveReplaced(n)
		}
	}
	cannotResend := len(usable) > 0 && !slices.ContainsFunc(usable, func(p Peer) bool { return p.Status.Numbered })
	if cannotResend && !w.cannotResend {
		w.cfg.Log.Warn("the cluster is below feature level 7, so the proxy cannot resend; start or upgrade all members")
	}
	w.cannotResend = cannotResend || (w.cannotResend && len(usable) == 0)
}
