package resp

import (
	"strconv"

	"github.com/tidwall/redcon"

	"limitd/internal/base/glob"
	"limitd/internal/wire"
	"limitd/limiter"
)

func serverCommands() []*command {
	names := []argument{{name: "command-name", kind: "string", optional: true, multiple: true}}
	const open = "loading stale"
	list := []*command{
		{name: "info", arity: -1, run: info, settles: true, flags: open, summary: "Returns information and statistics about the node.",
			args: []argument{{name: "section", kind: "string", optional: true, multiple: true}}},
		{name: "role", arity: 1, run: role, settles: true, flags: open + " fast", summary: "Returns master: every node accepts every command."},
		{name: "time", arity: 1, run: clock, settles: true, flags: open + " fast", summary: "Returns the date by cluster time: seconds and microseconds."},
		{name: "command", arity: -1, run: commandAll, flags: open, summary: "Describes all commands.", subs: []*command{
			{name: "command|count", arity: 2, run: commandCount, flags: open, summary: "Returns the number of commands."},
			{name: "command|info", arity: -2, run: commandInfo, flags: open, summary: "Describes commands.", args: names},
			{name: "command|docs", arity: -2, run: commandDocs, flags: open, summary: "Documents commands.", args: names},
			{name: "command|list", arity: -2, run: commandList, flags: open, summary: "Returns the names of commands.",
				args: []argument{{name: "filterby", kind: "string", token: "FILTERBY", optional: true}, {name: "pattern", kind: "pattern", optional: true}}},
			{name: "command|getkeys", arity: -4, run: commandGetKeys, flags: open, summary: "Returns the keys of a full command.",
				args: []argument{{name: "command", kind: "string"}, {name: "arg", kind: "string", optional: true, multiple: true}}},
		}},
		{name: "config", arity: -2, summary: "Commands about settings.", later: []string{"set", "rewrite", "resetstat"}, subs: []*command{
			{name: "config|get", arity: -3, run: configGet, flags: "admin noscript " + open, summary: "Returns settings by patterns.",
				args: []argument{{name: "parameter", kind: "string", multiple: true}}},
		}},
	}
	return grouped("server", append(list, durabilityCommands()...))
}

// settings are what CONFIG GET tells: settings of Redis that clients and tools
// ask for, as they are here. Durability is that of an append-only file that is
// synced before each answer, or for an asynchronous user soon after it.
func (s *Server) settings(async bool) [][2]string {
	fsync := "always"
	if async {
		fsync = "everysec"
	}
	return [][2]string{
		{"appendfsync", fsync},
		{"appendonly", "yes"},
		{"cluster-enabled", "no"},
		{"databases", strconv.Itoa(limiter.Namespaces)},
		{"maxclients", strconv.Itoa(s.cfg.MaxClients)},
		{"maxmemory", strconv.FormatInt(s.cfg.MaxMemory, 10)},
		{"maxmemory-policy", "noeviction"},
		{"port", strconv.Itoa(s.port(Standalone))},
		{"proto-max-bulk-len", strconv.Itoa(s.cfg.MaxArgBytes)},
		{"replica-read-only", "no"},
		{"save", ""},
		{"slave-read-only", "no"},
		{"slowlog-max-len", "0"},
		{"tcp-keepalive", strconv.Itoa(int(keepAlive.Idle.Seconds()))},
		{"timeout", strconv.Itoa(int(s.cfg.IdleTimeout.Seconds()))},
	}
}

// configGet is CONFIG GET pattern [pattern …]: each setting that a pattern matches, once.
// A setting that is named in full is answered under the name as it was written.
func configGet(c *client, dst []byte, args [][]byte) []byte {
	var found [][2]string
	for _, set := range c.srv.settings(c.srv.svc.Async(c.user())) {
		for _, pattern := range args[2:] {
			if wire.Is(pattern, set[0]) {
				set[0] = string(pattern)
			} else if !glob.Match([]byte(wire.Lowered(pattern)), []byte(set[0])) {
				continue
			}
			found = append(found, set)
			break
		}
	}
	dst = c.p().mapOf(dst, len(found))
	for _, set := range found {
		dst = appendPair(dst, set[0], set[1])
	}
	return dst
}

// role says master on every node, because every node takes every command and
// some clients refuse nodes that say otherwise. INFO's Raft section has the truth.
func role(c *client, dst []byte, _ [][]byte) []byte {
	if c.mode == Sentinel {
		return appendStrings(redcon.AppendBulkString(redcon.AppendArray(dst, 2), "sentinel"), []string{c.srv.cfg.SentinelMaster})
	}
	dst = redcon.AppendArray(dst, 3)
	dst = redcon.AppendBulkString(dst, "master")
	dst = redcon.AppendInt(dst, int64(c.srv.svc.Status().Applied))
	return redcon.AppendArray(dst, 0)
}

// clock is TIME: the date by cluster time and calendar offset, as two strings.
func clock(c *client, dst []byte, _ [][]byte) []byte {
	st := c.srv.svc.Status()
	us := (st.Time + st.Offset) / 1000
	dst = redcon.AppendArray(dst, 2)
	dst = redcon.AppendBulkInt(dst, us/1e6)
	return redcon.AppendBulkInt(dst, us%1e6)
}
