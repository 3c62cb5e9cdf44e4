package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"limitd/cluster"
	"limitd/internal/base/peertls"
)

const maxListedPeers = 64

// Peers says how nodes find and trust each other.
type Peers struct {
	Members        []string `toml:"members"`  // [ID=]HOST[:PORT], instead of [[node]]
	Discover       []string `toml:"discover"` // NAME[:PORT], instead of members
	InitOnce       bool     `toml:"init_once"`
	Voters         int      `toml:"voters"` // 0: 3 with discover, and otherwise every node
	Zones          []string `toml:"zones"`  // ZONE=CIDR, instead of each node's zone
	SecretFile     string   `toml:"secret_file"`
	CA             string   `toml:"ca"`
	Cert           string   `toml:"cert"`
	Key            string   `toml:"key"`
	AllowPlaintext bool     `toml:"allow_plaintext"` // while a cluster moves to TLS
	Insecure       bool     `toml:"insecure"`        // allow peer addresses beyond loopback without TLS

	secrets string // from LIMITD_CLUSTER_SECRET, instead of SecretFile
}

func (p Peers) hasTLS() bool { return p.secrets+p.SecretFile+p.CA+p.Cert+p.Key != "" }

// Credentials loads the peer credentials of a node. They are nil without TLS.
func (p Peers) Credentials(self Node) (*peertls.Credentials, error) {
	return peertls.Load(peertls.Options{
		Secrets: p.secrets, SecretFile: p.SecretFile, CA: p.CA, Cert: p.Cert, Key: p.Key,
		Host: hostOf(self.Member().Peer), AllowPlaintext: p.AllowPlaintext,
	})
}

// parseMembers reads peers.members.
func (p Peers) parseMembers() ([]cluster.Member, error) {
	if len(p.Members) > maxListedPeers {
		return nil, fmt.Errorf("lists more than %d nodes", maxListedPeers)
	}
	var members []cluster.Member
	for _, entry := range p.Members {
		id, address, named := strings.Cut(entry, "=")
		if !named {
			address = entry
		}
		if err := checkAdvertised(address); err != nil {
			return nil, err
		}
		if address = withPort(address, defaultPeer); !named {
			id = idOfHost(hostOf(address))
		}
		if err := CheckNodeID(id); err != nil {
			return nil, fmt.Errorf("%w; name the node with ID=%s", err, address)
		}
		if slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == id || m.Peer == address }) {
			return nil, fmt.Errorf("%s=%s repeats an ID or address: list each node once, as ID=HOST:PORT", id, address)
		}
		members = append(members, cluster.Member{ID: id, Peer: address})
	}
	return members, nil
}

// idOfHost returns the first label of a name, or an IP address with dashes.
func idOfHost(host string) string {
	if net.ParseIP(host) != nil {
		return strings.NewReplacer(".", "-", ":", "-").Replace(host)
	}
	label, _, _ := strings.Cut(host, ".")
	return label
}

// Members returns the configured nodes with their advertised addresses, in bootstrap order.
func (c *Config) Members() []cluster.Member {
	members, _ := c.Peers.parseMembers() // Validate reports the error
	for _, n := range c.Nodes {
		named := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == n.ID })
		at := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Peer == n.Member().Peer })
		switch {
		case at >= 0 && len(c.Peers.Members) > 0 && members[at].NamedByIP():
			if named >= 0 {
				members[named].ID = members[at].ID // another node has this one's former address
			}
			members[at] = n.Member()
		case named >= 0:
			members[named] = n.Member()
		default:
			members = append(members, n.Member())
		}
	}
	return members
}

