package proxy

import (
	"bytes"

	"limitd/internal/proxy/link"
)

// Port makes a proxy the port of one shard. Package ports implements it.
type Port interface {
	// Shard returns the shard's number.
	Shard() int
	// Self returns what the proxy tells the nodes.
	Self() link.Proxy
	// Cluster returns the history that the map names for the shard. While that is unknown, the proxy chooses one.
	Cluster() link.History
	// Admit learns from a node that a target has led to, and returns an error if no port may use that node.
	Admit(target string, node link.Status, served link.History) error
	// Note records what a client has done.
	Note(link.Traits)
	// All returns the proxies of all ports.
	All() []*Proxy
}

// notAdmitted is an error of [Port.Admit].
type notAdmitted struct{ error }

// isRefused reports whether the node answers, but may not be used. n may be nil.
func (n *node) isRefused() bool {
	if n == nil {
		return false
	}
	_, refused := n.err.(notAdmitted)
	return refused
}

// Retarget makes the proxy read its targets and probe its nodes now.
func (p *Proxy) Retarget() { signal(p.nodes.retargetNow) }

// followMap takes the place of chooseHistory once a map names the history to serve. The other shards, to
// which a seed may lead, do not count as further histories.
func (ns *nodes) followMap(named link.History) (histories int) {
	if previous := ns.history.served; previous.Known() && previous != named {
		ns.cfg.Log.Warn("moved to another cluster", "cluster", named.String(), "previous", previous.String(), "reason", "the shard map names it")
	}
	ns.history = chooser{served: named}
	seen := map[link.History]bool{}
	for _, n := range ns.byKey {
		if h := n.status.History; (n.answers() && h == named) || (n.isRefused() && h.Known()) {
			seen[h] = true
		}
	}
	return len(seen)
}

// noteTraits tells the port what the answered batch shows about its client.
func (s *session) noteTraits() {
	port := s.p.cfg.Port
	if port == nil {
		return
	}
	if s.in.slots && !bytes.HasPrefix(s.reply.Replies, []byte("-")) {
		port.Note(link.AskedForSlots)
	}
	if s.reply.Outcome == link.Decided {
		port.Note(link.HadCalls)
	}
}
