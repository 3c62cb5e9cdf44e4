package proxy

// A cluster client logs in, asks for the slots and expects redirects on any port. If it could not on the port of a
// shard without a leader, it would fail the keys of all shards. So with --sharded, a node of another shard stands in.
// It decides no call; see resp/proxied_standin.go.

import (
	"bytes"
	"math/rand/v2"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
)

// standIn is a node that knows the leader of another shard.
type standIn struct {
	*watch.Node
	of *watch.Watcher
}

// standIns returns them in a random order, which spreads the load.
func (p *Proxy) standIns() (all []standIn) {
	if !p.cfg.Sharded {
		return nil
	}
	for _, other := range p.cfg.Port.All() {
		for _, n := range other.nodes.View().Led {
			if other != p && n.Status.Extended {
				all = append(all, standIn{n.Node, other.nodes})
			}
		}
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// mayUseStandIn is false for a batch in doubt, because only its own shard knows whether it was charged.
func (s *session) mayUseStandIn(v *watch.View) bool {
	return s.p.cfg.Sharded && v.InOutage() && s.doubt == 0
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
		other.of.BeforeBatch()
		left := min(timers.LastAttempts, time.Until(d.deadline))
		if left > 0 && s.sendShared(other.Node, &part, time.Now().Add(left), false) == nil {
			d.shownToStandIn = true
			if !last && bytes.Contains(s.reply.Replies, []byte("-WRONGPASS")) {
				return false // a new password may not have reached that shard yet
			}
			return s.checkReply(d.size) == nil
		}
	}
	return false
}
