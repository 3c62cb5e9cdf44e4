package resp

import (
	"bytes"
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/redcon"

	"limitd/internal/syntax"
	"limitd/internal/wire"
)

const slots = 16384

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
		return wire.AppendInt(dst, int64(keySlot(args[2])))
	}
	all, status := masterFirst(c.srv.members(Cluster, c.laddr)), c.srv.svc.Status()
	self := slices.IndexFunc(all, func(m member) bool { return m.self })
	switch name := wire.Lowered(args[1]); {
	case self < 0:
		return redcon.AppendError(dst, "CLUSTERDOWN this node is not a member")
	case name == "replicas" && len(args) == 3:
		return appendStrings(dst, nodeLines(all, status.Term)[1:])
	case len(args) > 2:
	case name == "myid":
		return redcon.AppendBulkString(dst, all[self].id)
	case name == "myshardid":
		return redcon.AppendBulkString(dst, fmt.Sprintf("%x", sha1.Sum([]byte(status.ClusterID))))
	case name == "slots":
		return appendSlots(dst, all)
	case name == "shards":
		return c.appendShards(dst, all)
	case name == "nodes":
		return c.p().text(dst, strings.Join(nodeLines(all, status.Term), "\n")+"\n")
	case name == "info":
		return c.p().text(dst, fmt.Sprintf("cluster_state:%s\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%[2]d\r\n"+
			"cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:%d\r\ncluster_size:1\r\n"+
			"cluster_current_epoch:%d\r\ncluster_my_epoch:%[4]d\r\n", []string{"ok", "fail"}[oneIf(status.LeaderID == "")], slots, len(all), status.Term))
	}
	return redcon.AppendError(dst, "ERR unknown subcommand or wrong number of arguments for '"+syntax.Quoted(args[1])+
		"'. limitd has CLUSTER INFO, KEYSLOT, MYID, MYSHARDID, NODES, REPLICAS, SHARDS and SLOTS")
}

// appendSlots gives each node three elements, because go-redis 8 refuses Redis 7's fourth.
func appendSlots(dst []byte, all []member) []byte {
	all = slices.DeleteFunc(all, func(m member) bool { return m.down && !m.leader })
	dst = redcon.AppendArray(redcon.AppendArray(dst, 1), 2+len(all))
	dst = wire.AppendInt(wire.AppendInt(dst, 0), slots-1)
	for _, m := range all {
		dst = redcon.AppendBulkString(appendIntPair(redcon.AppendArray(dst, 3), m.host, int64(m.port)), m.id)
	}
	return dst
}

func (c *client) appendShards(dst []byte, all []member) []byte {
	dst = redcon.AppendBulkString(c.p().mapOf(redcon.AppendArray(dst, 1), 2), "slots")
	dst = wire.AppendInt(wire.AppendInt(redcon.AppendArray(dst, 2), 0), slots-1)
	dst = redcon.AppendArray(redcon.AppendBulkString(dst, "nodes"), len(all))
	for i, m := range all {
		dst = appendIntPair(appendPair(c.p().mapOf(dst, 7), "id", m.id), []string{"port", "tls-port"}[oneIf(c.srv.cfg.TLS != nil)], int64(m.port))
		dst = appendPair(appendPair(appendPair(dst, "ip", m.host), "endpoint", m.host), "role", []string{"master", "replica"}[min(i, 1)])
		dst = appendPair(appendIntPair(dst, "replication-offset", int64(m.applied)), "health", []string{"online", "failed"}[oneIf(m.down)])
	}
	return dst
}

func nodeLines(all []member, term uint64) (lines []string) {
	for i, m := range all {
		flags, master, state := "slave", all[0].id, "connected"
		if i == 0 {
			flags, master, state = "master", "-", fmt.Sprint("connected 0-", slots-1)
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

// keySlot is the CRC-16/XMODEM of a key or its {hash tag}.
func keySlot(key []byte) uint16 {
	_, rest, _ := bytes.Cut(key, []byte("{"))
	if tag, _, closed := bytes.Cut(rest, []byte("}")); closed && len(tag) > 0 {
		key = tag
	}
	var crc uint16
	for _, b := range key {
		crc ^= uint16(b) << 8
		for range 8 {
			crc = crc<<1 ^ 0x1021*(crc>>15)
		}
	}
	return crc % slots
}
