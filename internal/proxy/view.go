package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"limitd/internal/proxy/link"
)

// peer is a node that is up, as a view has it.
type peer struct {
	*node
	history  link.History
	linked   bool   // sessions can share its connections
	numbered bool   // it takes numbered batches
	older    bool   // it takes no batches at all
	refuses  bool   // the last new connection to its address has failed
	extended bool   // see link.Status
	switches string // see link.Status
}

// view is what is known of the nodes at one moment. It is not modified.
type view struct {
	history   link.History // that is served; the view has no node of another
	histories int          // for which some node answers

	leader     *peer  // nil if none of the nodes leads
	led        []peer // the leader, and the followers that know one
	leaderless []peer
	survivors  []peer          // those of leaderless that can answer best
	term       uint64          // the highest that a node of the history has reported
	older      []peer          // nodes of a release without RL.BATCH
	outage     time.Time       // since when led is empty
	err        error           // why some node is down
	outdated   chan struct{}   // closed when there is a newer view
	nodeUp     context.Context // ends when this view or a later one has a node
}

// forNewSessions returns the view for a session that has no state yet. Only that can be relayed to an
// older node, and only as the last choice, because the connection then ends with that node.
func (v *view) forNewSessions() *view {
	if len(v.led) > 0 || len(v.older) == 0 {
		return v
	}
	relaying := *v
	relaying.led = v.older
	return &relaying
}

// bestInformed returns the leader, or else a node that knows one, or nil.
func (v *view) bestInformed() *peer {
	if v.leader == nil && len(v.led) > 0 {
		return &v.led[0]
	}
	return v.leader
}

func (v *view) nodesUp() int { return len(v.led) + len(v.leaderless) + len(v.older) }

func (ns *nodes) view() *view { return ns.current.Load() }

// backdateOutage moves the start of the present outage, if any, to an earlier time. The nodes need over a
// second to notice that all their disks hang, and calls would otherwise queue for that much longer.
func (ns *nodes) backdateOutage(to time.Time) {
	if !to.Before(ns.view().outage) { // as for most calls in an outage, which so need no lock
		return
	}
	ns.mu.Lock()
	defer ns.mu.Unlock()
	old := ns.view()
	if to.Before(old.outage) {
		v := *old
		v.outage = to
		v.outdated = make(chan struct{})
		ns.current.Store(&v)
		close(old.outdated)
	}
}

var errForeign = errors.New("the node belongs to another cluster")

// publish makes a new view. It and the functions below need ns.mu.
func (ns *nodes) publish() {
	now, freeze := ns.thaw()
	defer ns.pulse.Store(now) // last, so that a session that sees it also sees the view
	old := ns.view()
	v := &view{err: ns.lookupErr, outdated: make(chan struct{})}
	v.histories = ns.chooseHistory(now.at.Add(-now.frozen), old.histories)
	v.history = ns.history.served
	if v.history == old.history {
		v.term = old.term
	}
	for _, key := range slices.Sorted(maps.Keys(ns.byKey)) {
		switch n := ns.byKey[key]; {
		case n.err != nil:
			v.err = fmt.Errorf("%s: %w", n.addr(), n.err)
		case !ns.history.serves(n.status.History):
			v.err = fmt.Errorf("%s: %w", n.addr(), errForeign)
		default:
			n.shared.Resume()
			n.private.Resume()
			v.add(n, old.leader)
		}
	}
	for _, a := range ns.addresses {
		if a.last != nil && v.history.Known() && a.last.status.History == v.history {
			a.ledToServed = true
		}
		if a.err != nil {
			v.err = fmt.Errorf("%s: %w", a.addr, a.err)
		}
	}
	switch {
	case len(v.led) > 0:
	case old.outage.IsZero(), freeze >= outageOutlives:
		v.outage = now.at
		ns.pace.hurry()
	case v.term > old.term && !ns.pace.called.within(freshFor): // the last outage has ended while nobody called
		v.outage = now.at
	default:
		v.outage = now.at.Add(-max(0, now.at.Sub(old.outage)-freeze))
	}
	if began := now.at.Add(-ns.reportedOutage(v)); began.Before(v.outage) {
		v.outage = began
	}
	ns.noteChanges(old, v, freeze > 0)
	v.nodeUp = old.nodeUp
	if v.nodesUp() == 0 && old.nodesUp() > 0 {
		v.nodeUp, ns.announceNode = context.WithCancel(context.Background())
	}
	ns.current.Store(v)
	if v.nodesUp() > 0 {
		ns.announceNode()
	}
	close(old.outdated)
}

// reportedOutage returns for how long the survivors of a lost quorum had been without a leader at their last
// answers, or 0. Without it, each proxy that seldom calls or has just started would wait for a whole timeout
// of its own. Their word counts only if most addresses have failed, because a node may just be cut off.
func (ns *nodes) reportedOutage(v *view) time.Duration {
	if len(v.led) > 0 || len(v.survivors) == 0 || !ns.mostAddressesFail() {
		return 0
	}
	for _, a := range ns.addresses {
		if a.mayYetAnswer() {
			return 0
		}
	}
	return slices.MinFunc(v.survivors, func(a, b peer) int { return cmp.Compare(a.status.Outage, b.status.Outage) }).status.Outage
}

