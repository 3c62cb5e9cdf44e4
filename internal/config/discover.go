package config

import "limitd/cluster"

// DiscoverNames returns peers.discover as HOST:PORT. The default port is the node's own.
func (p Peers) DiscoverNames(self Node) (names []string) {
	for _, name := range p.Discover {
		names = append(names, withPort(name, self.Member().Peer))
	}
	return names
}

func (c *Config) validateDiscovery(es *KeyErrors) {
	p := c.Peers
	if len(p.Discover) > maxListedPeers {
		es.add("peers.discover", "lists more than %d names", maxListedPeers)
	}
	for _, name := range p.Discover {
		if err := checkAdvertised(name); err != nil {
			es.add("peers.discover", "%v", err)
		}
	}
	if len(p.Discover) > 0 && (len(p.Members) > 0 || len(c.Nodes) > 1) {
		es.add("peers.discover", "conflicts with --peers and [[node]]: either list the nodes or discover them")
	}
	if p.Voters != 0 && (p.Voters > cluster.MaxVoters || p.Voters%2 != 1) {
		es.add("peers.voters", "%d is not an odd number from 1 to %d", p.Voters, cluster.MaxVoters)
	}
}
