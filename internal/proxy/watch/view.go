package watch

import (
	"cmp"
	"context"
	"slices"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/link"
)

// Peer is a node that is up, as a view has it.
type Peer struct {
	*Node
	Status  *link.Status // as it was then
	Refuses bool         // the last new connection to its address has failed
}

// View is what is known of the nodes at one moment. It must not be modified.
type View struct {
	History   link.History // that is served; the view has no node of another
	Histories int          // for which some node answers
	NodesUp   int
	Leader    *Peer           // nil if none of the nodes leads
	Led       []Peer          // the leader, and the followers that know one
	NodeUp    context.Context // ends when this view or a later one has a node

	current   context.Context // ends when there is a newer view
	outdate   context.CancelFunc
	survivors []Peer  // of the nodes that know no leader, those that can answer best
	replaced  []*Node // by their last answer they lead, but another node knows a later leader
	older     []Peer  // nodes of a release without RL.BATCH
	term      uint64  // the highest that a node of the history has reported
	outage    outage
	err       error // why some node is down
}

// InOutage reports whether the cluster is in any state but Led.
func (v *View) InOutage() bool { return !v.outage.began.IsZero() }

// ElectingUntil returns when batches stop waiting for the end of an outage.
func (v *View) ElectingUntil() time.Time { return v.outage.began.Add(v.outage.patience) }

// AwaitChange waits until there is a newer view, for at most d.
func (v *View) AwaitChange(d time.Duration) { osutil.Sleep(v.current, d) }

// Candidates returns the nodes that can answer best.
func (v *View) Candidates() []Peer {
	if v.InOutage() {
		return v.survivors
	}
	return v.Led
}

// Cause explains why there are no candidates.
func (v *View) Cause() error { return cmp.Or(v.err, errNotProbed) }

// ForNewSessions returns the view for a session that has no state yet. Only that can be relayed to an
// older node, and only as the last choice, because the connection then ends with that node.
func (v *View) ForNewSessions() *View {
	if !v.InOutage() || len(v.older) == 0 {
		return v
	}
	relaying := *v
	relaying.Led = v.older
	relaying.outage = outage{}
	return &relaying
}

// BestInformed returns the leader, or else a node that knows one, or nil.
func (v *View) BestInformed() *Peer {
	if v.Leader == nil && len(v.Led) > 0 {
		return &v.Led[0]
	}
	return v.Leader
}

// add adds a node that is up.
func (v *View) add(n *Node) {
	st := n.status
	p := Peer{Node: n, Status: &st, Refuses: n.via.Load().err != nil}
	v.NodesUp++
	v.term = max(v.term, st.Term)
	switch {
	case st.Older:
		v.older = append(v.older, p)
	case st.Role == link.Leaderless:
		v.survivors = slices.DeleteFunc(v.survivors, func(other Peer) bool { return other.knowledge() < n.knowledge() })
		if len(v.survivors) == 0 || v.survivors[0].knowledge() == n.knowledge() {
			v.survivors = append(v.survivors, p)
		}
	default:
		v.Led = append(v.Led, p)
	}
}

// replaces reports whether a status claims to lead, although some node knows the leader of a later term.
func (v *View) replaces(st *link.Status) bool {
	return st.Role == link.Leader && slices.ContainsFunc(v.Led, func(p Peer) bool { return p.Status.Term > st.Term })
}

// findLeader completes a view that has all its nodes.
func (v *View) findLeader() {
	for _, p := range v.Led {
		if v.replaces(p.Status) {
			v.replaced = append(v.replaced, p.Node)
		} else if p.Status.Role == link.Leader {
			v.Leader = &p
		}
	}
	v.Led = slices.DeleteFunc(v.Led, func(p Peer) bool { return slices.Contains(v.replaced, p.Node) })
}

// knowledge ranks the nodes without a leader. To answer by on_error, a node needs the policies.
func (n *Node) knowledge() int {
	switch {
	case !n.ledAt.IsZero():
		return 2
	case n.status.History.Known(), !n.status.Linked(): // it may have restarted, and be unable to apply its log
		return 1
	}
	return 0 // it is empty
}
