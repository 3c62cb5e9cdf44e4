package resp

import (
	"encoding/hex"
	"encoding/json"
	"net/netip"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/internal/wire"
)

// lastProbe is what a proxy has last said of itself.
type lastProbe struct {
	at      time.Time
	ip      netip.Addr
	front   *front
	version int64
	traits  link.Traits
}

// noteProbe records an RL.LINK that has arrived on c. more is its optional arguments.
func (p *proxyRecord) noteProbe(c *client, version int64, more [][]byte) {
	var traits int64
	if len(more) > 0 {
		traits, _ = wire.ParseInt(more[0])
	} else if c.front != nil && version > link.FirstLinked {
		return // it only opens a connection, and the probes have the traits
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probe = lastProbe{time.Now(), c.ip, c.front, version, link.Traits(traits)}
}

// running leaves out the proxies that have stopped probing. Their machines may be dead, or frozen as on AWS Lambda.
func (ps *proxies) running() []link.Listed {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	all := []link.Listed{}
	for id, p := range ps.byID {
		p.mu.Lock()
		probe := p.probe
		p.mu.Unlock()
		if p.links == 0 || time.Since(probe.at) > 2*link.ProbePeriod {
			continue
		}
		listed := link.Listed{ID: hex.EncodeToString(id[:link.ProcessBytes]), IP: probe.ip.String(), Version: probe.version, Traits: probe.traits}
		if probe.front != nil {
			listed.Front = probe.front.master(0).address()
		}
		all = append(all, listed)
	}
	return all
}

// shardProxies is RL.SHARD PROXIES.
func shardProxies(c *client, dst []byte, _ [][]byte) ([]byte, error) {
	text, err := json.Marshal(c.srv.proxies.running())
	return redcon.AppendBulk(dst, text), err
}
