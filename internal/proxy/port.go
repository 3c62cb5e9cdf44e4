package proxy

import (
	"bytes"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
)

// Port makes a proxy the port of one shard. Package ports implements it.
type Port interface {
	watch.Port
	// Shard returns the shard's number.
	Shard() int
	// Note records what a client has done.
	Note(link.Traits)
	// All returns the proxies of all ports.
	All() []*Proxy
}

// Retarget makes the proxy read its targets and probe its nodes now.
func (p *Proxy) Retarget() { p.nodes.Retarget() }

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