// add adds a node that is up. before is the previous view's leader.
func (v *view) add(n *node, before *peer) {
	st := n.status
	p := peer{node: n, history: st.History, linked: st.Linked(), numbered: st.Numbered, older: st.Older, refuses: n.via.Load().err != nil}
	p.switches = st.Switches
	p.extended = st.Extended
	v.term = max(v.term, st.Term)
	switch {
	case p.older:
		v.older = append(v.older, p)
	case st.Role == link.Leaderless:
		v.leaderless = append(v.leaderless, p)
		v.survivors = slices.DeleteFunc(v.survivors, func(other peer) bool { return other.knowledge() < n.knowledge() })
		if len(v.survivors) == 0 || v.survivors[0].knowledge() == n.knowledge() {
			v.survivors = append(v.survivors, p)
		}
	default:
		v.led = append(v.led, p)
		if st.Role == link.Leader && leadsRather(n, v.leader, before) {
			v.leader = &p
		}
	}
}

// knowledge ranks the nodes without a leader. To answer by on_error, a node needs the policies.
func (n *node) knowledge() int {
	switch {
	case n.wasLed:
		return 2
	case n.status.History.Known(), !n.status.Linked(): // it may have restarted, and be unable to apply its log
		return 1
	}
	return 0 // it is empty
}

// leadsRather reports whether n is a better choice than the other node that claims to lead, which may be
// nil. Equal terms mean two addresses of one older node, and the sessions then stay where they are.
func leadsRather(n *node, other, before *peer) bool {
	if other == nil || n.status.Term > other.status.Term {
		return true
	}
	return n.status.Term == other.status.Term && before != nil && before.node == n
}

// chooseHistory updates ns.history, and returns the number of histories for which some node answers.
// The clock of now stands still during a freeze.
func (ns *nodes) chooseHistory(now time.Time, before int) int {
	if ns.cfg.Port != nil {
		if named := ns.cfg.Port.Cluster(); named.Known() {
			return ns.followMap(named)
		}
	}
	s, previous := ns.survey(), ns.history.served
	if reason := ns.history.observe(now, s, ns.cfg.Timeout); reason != "" {
		ns.cfg.Log.Warn("moved to another cluster", "cluster", ns.history.served.String(), "previous", previous.String(), "reason", reason)
		for _, n := range ns.byKey {
			n.dialed = time.Time{} // the previous cluster is reported only if an address leads to it again
		}
	}
	if before == 0 && len(s.sightings) > 0 && !ns.history.served.Known() {
		time.AfterFunc(majorityWaits, func() { // a dead address causes no new view
			ns.mu.Lock()
			defer ns.mu.Unlock()
			if ns.ctx.Err() == nil && !ns.history.served.Known() {
				ns.publish()
			}
		})
	}
	if len(s.sightings) > 1 && (len(s.sightings) > before || ns.history.served != previous) && ns.history.served.Known() {
		var clusters []string
		for _, x := range s.sightings {
			clusters = append(clusters, fmt.Sprint(x.History, " at ", x.addrs))
		}
		ns.cfg.Log.Error("several clusters answer", "serving", ns.history.served.String(), "clusters", clusters)
	}
	return len(s.sightings)
}

func (ns *nodes) survey() (s survey) {
	listed := map[*node]int{}
	for _, a := range ns.addresses {
		if !a.listed {
			continue
		}
		s.listed++
		listed[a.last]++
		if a.err == errNotProbed || (a.last != nil && a.last.err == errNotProbed) {
			s.untried++
		}
	}
	for _, n := range ns.byKey {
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

// noteChanges logs how a view differs from the one before, and reacts to a new leader.
func (ns *nodes) noteChanges(old, v *view, thawed bool) {
	if old.leader != nil {
		ns.leaderSeen = ns.sweeps
	}
	usable := v.forNewSessions().led
	if len(usable) == 0 && len(old.forNewSessions().led) > 0 && !thawed {
		ns.cfg.Log.Warn("no node that is up knows a leader")
	}
	if v.leader != nil && (old.leader == nil || old.leader.node != v.leader.node) {
		ns.noteLeader(v.leader.node)
	}
	cannotResend := len(usable) > 0 && !slices.ContainsFunc(usable, func(p peer) bool { return p.numbered })
	if cannotResend && !ns.cannotResend {
		ns.cfg.Log.Warn("the cluster is below feature level 7, so the proxy cannot resend; start or upgrade all members")
	}
	ns.cannotResend = cannotResend || (ns.cannotResend && len(usable) == 0)
}

// noteLeader has the former leader probed at once, to learn whether it knows of the new one.
func (ns *nodes) noteLeader(leader *node) {
	ns.cfg.Log.Info("found the leader", "node", leader.addr(), "id", leader.status.Node, "term", leader.status.Term)
	ns.leaderSince = time.Now()
	for _, n := range ns.byKey {
		if n != leader && n.status.Role == link.Leader {
			signal(n.wake)
		}
	}
}
