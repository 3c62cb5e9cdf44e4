package resp

import (
	"crypto/sha1"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"limitd/internal/base/shards"
	"limitd/limiter"
)

// front is where limitd proxy --cluster listens for shard 0. Each further shard has the next port. Its
// clients see these ports as masters that never fail.
type front struct {
	host   string
	port   int
	others *sync.Map // the port of each shard whose own was taken; all links of a proxy share it
}

// noteFront reads the last argument of RL.LINK. It returns nil if that is empty or invalid.
func (p *proxyRecord) noteFront(text string) *front {
	addr, exceptions, _ := strings.Cut(text, " ")
	host, digits, _ := net.SplitHostPort(addr)
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || len(host) > 255 || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' }) {
		return nil
	}
	for exception := range strings.FieldsSeq(exceptions) {
		var shard uint8
		var other uint16
		if _, err := fmt.Sscanf(exception, "%d=%d", &shard, &other); err != nil {
			return nil
		}
		p.otherPorts.Store(int(shard), int(other))
	}
	return &front{host, int(port), &p.otherPorts}
}

func (f *front) master(shard int) member {
	m := member{host: f.host, port: f.port + shard, leader: true}
	if port, ok := f.others.Load(shard); ok {
		m.port = port.(int)
	}
	m.id = fmt.Sprintf("%x", sha1.Sum([]byte(m.address())))
	return m
}

// portState returns the map as seen from the port that the client uses. An unsharded cluster is a single shard.
func (c *client) portState() shards.State {
	state := shards.State{Map: shards.Map{Shards: []shards.Shard{{Slots: shards.All}}}}
	if v := c.srv.svc.Shard(); v != nil {
		state = v.State
	}
	if shard, ok := c.standsInFor(); ok {
		state.Self = shard
	}
	return state
}

// topology lists the shards in the order of their slots.
func (f *front) topology(state shards.State) (all topology) {
	for i, s := range state.Shards {
		m := f.master(i)
		m.self = i == state.Self
		all = append(all, group{m.id, s.Slots, []member{m}})
	}
	if state.Step == shards.Planned {
		// The source may already redirect to the new shard. ioredis and Lettuce would close their connection to it if it
		// were missing here, and resend or fail the calls that wait on it. CLUSTER SLOTS can list it only as a replica.
		source, added := &all[state.Source], all[state.Last()].members[0]
		added.leader = false
		source.members = append(source.members, added)
	}
	all = slices.DeleteFunc(all, func(g group) bool { return g.slots.Len() == 0 })
	slices.SortFunc(all, func(a, b group) int { return a.slots.Start - b.slots.Start })
	return all
}

func isRedirect(text string) bool { return strings.HasPrefix(text, "MOVED") }

// redirect completes the error for a key of another shard, and returns any other as it is. f may be nil.
func (f *front) redirect(text string) string {
	if !isRedirect(text) {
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
