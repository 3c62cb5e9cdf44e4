package resp

import (
	"fmt"

	"github.com/tidwall/redcon"

	"limitd/internal/syntax"
	"limitd/internal/wire"
)

// diagnosticCommands are those that people and tools look at a server with.
func diagnosticCommands() []*command {
	const open = "loading stale"
	event := argument{name: "event", kind: "string"}
	ofKey := func(name string, run func(*client, []byte, [][]byte) []byte, summary string) *command {
		return &command{name: "object|" + name, arity: 3, run: run, settles: true, flags: "readonly", firstKey: 2, lastKey: 2, args: keyArg, summary: summary}
	}
	list := []*command{
		{name: "slowlog", arity: -2, summary: "Accepted; no slow log is kept.", subs: []*command{
			{name: "slowlog|get", arity: -2, run: slowlogGet, flags: "admin " + open, summary: "Returns an empty list.",
				args: []argument{{name: "count", kind: "integer", optional: true}}},
			{name: "slowlog|len", arity: 2, run: zero, flags: "admin " + open, summary: "Returns 0."},
			{name: "slowlog|reset", arity: 2, run: done, flags: "admin " + open, summary: "Returns OK."},
		}},
		{name: "latency", arity: -2, summary: "Reports command latencies. No events are recorded.", subs: []*command{
			{name: "latency|latest", arity: 2, run: noElements, flags: "admin noscript " + open, summary: "Returns an empty list."},
			{name: "latency|history", arity: 3, run: noElements, flags: "admin noscript " + open, summary: "Returns an empty list.", args: []argument{event}},
			{name: "latency|reset", arity: -2, run: zero, flags: "admin noscript " + open, summary: "Returns 0.",
				args: []argument{{name: "event", kind: "string", optional: true, multiple: true}}},
			{name: "latency|histogram", arity: -2, run: latencyHistogram, settles: true, flags: "admin noscript " + open,
				summary: "Returns how many calls of each command were answered within how many µs.",
				args:    []argument{{name: "command", kind: "string", optional: true, multiple: true}}},
			{name: "latency|doctor", arity: 2, run: latencyDoctor, flags: "admin noscript " + open, summary: "Says where to look."},
			{name: "latency|graph", arity: 3, run: latencyGraph, flags: "admin noscript " + open, summary: "Says that there are no samples.", args: []argument{event}},
		}},
		{name: "memory", arity: -2, summary: "Tells memory of keys.", later: []string{"stats", "malloc-stats", "purge"}, subs: []*command{
			{name: "memory|usage", arity: -3, run: memoryUsage, settles: true, flags: "readonly", firstKey: 2, lastKey: 2,
				summary: "Returns the approximate size of a key in bytes on this node, null if it holds no state.",
				args:    []argument{keyArg[0], {name: "count", kind: "integer", token: "SAMPLES", optional: true}}},
			{name: "memory|doctor", arity: 2, run: memoryDoctor, flags: "", summary: "Says where to look."},
		}},
		{name: "object", arity: -2, summary: "Inspects a key.", subs: []*command{
			ofKey("encoding", objectEncoding, "Returns raw, null if the key holds no state on this node."),
			ofKey("freq", objectFreq, "Accepted; how often a key is used is not counted."),
			ofKey("idletime", objectIdleTime, "Returns 0, null if the key holds no state on this node."),
			ofKey("refcount", objectRefCount, "Returns 1, null if the key holds no state on this node."),
		}},
		{name: "module", arity: -2, summary: "Tells which module's commands are built in.", later: []string{"load", "loadex", "unload"}, subs: []*command{
			{name: "module|list", arity: 2, run: moduleList, flags: "admin noscript", summary: "Lists redis-cell, whose command is built in."},
		}},
		{name: "acl", arity: -2, summary: "Tells who the connection is.",
			later: []string{"cat", "deluser", "dryrun", "genpass", "getuser", "list", "load", "log", "save", "setuser", "users"}, subs: []*command{
				{name: "acl|whoami", arity: 2, run: whoAmI, flags: "noscript " + open, summary: "Returns the name of the user."},
			}},
		{name: "lolwut", arity: -1, run: lolwut, flags: "readonly fast", summary: "Returns the version.",
			args: []argument{{name: "version", kind: "integer", token: "VERSION", optional: true}}},
	}
	return grouped("server", list)
}

// memory is about the bytes of the key that args names behind a subcommand, by what this
// node holds, as SCAN is; 0 if it holds no state.
func (c *client) memory(args [][]byte) int64 {
	return c.srv.svc.Memory(c.user(), uint8(c.db.Load()), args[2])
}

// memoryUsage is MEMORY USAGE key [SAMPLES n]. A key is measured as a whole.
func memoryUsage(c *client, dst []byte, args [][]byte) []byte {
	for opts := args[3:]; len(opts) > 0; opts = opts[2:] {
		if !wire.Is(opts[0], "samples") || len(opts) == 1 {
			return redcon.AppendError(dst, errSyntax)
		}
		switch n, ok := wire.ParseInt(opts[1]); {
		case !ok:
			return redcon.AppendError(dst, errInteger)
		case n < 0:
			return redcon.AppendError(dst, errSyntax)
		}
	}
	n := c.memory(args)
	if n == 0 {
		return c.p().null(dst)
	}
	return redcon.AppendInt(dst, n)
}

