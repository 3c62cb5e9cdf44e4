package config

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

const maxZoneRanges = 64

var zoneName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,63}$`)

func checkZone(name string) error {
	if !zoneName.MatchString(name) {
		return fmt.Errorf("%.64q is not a zone's name: use 1 to 63 letters, digits, dots, - and _", name)
	}
	return nil
}

// zoneRange is an entry of peers.zones.
type zoneRange struct {
	zone      string
	addresses netip.Prefix
}

func (p Peers) zoneRanges() (ranges []zoneRange, _ error) {
	if len(p.Zones) > maxZoneRanges {
		return nil, fmt.Errorf("lists more than %d ranges", maxZoneRanges)
	}
	for _, entry := range p.Zones {
		zone, cidr, _ := strings.Cut(entry, "=")
		addresses, err := netip.ParsePrefix(cidr)
		if err != nil {
			return nil, fmt.Errorf("%.128q is not ZONE=CIDR, such as a=10.0.1.0/24", entry)
		}
		if err := checkZone(zone); err != nil {
			return nil, err
		}
		for _, other := range ranges {
			if other.zone != zone && other.addresses.Overlaps(addresses) {
				return nil, fmt.Errorf("%s overlaps %s=%s, but an address can lie in only one zone", entry, other.zone, other.addresses)
			}
		}
		ranges = append(ranges, zoneRange{zone, addresses})
	}
	return ranges, nil
}

// Zone returns a node's zone, or "" if there are no zones. A validated configuration gives no error.
func (p Peers) Zone(n Node) (string, error) {
	ranges, err := p.zoneRanges()
	if len(ranges) == 0 {
		return n.Zone, err
	}
	if n.Zone != "" {
		return "", errors.New("conflicts with --zone: either name the node's zone, or list the zones' addresses")
	}
	host := hostOf(n.Member().Peer)
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return "", fmt.Errorf("the node advertises the name %s, and not an IP address: use --zone instead", host)
	}
	for _, r := range ranges {
		if r.addresses.Contains(ip.Unmap()) {
			return r.zone, nil
		}
	}
	return "", fmt.Errorf("the node's address %s is in none of the ranges: add its subnet", ip)
}

func (c *Config) validateZones(es *KeyErrors) {
	_, failure := c.Peers.zoneRanges()
	for i, n := range c.Nodes {
		if err := checkZone(n.Zone); n.Zone != "" && err != nil {
			es.add(fmt.Sprintf("node[%d].zone", i), "%v", err)
		}
		if failure == nil {
			_, failure = c.Peers.Zone(n)
		}
	}
	if failure != nil {
		es.add("peers.zones", "%v", failure)
	}
}
