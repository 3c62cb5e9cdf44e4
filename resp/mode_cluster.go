package resp

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/redcon"

	"limitd/internal/base/shards"
	"limitd/internal/syntax"
	"limitd/internal/wire"
)

// group is a shard as a cluster client sees it.
type group struct {
	id      string
	slots   shards.Range
	members []member // the master first
}

type topology []group

// find returns the first member for which is holds, and its group. That is nil if there is none.
func (all topology) find(is func(member) bool) (member, *group) {
	for _, g := range all {
		if i := slices.IndexFunc(g.members, is); i >= 0 {
			return g.members[i], &g
		}
	}
	return member{}, nil
}

func (c *client) topology(clusterID string) topology {
	if c.front != nil {
		return c.front.topology(c.portState())
	}
	return topology{{fmt.Sprintf("%x", sha1.Sum([]byte(clusterID))), shards.All, masterFirst(c.srv.members(Cluster, c.laddr))}}
}

// inCluster makes a command that only a cluster listener has.
func inCluster(run func(*client, []byte, [][]byte) []byte) func(*client, []byte, [][]byte) []byte {
	return func(c *client, dst []byte, args [][]byte) []byte {
		if c.mode != Cluster {
			return noCluster(c, dst, args)
		}
		return run(c, dst, args)
	}
}

func acknowledge(_ *client, dst []byte, _ [][]byte) []byte { return redcon.AppendOK(dst) }

// redisCluster is CLUSTER.
func redisCluster(c *client, dst []byte, args [][]byte) []byte {
	if wire.Is(args[1], "keyslot") && len(args) == 3 {
		return wire.AppendInt(dst, int64(shards.Slot(args[2])))
	}
	status := c.srv.svc.Status()
	all := c.topology(status.ClusterID)
	self, own := all.find(func(m member) bool { return m.self })
	var lines []string
	for _, g := range all {
		lines = append(lines, g.nodeLines(status.Term)...)
	}
	switch name := wire.Lowered(args[1]); {
	case own == nil:
		return redcon.AppendError(dst, "CLUSTERDOWN this node is not a member")
	case name == "replicas" && len(args) == 3:
		return appendStrings(dst, own.nodeLines(status.Term)[1:])
	case len(args) > 2:
	case name == "myid":
		return redcon.AppendBulkString(dst, self.id)
	case name == "myshardid":
		return redcon.AppendBulkString(dst, own.id)
	case name == "slots":
		return all.append(dst, appendSlots)
	case name == "shards":
		return all.append(dst, c.appendShard)
	case name == "nodes":
		return c.p().text(dst, strings.Join(lines, "\n")+"\n")
	case name == "info":
		return c.p().text(dst, fmt.Sprintf("cluster_state:%s\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%[2]d\r\n"+
			"cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:%d\r\ncluster_size:%d\r\n"+
			"cluster_current_epoch:%d\r\ncluster_my_epoch:%[5]d\r\n", []string{"ok", "fail"}[oneIf(status.LeaderID == "")], shards.Slots, len(lines), len(all), status.Term))
	}
	return redcon.AppendError(dst, "ERR unknown subcommand or wrong number of arguments for '"+syntax.Quoted(args[1])+
		"'. limitd has CLUSTER INFO, KEYSLOT, MYID, MYSHARDID, NODES, REPLICAS, SHARDS and SLOTS")
}

func (all topology) append(dst []byte, appendGroup func([]byte, group) []byte) []byte {
	dst = redcon.AppendArray(dst, len(all))
	for _, g := range all {
		dst = appendGroup(dst, g)
	}
	return dst
}

func (g group) appendRange(dst []byte) []byte {
	return wire.AppendInt(wire.AppendInt(dst, int64(g.slots.Start)), int64(g.slots.End-1))
}

// appendSlots gives each node three elements, because go-redis 8 refuses Redis 7's fourth.
func appendSlots(dst []byte, g group) []byte {
	all := slices.DeleteFunc(g.members, func(m member) bool { return m.down && !m.leader })
	dst = redcon.AppendArray(dst, 2+len(all))
	dst = g.appendRange(dst)
	for _, m := range all {
		dst = redcon.AppendBulkString(appendIntPair(redcon.AppendArray(dst, 3), m.host, int64(m.port)), m.id)
	}
	return dst
}

func (c *client) appendShard(dst []byte, g group) []byte {
	all, secure := g.members, c.srv.cfg.TLS != nil && c.front == nil
	dst = redcon.AppendBulkString(c.p().mapOf(dst, 2), "slots")
	dst = g.appendRange(redcon.AppendArray(dst, 2))
	dst = redcon.AppendArray(redcon.AppendBulkString(dst, "nodes"), len(all))
	for i, m := range all {
		dst = appendIntPair(appendPair(c.p().mapOf(dst, 7), "id", m.id), []string{"port", "tls-port"}[oneIf(secure)], int64(m.port))
		dst = appendPair(appendPair(appendPair(dst, "ip", m.host), "endpoint", m.host), "role", []string{"master", "replica"}[min(i, 1)])
		dst = appendPair(appendIntPair(dst, "replication-offset", int64(m.applied)), "health", []string{"online", "failed"}[oneIf(m.down)])
	}
	return dst
}

func (g group) nodeLines(term uint64) (lines []string) {
	all := g.members
	for i, m := range all {
		flags, master, state := "slave", all[0].id, "connected"
		if i == 0 {
			flags, master, state = "master", "-", "connected "+g.slots.String()
		} else if m.down {
			flags, state = "slave,fail", "disconnected"
		}
		if m.self {
			flags = "myself," + flags
		}
		lines = append(lines, fmt.Sprintf("%s %s@%d %s %s 0 0 %d %s", m.id, m.address(), m.port, flags, master, term, state))
	}
	return lines
}
