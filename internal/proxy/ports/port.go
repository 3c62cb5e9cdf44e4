package ports

import (
	"errors"

	"limitd/internal/base/shards"
	"limitd/internal/client"
	"limitd/internal/proxy"
	"limitd/internal/proxy/link"
)

// port is the proxy of one shard. It implements [proxy.Port].
type port struct {
	ps    *Ports
	shard int
	proxy *proxy.Proxy
	close func()
}

func (p *port) Shard() int { return p.shard }

func (p *port) All() []*proxy.Proxy { return p.ps.proxies() }

func (p *port) Self() link.Proxy {
	self := link.Proxy{Front: p.ps.front, Traits: p.traits}
	copy(self.ID[:], p.ps.id[:])
	self.ID[link.ProcessBytes] = byte(p.shard)
	return self
}

func (p *port) traits() link.Traits { return link.Traits(p.ps.traits.Load()) }

func (p *port) Note(t link.Traits) {
	if p.traits()&t != t {
		p.ps.traits.Or(uint32(t))
		p.ps.wake() // so that probes tell the nodes
	}
}

func (p *port) Cluster() link.History {
	p.ps.mu.Lock()
	defer p.ps.mu.Unlock()
	return p.ps.dir.cluster(p.shard)
}

func (p *port) Admit(target string, node link.Status, served link.History) error {
	if !node.Linked() {
		return errors.New("--cluster needs nodes of 0.7.0 or later")
	}
	ps := p.ps
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.dir.learn(target, node, served) {
		ps.wake()
	}
	if m := &ps.dir.newest; ps.tried < len(m.Shards) && m.Step != shards.Planned { // the node might name a port that is taken
		return errors.New("the proxy is opening the shards' ports")
	}
	return ps.dir.check(node)
}

func (p *port) targets() ([]client.Target, error) {
	seeds, err := p.ps.cfg.Targets()
	if err != nil {
		return nil, err
	}
	p.ps.mu.Lock()
	defer p.ps.mu.Unlock()
	return p.ps.dir.targets(p.shard, seeds), nil
}
