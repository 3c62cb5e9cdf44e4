package resp

import (
	"strconv"

	"github.com/tidwall/redcon"

	"limitd/internal/store/data"
	"limitd/internal/wire"
	"limitd/limiter"
)

var (
	keyArg  = []argument{{name: "key", kind: "key"}}
	keyArgs = []argument{{name: "key", kind: "key", multiple: true}}
)

func keyCommands() []*command {
	flushArgs := []argument{{name: "flush-type", kind: "oneof", optional: true, oneOf: []argument{
		{name: "async", kind: "pure-token", token: "ASYNC"}, {name: "sync", kind: "pure-token", token: "SYNC"}}}}
	list := []*command{
		{name: "del", arity: -2, ask: keyed(limiter.Reset, number), flags: "write", lastKey: -1, args: keyArgs,
			summary: "Deletes keys."},
		{name: "unlink", arity: -2, ask: keyed(limiter.Reset, number), flags: "write fast", lastKey: -1, args: keyArgs,
			summary: "Deletes keys."},
		{name: "exists", arity: -2, ask: keyed(limiter.Exists, number), flags: "readonly fast", lastKey: -1, args: keyArgs,
			summary: "Returns how many of the keys hold state."},
		{name: "type", arity: 2, ask: keyed(limiter.Type, kind), flags: "readonly fast", lastKey: 1, args: keyArg,
			summary: "Returns limit, string, hash, set, zset, list or none."},
		{name: "ttl", arity: 2, ask: keyed(limiter.TTL, seconds), flags: "readonly fast", lastKey: 1, args: keyArg,
			summary: "Returns the seconds until the key expires."},
		{name: "pttl", arity: 2, ask: keyed(limiter.TTL, millis), flags: "readonly fast", lastKey: 1, args: keyArg,
			summary: "Returns the milliseconds until the key expires."},
		{name: "scan", arity: -2, run: scan, settles: true, flags: "readonly", summary: "Iterates over the keys that hold state on this node.",
			args: []argument{{name: "cursor", kind: "integer"}, {name: "pattern", kind: "pattern", token: "MATCH", optional: true},
				{name: "count", kind: "integer", token: "COUNT", optional: true}, {name: "type", kind: "string", token: "TYPE", optional: true}}},
		{name: "dbsize", arity: 1, run: dbsize, settles: true, flags: "readonly fast", summary: "Returns the number of keys that hold state on this node."},
		{name: "flushdb", arity: -1, ask: flush(limiter.Flush), needs: MayAdmin, flags: "write", args: flushArgs, summary: "Deletes all keys of the selected namespace."},
		{name: "flushall", arity: -1, ask: flush(limiter.FlushAll), needs: MayAdmin, flags: "write", args: flushArgs, summary: "Deletes all keys of all namespaces."},
	}
	for _, cmd := range list {
		if cmd.lastKey != 0 || cmd.name == "scan" {
			cmd.needs = needsOf(cmd) | MayData
		}
	}
	return grouped("generic", list)
}

// keyed makes a command whose arguments are all keys of one call.
func keyed(op limiter.Op, f *form) func(*client, [][]byte) error {
	return func(c *client, args [][]byte) error {
		keys := args[1:]
		if err := c.srv.svc.CheckKeys(keys...); err != nil {
			return err
		}
		call := c.call(f)
		call.Op, call.Key, call.More = op, keys[0], c.s.keys(keys[1:])
		return nil
	}
}

// flush makes FLUSHDB or FLUSHALL [ASYNC|SYNC]. Both are done when answered.
func flush(op limiter.Op) func(*client, [][]byte) error {
	return func(c *client, args [][]byte) error {
		if len(args) > 2 || len(args) == 2 && !wire.Is(args[1], "async") && !wire.Is(args[1], "sync") {
			return errSyntaxOf
		}
		c.call(okay).Op = op
		return nil
	}
}

// dbsize is DBSIZE: the user's keys of the namespace that hold state on this node.
func dbsize(c *client, dst []byte, _ [][]byte) []byte {
	n, err := c.srv.svc.Count(c.user(), uint8(c.db.Load()))
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	return redcon.AppendInt(dst, int64(n))
}

// scan is SCAN cursor [MATCH pattern] [COUNT n] [TYPE type]: keys of the
// namespace on this node. A cursor is good on every node.
func scan(c *client, dst []byte, args [][]byte) []byte {
	cursor, ok := wire.ParseUint(args[1])
	if !ok {
		return redcon.AppendError(dst, "ERR invalid cursor")
	}
	options, problem := data.ParseScan(args[2:])
	if problem != "" {
		return redcon.AppendError(dst, problem)
	}
	keys, next, err := c.srv.svc.Scan(c.user(), uint8(c.db.Load()), cursor, options.Count)
	if err != nil {
		return redcon.AppendError(dst, refusal(err))
	}
	n := 0
	for _, k := range keys {
		if options.Matches(k) && (options.Type == nil || wire.Is(options.Type, c.srv.svc.TypeOf(uint8(c.db.Load()), k))) {
			keys[n] = k
			n++
		}
	}
	dst = redcon.AppendArray(dst, 2)
	dst = redcon.AppendBulkString(dst, strconv.FormatUint(next, 10))
	dst = redcon.AppendArray(dst, n)
	for _, k := range keys[:n] {
		dst = redcon.AppendBulk(dst, k)
	}
	return dst
}
