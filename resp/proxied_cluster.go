package resp

import (
	"crypto/sha1"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"limitd/internal/base/shards"
	"limitd/limiter"
)

// front is where limitd proxy --cluster listens for shard 0. Each further shard has the next port. Its
// clients see these ports as masters that never fail.
type front struct {
	host string
	port int
}

// parseFront returns nil for an invalid address.
func parseFront(addr string) *front {
	host, digits, _ := net.SplitHostPort(addr)
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || len(host) > 255 || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' }) {
		return nil
	}
	return &front{host, int(port)}
}

func (f *front) master(shard int) member {
	m := member{host: f.host, port: f.port + shard, leader: true}
	m.id = fmt.Sprintf("%x", sha1.Sum([]byte(m.address())))
	return m
}

// topology lists the shards in the order of their slots. v is nil for an unsharded cluster.
func (f *front) topology(v *limiter.Shard) (all topology) {
	state := shards.State{Map: shards.Map{Shards: []shards.Shard{{Slots: shards.All}}}}
	if v != nil {
		state = v.State
	}
	if state.Step == shards.Planned && state.Arriving(state.Self) { // a client comes only after the source has handed over
		state.Map = state.HandOver()
	}
	for i, s := range state.Shards {
		m := f.master(i)
		m.self = i == state.Self
		if s.Slots.Len() > 0 {
			all = append(all, group{m.id, s.Slots, []member{m}})
		}
	}
	slices.SortFunc(all, func(a, b group) int { return a.slots.Start - b.slots.Start })
	return all
}

// redirect completes the error for a key of another shard, and returns any other as it is. f may be nil.
func (f *front) redirect(text string) string {
	if !strings.HasPrefix(text, "MOVED") {
		return text
	}
	var slot, shard int
	if _, err := fmt.Sscanf(text, limiter.MovedFormat, &slot, &shard); err != nil {
		return text
	}
	if f == nil {
		return fmt.Sprintf("ERR the key belongs to shard %d; use a cluster client behind limitd proxy --cluster", shard)
	}
	return fmt.Sprintf("MOVED %d %s", slot, f.master(shard).address())
}
