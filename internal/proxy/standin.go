package proxy

// A cluster client logs in, asks for the slots and expects redirects on any port. If it could not on the port of a
// shard without a leader, it would fail the keys of all shards. So with --sharded, a node of another shard stands in.
// It decides no call; see resp/proxied_standin.go.

import (
	"bytes"
	"math/rand/v2"
	"time"

	"limitd/internal/proxy/link"
)

// standInEvery is how often a waiting batch looks for a stand-in, until one has seen it.
const standInEvery = 50 * time.Millisecond

// standIn is a node that knows the leader of another shard.
type standIn struct {
	*node
	of *nodes
}

// standIns returns them in a random order, which spreads the load.
func (p *Proxy) standIns() (all []standIn) {
	if !p.cfg.Sharded {
		return nil
	}
	for _, other := range p.cfg.Port.All() {
		for _, n := range other.nodes.view().led {
			if other != p && n.extended {
				all = append(all, standIn{n.node, other.nodes})
			}
		}
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// mayUseStandIn is false for a batch in doubt, because only its own shard knows whether it was charged.
func (s *session) mayUseStandIn(v *view) bool {
	return s.p.cfg.Sharded && len(v.led) == 0 && s.doubt == 0
}

// askStandIn reports whether another shard has answered the batch, in s.reply. Unless last is set, it does not
// answer one that needs the port's own shard.
func (s *session) askStandIn(d *delivery, last bool) bool {
	// The part has no session ID, because the seats on the other shard's links belong to that shard's port.
	part := link.Part{Token: s.token, Port: s.port, Login: s.state.login, Session: s.state.session, Queue: s.state.queue}
	part.Request = link.Request{Flags: link.StandIn, Number: uint64(s.p.cfg.Port.Shard()), Commands: s.in.buf[:d.size]}
	if last {
		part.Flags |= link.Last
	}
	if isLarge(&part) {
		return false
	}
	for _, other := range s.p.standIns() {
		other.of.refresh() // see refreshIfNeeded
		if s.sendShared(other.node, &part, time.Now().Add(lastAttempts)) == nil {
			d.shownToStandIn = true
			if !last && bytes.Contains(s.reply.Replies, []byte("-WRONGPASS")) {
				return false // a new password may not have reached that shard yet
			}
			return s.checkReply(d.size) == nil
		}
		if time.Now().After(d.deadline) {
			break
		}
	}
	return false
}
