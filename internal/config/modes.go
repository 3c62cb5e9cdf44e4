package config

import (
	"cmp"
	"fmt"
)

// ModeListener is a listener for the clients of Redis Cluster or Sentinel.
type ModeListener struct {
	Mode, Listen, Advertised string

	key string
}

// ModeListeners returns those that the node has. A wildcard borrows the host at which
// clients reach the node.
func (n Node) ModeListeners() (all []ModeListener) {
	for _, l := range []ModeListener{
		{"cluster", n.RedisCluster, n.RedisClusterAdvertise, "redis_cluster"}, {"sentinel", n.Sentinel, n.SentinelAdvertise, "sentinel"},
	} {
		if l.Listen == "" {
			continue
		}
		host := hostOf(l.Listen)
		if IsWildcard(l.Listen) || n.Advertise != "" {
			host = hostOf(n.Member().Resp)
		}
		l.Advertised = withPort(cmp.Or(l.Advertised, host), l.Listen)
		all = append(all, l)
	}
	return all
}

func (c *Config) validateModes(es *KeyErrors) {
	if name := c.RESP.SentinelMaster; len(name) > 64 || !hostName.MatchString(name) {
		es.add("resp.sentinel_master", "%.64q is not a name: use 1 to 64 letters, digits, _, - and .", name)
	}
	for i, n := range c.Nodes {
		key := func(name string) string { return fmt.Sprintf("node[%d].%s", i, name) }
		for _, a := range [][2]string{{"redis_cluster_advertise", n.RedisClusterAdvertise}, {"sentinel_advertise", n.SentinelAdvertise}} {
			if err := checkAdvertised(a[1]); a[1] != "" && err != nil {
				es.add(key(a[0]), "%v", err)
			}
		}
		for _, l := range n.ModeListeners() {
			switch loopback, err := CheckAddress(l.Listen); {
			case err != nil:
				es.add(key(l.key), "%v", err)
			case l.Listen == n.RESP || l.Listen == n.Peer || l.Listen == n.HTTP || n.RedisCluster == n.Sentinel:
				es.add(key(l.key), "%s is used twice: give each listener its own port", l.Listen)
			case !loopback && !c.guarded():
				es.add(key(l.key), "%s is reachable from other machines, and clients need no password: set one, or use a loopback address", l.Listen)
			}
		}
	}
}
