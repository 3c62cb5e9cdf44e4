package lab

import (
	"fmt"
	"slices"
)

// Firewall is the [Network] of a lab that has the ability [Reject].
type Firewall interface {
	// Reject answers what From sends to the peer port of To with a TCP reset. It replaces
	// the earlier rules.
	Reject(rules []Cut) error
}

const emptyFirewall = `add table ip firewall
flush table ip firewall
add chain ip firewall arriving { type filter hook input priority 0; }
`

func (s *namespaces) Reject(rules []Cut) error {
	if err := s.check(rules); err != nil {
		return err
	}
	s.mu.Lock()
	changed := slices.Concat(s.rejects, rules)
	s.rejects = slices.Clone(rules)
	s.mu.Unlock()
	scripts := map[string]string{}
	for _, c := range changed {
		scripts[c.To] = emptyFirewall
	}
	for _, c := range rules {
		scripts[c.To] += fmt.Sprintf("add rule ip firewall arriving ip saddr %s tcp dport %d tcp flags & rst == 0 reject with tcp reset\n", s.host(c.From), peerPort)
	}
	for id, script := range scripts {
		if err := within(id, script, "nft", "-f", "-"); err != nil {
			return err
		}
	}
	return nil
}
