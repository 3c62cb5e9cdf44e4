package policy

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sort"
	"strings"

	"limitd/internal/base/glob"
)

// condition holds if all matchers of any one of its tables match.
type condition [][]matcher

// matcher matches an attribute that is in any of the sets.
type matcher struct {
	attr int
	sets []*set
}

func (c condition) holds(values []value) bool {
	return slices.ContainsFunc(c, func(all []matcher) bool { return firstMismatch(all, values) < 0 })
}

// firstMismatch returns the first attribute that does not match, or -1.
func firstMismatch(all []matcher, values []value) int {
	for _, m := range all {
		v := &values[m.attr]
		if len(v.text) == 0 || !slices.ContainsFunc(m.sets, func(s *set) bool { return s.has(v) }) {
			return m.attr
		}
	}
	return -1
}

// set is a list of patterns, compiled for one attribute type.
type set struct {
	exact    map[string]bool
	globs    [][]byte
	prefixes []netip.Prefix // after finish: sorted and disjoint
}

func (s *set) has(v *value) bool {
	after := sort.Search(len(s.prefixes), func(i int) bool { return v.addr.Less(s.prefixes[i].Addr()) })
	return after > 0 && s.prefixes[after-1].Contains(v.addr) || s.exact[string(v.text)] ||
		slices.ContainsFunc(s.globs, func(g []byte) bool { return glob.Match(g, v.text) })
}

// add adds a pattern, normalised like the values that it is compared with.
func (s *set) add(a *attribute, pattern string) error {
	prefix, notCIDR := netip.ParsePrefix(pattern)
	switch {
	case pattern == "" || len(pattern) > MaxValue:
		return fmt.Errorf(`a pattern has 1 to %d bytes; to match an absent attribute, use unless with "*"`, MaxValue)
	case pattern == "*":
		s.globs = append(s.globs, []byte(pattern))
	case a.kind == secretKind:
		sum, err := hex.DecodeString(strings.TrimPrefix(pattern, secretPrefix))
		if err != nil || len(sum) != 32 || !strings.HasPrefix(pattern, secretPrefix) {
			return errors.New(`write a secret as "sha256:" and 64 hexadecimal digits, from: printf %s "$SECRET" | sha256sum`)
		}
		s.exact[strings.ToLower(pattern)] = true
	case a.kind == ipKind:
		if addr, err := netip.ParseAddr(pattern); err == nil { // a port in a pattern would be ignored
			addr = addr.WithZone("").Unmap()
			prefix = netip.PrefixFrom(addr, addr.BitLen())
		} else if notCIDR != nil {
			return fmt.Errorf("%.64q is not an IP address or CIDR range; write it like 192.0.2.0/24", pattern)
		} else if prefix.Addr().Is4In6() && prefix.Bits() >= 96 {
			prefix = netip.PrefixFrom(prefix.Addr().Unmap(), prefix.Bits()-96)
		}
		s.prefixes = append(s.prefixes, prefix.Masked())
	case notCIDR == nil:
		return fmt.Errorf(`%q is a CIDR range; declare attributes = { %s = "ip" }, or write \/ to match it as text`, pattern, a.name)
	case strings.ContainsAny(pattern, `*?[\`):
		if a.kind == lowerKind || a.kind == emailKind || a.kind == lowerPathKind {
			pattern = fold(pattern)
		}
		s.globs = append(s.globs, []byte(pattern))
	default:
		v, err := a.normalise(new([]byte), []byte(pattern))
		s.exact[string(v.text)] = true
		return err
	}
	return nil
}

// finish sorts the ranges and drops those that lie inside another.
func (s *set) finish() {
	slices.SortFunc(s.prefixes, netip.Prefix.Compare)
	kept := s.prefixes[:0]
	for _, p := range s.prefixes {
		if len(kept) == 0 || !kept[len(kept)-1].Overlaps(p) {
			kept = append(kept, p)
		}
	}
	s.prefixes = kept
}
