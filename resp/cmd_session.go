package resp

import (
	"fmt"

	"github.com/tidwall/redcon"

	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

func sessionCommands() []*command {
	const flags = "noscript loading stale fast"
	list := []*command{
		{name: "ping", arity: -1, run: ping, pubsub: true, flags: "fast", summary: "Returns PONG or the message.",
			args: []argument{{name: "message", kind: "string", optional: true}}},
		{name: "echo", arity: 2, run: echo, flags: "fast", summary: "Returns the message.", args: []argument{{name: "message", kind: "string"}}},
		{name: "hello", arity: -1, run: hello, inMulti: barred, flags: flags + " no_auth", summary: "Selects the protocol version.",
			args: []argument{{name: "protover", kind: "integer", optional: true},
				{name: "auth", kind: "block", token: "AUTH", optional: true, oneOf: []argument{{name: "username", kind: "string"}, {name: "password", kind: "string"}}},
				{name: "clientname", kind: "string", token: "SETNAME", optional: true}}},
		{name: "auth", arity: -2, run: authCommand, inMulti: barred, flags: flags + " no_auth", summary: "Authenticates the connection.",
			args: []argument{{name: "username", kind: "string", optional: true}, {name: "password", kind: "string"}}},
		{name: "select", arity: 2, run: selectDB, flags: "loading stale fast", summary: "Selects a namespace, 0 to 15.", args: []argument{{name: "index", kind: "integer"}}},
		{name: "quit", arity: -1, run: quit, inMulti: immediate, pubsub: true, flags: flags + " no_auth", summary: "Closes the connection."},
		{name: "reset", arity: 1, run: reset, inMulti: immediate, pubsub: true, flags: flags + " no_auth", summary: "Resets the connection."},
	}
	return grouped("connection", list)
}

// redisVersion is what clients are told they talk to. Below 8 because some
// clients then expect commands of Redis 8.
const redisVersion = "7.4.0"

// ping is PING [message]. While subscribed in RESP2 the reply has the form of a message.
func ping(c *client, dst []byte, args [][]byte) []byte {
	if c.subs.only && c.p() == 2 && len(args) <= 2 {
		dst = redcon.AppendBulkString(redcon.AppendArray(dst, 2), "pong")
		if len(args) == 1 {
			return redcon.AppendBulkString(dst, "")
		}
		return redcon.AppendBulk(dst, args[1])
	}
	switch len(args) {
	case 1:
		return append(dst, "+PONG\r\n"...)
	case 2:
		return redcon.AppendBulk(dst, args[1])
	}
	return redcon.AppendError(dst, errArity("ping"))
}

func echo(c *client, dst []byte, args [][]byte) []byte { return redcon.AppendBulk(dst, args[1]) }

// hello is HELLO [version [AUTH user password] [SETNAME name]]. The reply is in
// the new protocol; after an error nothing has changed.
func hello(c *client, dst []byte, args [][]byte) []byte {
	version, name, named, user := c.p(), "", false, c.user()
	if len(args) > 1 {
		v, ok := wire.ParseInt(args[1])
		if !ok {
			return redcon.AppendError(dst, "ERR Protocol version is not an integer or out of range")
		}
		if v != 2 && v != 3 {
			return redcon.AppendError(dst, "NOPROTO unsupported protocol version")
		}
		version = proto(v)
		for opts := args[2:]; len(opts) > 0; {
			switch {
			case wire.Is(opts[0], "auth") && len(opts) > 2:
				if user = c.login(opts[1], opts[2]); user == nil {
					return redcon.AppendError(c.begin(), errWrongPass)
				}
				opts = opts[3:]
			case wire.Is(opts[0], "setname") && len(opts) > 1:
				if text := badName(opts[1]); text != "" {
					return redcon.AppendError(dst, text)
				}
				name, named = string(opts[1]), true
				opts = opts[2:]
			default:
				return redcon.AppendError(dst, fmt.Sprintf("ERR Syntax error in HELLO option '%s'", syntax.Quoted(opts[0])))
			}
		}
	}
	if user == nil {
		return redcon.AppendError(dst, errHelloNoAuth)
	}
	c.become(user)
	c.proto.Store(uint32(version))
	if named {
		c.setName(name)
	}
	dst = version.mapOf(dst, 7-oneIf(c.mode == Sentinel))
	dst = appendPair(dst, "server", "redis")
	dst = appendPair(dst, "version", redisVersion)
	dst = redcon.AppendInt(redcon.AppendBulkString(dst, "proto"), int64(version))
	dst = redcon.AppendInt(redcon.AppendBulkString(dst, "id"), c.identity().id)
	dst = appendPair(dst, "mode", c.mode.String())
	if c.mode != Sentinel {
		dst = appendPair(dst, "role", "master")
	}
	return redcon.AppendArray(redcon.AppendBulkString(dst, "modules"), 0)
}

func selectDB(c *client, dst []byte, args [][]byte) []byte {
	n, ok := wire.ParseInt(args[1])
	switch {
	case !ok:
		return redcon.AppendError(dst, errInteger)
	case n < 0 || n >= limiter.Namespaces:
		return redcon.AppendError(dst, "ERR DB index is out of range")
	}
	c.db.Store(uint32(n))
	return redcon.AppendOK(dst)
}

func quit(c *client, dst []byte, _ [][]byte) []byte {
	c.quit = errQuit
	return redcon.AppendOK(dst)
}

func reset(c *client, dst []byte, _ [][]byte) []byte {
	c.reset()
	return append(dst, "+RESET\r\n"...)
}
