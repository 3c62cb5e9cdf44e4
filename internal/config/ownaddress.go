package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"limitd/internal/base/resolve"
)

// lookupTimeout bounds the resolution of peers.discover on a machine with several addresses.
const lookupTimeout = 10 * time.Second

// chosen is the machine's address. It is chosen once, so that a new interface does not make a reload fail.
var chosen struct {
	once sync.Once
	ip   string
	err  error
}

// advertiseMachine gives a node with peers.discover its peer address, unless a setting in origins has done so.
func (n *Node) advertiseMachine(p Peers, origins map[string]string) error {
	if n.Advertise != "" || n.PeerAdvertise != "" {
		return nil
	}
	if origins["node.peer"] != "" && !IsWildcard(n.Peer) {
		return nil
	}
	if routable(n.RESP) {
		n.PeerAdvertise = hostOf(n.RESP)
		return nil
	}
	chosen.once.Do(func() {
		var addrs []net.Addr
		addrs, chosen.err = net.InterfaceAddrs()
		if chosen.err == nil {
			chosen.ip, chosen.err = chooseAddress(addrs, func() []net.IP { return sourcesTo(p.DiscoverNames(*n)) })
		}
	})
	if chosen.err != nil {
		return fmt.Errorf("cannot choose the address at which other nodes reach this one: %w; pass --advertise HOST", chosen.err)
	}
	n.PeerAdvertise = chosen.ip
	return nil
}

// chooseAddress returns the one address that is neither loopback nor link-local. Of several, it
// returns the one that is among sources.
func chooseAddress(addrs []net.Addr, sources func() []net.IP) (string, error) {
	var found []net.IP
	for _, addr := range addrs {
		if network, ok := addr.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			found = append(found, network.IP)
		}
	}
	if len(found) == 0 {
		return "", errors.New("the machine has only loopback and link-local addresses")
	}
	if only := preferIPv4(found); len(only) == 1 {
		return only[0].String(), nil
	}
	used := sources()
	routed := preferIPv4(slices.DeleteFunc(slices.Clone(found), func(ip net.IP) bool { return !slices.ContainsFunc(used, ip.Equal) }))
	if len(routed) != 1 {
		return "", fmt.Errorf("the machine has several, %v, and %d of them lead to the name", found, len(routed))
	}
	return routed[0].String(), nil
}

// preferIPv4 returns the IPv4 addresses if there are any, and otherwise all.
func preferIPv4(ips []net.IP) []net.IP {
	if v4 := slices.DeleteFunc(slices.Clone(ips), func(ip net.IP) bool { return ip.To4() == nil }); len(v4) > 0 {
		return v4
	}
	return ips
}

// sourcesTo returns the addresses from which this machine would connect to the names, which are HOST:PORT.
// A platform may list a node only once it runs. So while the names have no address, the default route counts.
func sourcesTo(names []string) (sources []net.IP) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	var targets []string
	for _, name := range names {
		ips, _ := resolve.Lookup(ctx, hostOf(name))
		targets = append(targets, ips...)
	}
	if len(targets) == 0 {
		targets = []string{"192.0.2.1", "2001:db8::1"} // reserved for documentation
	}
	for _, ip := range targets {
		if conn, err := net.Dial("udp", net.JoinHostPort(ip, "9")); err == nil { // this sends no packet
			sources = append(sources, conn.LocalAddr().(*net.UDPAddr).IP)
			conn.Close()
		}
	}
	return sources
}
