package ports

import (
	"errors"
	"net"
	"slices"
	"strings"

	"limitd/internal/base/certs"
	"limitd/internal/base/shards"
	"limitd/internal/client"
	"limitd/internal/proxy/link"
)

// directory knows where each shard is, and which cluster may serve it.
type directory struct {
	sharded bool // see proxy.Config
	newest  shards.Map
	ledTo   map[string][]int // the shards to which each target has led

	lastAt  map[string]link.History // what each target last led to
	dropped string                  // the ID of a map whose first split was cancelled, and that was then removed
}

func newDirectory(sharded bool) directory {
	return directory{sharded: sharded, ledTo: map[string][]int{}, lastAt: map[string]link.History{}}
}

// isSplit reports whether the map decides. One with a single shard does not, because it can be removed again.
func (d *directory) isSplit() bool { return len(d.newest.Shards) > 1 }

// learn takes the status of a node to which a target has led, and reports whether it was news.
func (d *directory) learn(target string, node link.Status, served link.History) (news bool) {
	d.lastAt[target] = node.History
	if d.isRemoved(node) {
		d.dropped = d.newest.ID
		d.newest = shards.Map{}
		news = true
	}
	if d.isNewer(node, served) {
		d.newest = node.Shards.Map
		news = true
	}
	if shard := d.newest.Find(node.History.String()); shard >= 0 && !slices.Contains(d.ledTo[target], shard) {
		d.ledTo[target] = append(d.ledTo[target], shard)
		news = true
	}
	return news
}

// isRemoved reports whether the proxy has missed both the cancellation of the first split and limitd shard disable.
func (d *directory) isRemoved(node link.Status) bool {
	m := &d.newest
	if len(m.Shards) != 2 || m.Step != shards.Planned || m.Find(node.History.String()) != 0 || node.Role != link.Leader {
		return false
	}
	return node.Shards == nil || node.Shards.ID != m.ID
}

func (d *directory) isNewer(node link.Status, served link.History) bool {
	m := node.Shards
	switch {
	case m == nil:
		return false
	case m.ID == d.newest.ID:
		return m.Version > d.newest.Version
	case d.isSplit(): // another deployment's
		return false
	case len(m.Shards) == 1: // it decides nothing
		return false
	case m.ID == d.dropped && m.Step == shards.Planned && m.Self != 0: // the cancelled shard still runs
		return false
	}
	for _, shard := range m.Shards {
		if slices.ContainsFunc(strings.Split(shard.Addr, ","), func(host string) bool { return d.lastAt[host] == served }) {
			return true // the served cluster has taken the name of that shard
		}
	}
	// A stranger at a reused address must not lead the proxy away from the cluster that it serves.
	return !served.Known() || node.History == served || m.Find(served.String()) >= 0
}

var (
	errNoMap    = errors.New("the node has no shard map; if that lasts, run limitd shard list")
	errNotInMap = errors.New("the map names another cluster for this shard; if it has been restored or recovered, run limitd shard repair")
)

// check returns an error if a node may serve no shard.
func (d *directory) check(node link.Status) error {
	if !d.sharded && !d.isSplit() {
		return nil
	}
	if node.Shards == nil { // it would serve every key, and so would an empty node that starts a cluster
		return errNoMap
	}
	m := &d.newest
	if !d.isSplit() {
		m = &node.Shards.Map
	}
	if m.Find(node.History.String()) < 0 {
		return errNotInMap
	}
	return nil
}

// cluster implements proxy.Port.Cluster.
func (d *directory) cluster(shard int) link.History {
	if !d.isSplit() || shard > d.newest.Last() {
		return link.History{}
	}
	return link.ParseHistory(d.newest.Shards[shard].Cluster)
}

// hosts returns a shard's addresses in the map.
func (d *directory) hosts(shard int) []string {
	if !d.isSplit() || shard > d.newest.Last() {
		return nil
	}
	return strings.Split(d.newest.Shards[shard].Addr, ",")
}

// shardsOf returns the shards of which a seed is an address. While none is known, shard 0's port watches the seed.
func (d *directory) shardsOf(seed string) (all []int) {
	for shard := range d.newest.Shards {
		if slices.Contains(d.ledTo[seed], shard) || slices.Contains(d.hosts(shard), seed) {
			all = append(all, shard)
		}
	}
	if all == nil {
		return []int{0}
	}
	return all
}

// targets returns a shard's seeds, and then its addresses in the map, which get the TLS settings of the first seed.
func (d *directory) targets(shard int, seeds []client.Target) (all []client.Target) {
	for _, seed := range seeds {
		if slices.Contains(d.shardsOf(seed.Host), shard) {
			all = append(all, seed)
		}
	}
	for _, host := range d.hosts(shard) {
		if !slices.ContainsFunc(all, func(t client.Target) bool { return t.Host == host }) {
			all = append(all, client.Target{Host: host, TLS: seeds[0].TLS})
		}
	}
	if d.sharded || d.isSplit() { // --sni is one name, and each shard may have its own
		for i, t := range all {
			name, _, _ := net.SplitHostPort(t.Host)
			all[i].TLS = certs.AlsoAccept(t.TLS, name)
		}
	}
	return all
}