// identify finds this node in peers.members by the given ID, its address or the host name. kept is
// the ID in its data directory, which outlasts an IP address that it was named after.
func (p Peers) identify(self *Node, id, kept string) error {
	members, err := p.parseMembers()
	if err != nil || len(members) == 0 {
		return err
	}
	address, known := self.Member().Peer, self.Advertise+self.PeerAdvertise != ""
	at := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Peer == address })
	if kept != "" && cmp.Or(id, kept) == kept {
		if peer, ok := keptAddress(members, at, cluster.Member{ID: kept, Peer: address}); ok {
			self.ID, self.PeerAdvertise = kept, cmp.Or(self.PeerAdvertise, peer)
			return nil
		}
	}
	switch {
	case id != "":
	case at >= 0:
		id = members[at].ID
	case known || routable(address):
		id = idOfHost(hostOf(address))
	default:
		host, _ := os.Hostname()
		if id = idOfHost(host); id == "" {
			return errors.New("the host name is unknown: pass --node")
		}
		if i := slices.IndexFunc(members, func(m cluster.Member) bool { return idOfHost(hostOf(m.Peer)) == id }); i >= 0 {
			id = members[i].ID
		}
	}
	self.ID = id
	switch i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == id }); {
	case i >= 0:
		self.PeerAdvertise = cmp.Or(self.PeerAdvertise, members[i].Peer)
	case at >= 0:
		return fmt.Errorf("lists %s as node %s, but this node is %s: write %s=%s", address, members[at].ID, id, id, address)
	case !routable(address) && routable(members[0].Peer):
		return fmt.Errorf("does not list this node (%s): add it, choose an entry with --node, or pass --advertise HOST", id)
	}
	return nil
}

// keptAddress returns the peer address of a node that keeps the ID in its data directory, where
// an empty node would be named after its IP address. at is the entry with its address, or -1.
// The address means nothing unless ok.
func keptAddress(members []cluster.Member, at int, self cluster.Member) (peer string, ok bool) {
	if at >= 0 {
		return self.Peer, members[at].NamedByIP()
	}
	host := hostOf(self.Peer)
	if net.ParseIP(host) == nil {
		return "", false
	}
	for _, m := range members {
		if hostOf(m.Peer) != host {
			continue
		}
		if m.ID == self.ID || (m.NamedByIP() && self.Renumbered()) {
			return m.Peer, true // the list supplies the port
		}
	}
	listed := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == self.ID })
	return self.Peer, self.Renumbered() && !listed && routable(self.Peer)
}

// placeNode completes this node's ID and addresses after flags and variables were applied.
// file is its entry before that.
func (s Source) placeNode(c *Config, self *Node, file Node, listed bool, origins map[string]string) error {
	if listed {
		if len(c.Peers.Members) > 0 {
			return errors.New("conflicts with [[node]]: list the nodes in one place")
		}
		self.keepAdvertised(file)
		return nil
	}
	self.defaultListeners(origins)
	kept := ""
	if s.KeptID != nil {
		kept = s.KeptID(self.Data)
	}
	err := c.Peers.identify(self, s.Node, kept)
	self.defaultListeners(origins) // the list may have supplied the address
	return err
}

func (c *Config) validatePeers(es *KeyErrors) {
	c.validateDiscovery(es)
	c.validateZones(es)
	p := c.Peers
	if _, err := p.parseMembers(); err != nil {
		es.add("peers.members", "%v", err)
	} else if len(p.Members) > 0 && len(c.Nodes) > 1 {
		es.add("peers.members", "conflicts with [[node]]: list the nodes in one place")
	}
	if p.Cert+p.Key != "" || p.CA != "" && p.secrets+p.SecretFile == "" {
		for _, f := range [][2]string{{"peers.ca", p.CA}, {"peers.cert", p.Cert}, {"peers.key", p.Key}} {
			if f[1] == "" {
				es.add(f[0], "is missing: peer TLS needs a CA, a certificate and a key, or a cluster secret")
			}
		}
	}
	if p.AllowPlaintext && !p.hasTLS() {
		es.add("peers.allow_plaintext", "needs a cluster secret or a peer certificate")
	}
}