func memoryDoctor(c *client, dst []byte, _ [][]byte) []byte {
	return c.p().text(dst, "limitd does not examine its memory. INFO memory shows how much the process holds, INFO limiter how much of it is the table.\n")
}

// objectEncoding and its like are what redis-cli and other tools ask about a key.
func objectEncoding(c *client, dst []byte, args [][]byte) []byte {
	if c.memory(args) == 0 {
		return c.p().null(dst)
	}
	return redcon.AppendBulkString(dst, "raw")
}

func objectFreq(c *client, dst []byte, args [][]byte) []byte {
	if c.memory(args) == 0 {
		return c.p().null(dst)
	}
	return redcon.AppendError(dst, "ERR An LFU maxmemory policy is not selected, access frequency not tracked. limitd has none, as it evicts nothing.")
}

func objectIdleTime(c *client, dst []byte, args [][]byte) []byte {
	if c.memory(args) == 0 {
		return c.p().null(dst)
	}
	return redcon.AppendInt(dst, 0)
}

func objectRefCount(c *client, dst []byte, args [][]byte) []byte {
	if c.memory(args) == 0 {
		return c.p().null(dst)
	}
	return redcon.AppendInt(dst, 1)
}

// slowlogGet is SLOWLOG GET [count].
func slowlogGet(_ *client, dst []byte, args [][]byte) []byte {
	switch {
	case len(args) > 3:
		return redcon.AppendError(dst, "ERR unknown subcommand or wrong number of arguments for 'GET'. Try SLOWLOG HELP.")
	case len(args) == 3:
		if n, ok := wire.ParseInt(args[2]); !ok || n < -1 {
			return redcon.AppendError(dst, "ERR count should be greater than or equal to -1")
		}
	}
	return redcon.AppendArray(dst, 0)
}

func latencyDoctor(c *client, dst []byte, _ [][]byte) []byte {
	return c.p().text(dst, "limitd records no latency events. LATENCY HISTOGRAM and INFO latencystats show the latencies of each command, INFO raft those of the disk.\n")
}

func latencyGraph(_ *client, dst []byte, args [][]byte) []byte {
	return redcon.AppendError(dst, fmt.Sprintf("ERR No samples available for event '%s'", syntax.Quoted(args[2])))
}

// lolwut is LOLWUT [VERSION n …].
func lolwut(c *client, dst []byte, args [][]byte) []byte {
	if len(args) > 2 && wire.Is(args[1], "version") {
		if _, ok := wire.ParseInt(args[2]); !ok {
			return redcon.AppendError(dst, errInteger)
		}
	}
	return c.p().text(dst, fmt.Sprintf("limitd ver. %s. Redis ver. %s\n", c.srv.cfg.Version, redisVersion))
}

// unsupported are commands of Redis that a person may try here, and what to do instead.
// They are not in the table, so that no tool takes them for commands of limitd. What
// clients probe a server for (SENTINEL, EVALSHA, SYNC, …) stays an unknown
// command, because they look for that very error.
var unsupported = map[string]string{
	"debug":        "ERR DEBUG is not supported by limitd: RL.CLUSTER STATUS, RL.HASH and INFO describe a node",
	"monitor":      "ERR MONITOR is not supported by limitd: INFO commandstats counts the calls of each command",
	"shutdown":     "ERR SHUTDOWN is not supported by limitd: send SIGTERM to the process, or RL.CLUSTER LEAVE to remove the node",
	"save":         "ERR SAVE is not supported by limitd, which has everything on disk before it answers: RL.SNAPSHOT SAVE writes a copy",
	"bgsave":       "ERR BGSAVE is not supported by limitd, which has everything on disk before it answers: RL.SNAPSHOT SAVE writes a copy",
	"bgrewriteaof": "ERR BGREWRITEAOF is not supported by limitd, which compacts its log automatically",
	"replicaof":    "ERR REPLICAOF is not supported by limitd: RL.CLUSTER JOIN adds a node, RL.CLUSTER REMOVE removes one",
	"slaveof":      "ERR SLAVEOF is not supported by limitd: RL.CLUSTER JOIN adds a node, RL.CLUSTER REMOVE removes one",
	"failover":     "ERR FAILOVER is not supported by limitd: RL.CLUSTER TRANSFER transfers leadership",
}

// moduleList names redis-cell, because some of its wrappers refuse to start otherwise.
func moduleList(c *client, dst []byte, _ [][]byte) []byte {
	dst = c.p().mapOf(redcon.AppendArray(dst, 1), 4)
	dst = appendIntPair(appendPair(dst, "name", "redis-cell"), "ver", 1)
	dst = appendPair(dst, "path", "")
	return redcon.AppendArray(redcon.AppendBulkString(dst, "args"), 0)
}
