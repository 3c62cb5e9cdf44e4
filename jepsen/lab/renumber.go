package lab

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
)

// Renumberer is a lab whose nodes can get other addresses; it needs Netns.
type Renumberer interface {
	// Renumber gives each of the first voters another IP address, which may have been another
	// one's, and rewrites the configurations. No node may run, and no link may be cut.
	Renumber(r *rand.Rand) error
}

func (l *lab) Renumber(r *rand.Rand) error {
	s, ok := l.net.(interface {
		renumber(ids []string, r *rand.Rand) error
	})
	if !ok {
		return fmt.Errorf("%w: addresses change only in network namespaces", ErrUnable)
	}
	var ids []string
	for _, n := range l.nodes[:l.o.Nodes] {
		ids = append(ids, n.id)
	}
	return errors.Join(s.renumber(ids, r), l.writeConfigs())
}

// unusedHost is an address that no endpoint starts with.
const unusedHost = 50

// renumber rotates the addresses of ids. Half of the time, one of them is exchanged for a free one.
func (s *namespaces) renumber(ids []string, r *rand.Rand) error {
	var pool []int
	for _, id := range ids {
		pool = append(pool, s.number(id))
	}
	if len(ids) == 1 || r.IntN(2) == 0 {
		free := unusedHost
		for slices.Contains(pool, free) {
			free++
		}
		pool = append(pool, free)
	}
	for i, id := range ids {
		s.numbers.Store(id, pool[(i+1)%len(pool)])
	}
	for _, id := range s.ends[1:] {
		err := errors.Join(within(id, "addr flush dev eth0\nneigh flush all\n", "ip", "-batch", "-"), within(id, "", "nft", "delete", "table", "ip", "clients"))
		if err != nil {
			return err
		}
	}
	return errors.Join(s.settle(), command("", "ip", "neigh", "flush", "all"))
}
