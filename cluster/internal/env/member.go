package env

import (
	"net"
	"strings"
)

// Member is one node as the configuration lists it: its id, its RESP address
// and its peer address.
type Member struct{ ID, Resp, Peer string }

// FindMember finds a listed node by its ID.
func FindMember(members []Member, id string) (Member, bool) {
	for _, m := range members {
		if m.ID == id {
			return m, true
		}
	}
	return Member{}, false
}

// IsLoopback reports whether host is localhost or a loopback IP address.
func IsLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

// NamedByIP reports whether the ID is the peer address's IP with dashes. After addresses have
// changed, it may be another member's.
func (m Member) NamedByIP() bool {
	host, _, _ := net.SplitHostPort(m.Peer)
	return net.ParseIP(host) != nil && m.ID == strings.NewReplacer(".", "-", ":", "-").Replace(host)
}

// Renumbered reports whether the ID was made from an IP address that the member no longer has.
func (m Member) Renumbered() bool {
	isIP := func(separator string) bool { return net.ParseIP(strings.ReplaceAll(m.ID, "-", separator)) != nil }
	return (isIP(".") || isIP(":")) && !m.NamedByIP()
}

// IsWildcard reports whether the host of addr stands for all interfaces.
func IsWildcard(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "" || net.ParseIP(host).IsUnspecified()
}
