package resp

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/internal/wire"
)

// clientCommands are CLIENT and its subcommands.
func clientCommands() []*command {
	onOff := []argument{{name: "enabled", kind: "oneof", oneOf: []argument{
		{name: "on", kind: "pure-token", token: "ON"}, {name: "off", kind: "pure-token", token: "OFF"}}}}
	const flags = "noscript loading stale fast"
	const admin = "admin noscript loading stale"
	text := func(name, token string) argument {
		return argument{name: name, kind: "string", token: token, optional: token != ""}
	}
	client := &command{name: "client", arity: -2, summary: "Commands about connections.", later: []string{"pause", "unpause", "unblock"}, subs: []*command{
		{name: "client|id", arity: 2, run: clientID, flags: flags, summary: "Returns the id of the connection."},
		{name: "client|getname", arity: 2, run: clientGetName, flags: flags, summary: "Returns the name of the connection."},
		{name: "client|setname", arity: 3, run: clientSetName, flags: flags, summary: "Names the connection.",
			args: []argument{text("connection-name", "")}},
		{name: "client|setinfo", arity: 4, run: clientSetInfo, flags: flags, summary: "Sets the client library's LIB-NAME or LIB-VER.",
			args: []argument{text("attr", ""), text("value", "")}},
		{name: "client|info", arity: 2, run: clientInfo, flags: flags, summary: "Describes the connection."},
		{name: "client|list", arity: -2, run: clientList, settles: true, flags: admin, summary: "Describes all connections, those of a type, or those with some ids.",
			args: []argument{text("client-type", "TYPE"), {name: "client-id", kind: "integer", token: "ID", optional: true, multiple: true}}},
		{name: "client|kill", arity: -3, run: clientKill, settles: true, needs: MayAdmin, flags: admin,
			summary: "Ends the connection from an address, or those that meet all filters.",
			args: []argument{{name: "filter", kind: "oneof", oneOf: []argument{
				{name: "old-format", kind: "string"},
				{name: "new-format", kind: "block", multiple: true, oneOf: []argument{
					{name: "client-id", kind: "integer", token: "ID", optional: true}, text("client-type", "TYPE"), text("username", "USER"),
					text("addr", "ADDR"), text("laddr", "LADDR"), text("yes-or-no", "SKIPME"),
					{name: "maxage", kind: "integer", token: "MAXAGE", optional: true},
				}},
			}}}},
		{name: "client|reply", arity: 3, run: clientReply, inMulti: barred, flags: flags, summary: "Turns replies on, off, or skips the next.",
			args: []argument{{name: "mode", kind: "string"}}},
		{name: "client|no-evict", arity: 3, run: clientSwitch, flags: flags, summary: "Accepted; clients are never evicted.", args: onOff},
		{name: "client|no-touch", arity: 3, run: clientSwitch, flags: flags, summary: "Accepted; reading a key never changes it.", args: onOff},
		{name: "client|tracking", arity: -3, run: clientTracking, flags: flags,
			summary: "Accepted; in RESP3 every read is invalidated immediately, because values change with time.",
			args: append(onOff[:1:1], argument{name: "prefix", kind: "string", token: "PREFIX", optional: true, multiple: true},
				argument{name: "bcast", kind: "pure-token", token: "BCAST", optional: true}, argument{name: "optin", kind: "pure-token", token: "OPTIN", optional: true},
				argument{name: "optout", kind: "pure-token", token: "OPTOUT", optional: true}, argument{name: "noloop", kind: "pure-token", token: "NOLOOP", optional: true})},
		{name: "client|trackinginfo", arity: 2, run: clientTrackingInfo, flags: flags, summary: "Returns the tracking settings of the connection."},
		{name: "client|caching", arity: 3, run: clientCaching, flags: flags, summary: "Says whether the client may cache the next reply.",
			args: []argument{{name: "mode", kind: "oneof", oneOf: []argument{
				{name: "yes", kind: "pure-token", token: "YES"}, {name: "no", kind: "pure-token", token: "NO"}}}}},
		{name: "client|getredir", arity: 2, run: clientGetRedir, flags: flags, summary: "Returns 0 with CLIENT TRACKING, -1 without."},
	}}
	return grouped("connection", []*command{client})
}

// maxName bounds the names that a client gives itself, in bytes, because they
// are kept as long as the connection.
const maxName = 128

const (
	errBadName  = "ERR Client names cannot contain spaces, newlines or special characters."
	errLongName = "ERR Client names cannot be longer than 128 bytes."
)

// badName tells what is wrong with a name that a client gives itself.
func badName(b []byte) string {
	if len(b) > maxName {
		return errLongName
	}
	for _, c := range b {
		if c < '!' || c > '~' {
			return errBadName
		}
	}
	return ""
}

func clientSetName(c *client, dst []byte, args [][]byte) []byte {
	if text := badName(args[2]); text != "" {
		return redcon.AppendError(dst, text)
	}
	c.setName(string(args[2]))
	return redcon.AppendOK(dst)
}

func clientGetName(c *client, dst []byte, _ [][]byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.name == "" {
		return c.p().null(dst)
	}
	return redcon.AppendBulkString(dst, c.name)
}

// clientSetInfo is CLIENT SETINFO LIB-NAME|LIB-VER value.
func clientSetInfo(c *client, dst []byte, args [][]byte) []byte {
	at := &c.libName
	switch {
	case wire.Is(args[2], "lib-name"):
	case wire.Is(args[2], "lib-ver"):
		at = &c.libVer
	default:
		return redcon.AppendError(dst, fmt.Sprintf("ERR Unrecognized option '%s'", syntax.Quoted(args[2])))
	}
	if badName(args[3]) != "" {
		return redcon.AppendError(dst, fmt.Sprintf(
			"ERR %s cannot contain spaces, newlines or special characters, nor be longer than %d bytes.", strings.ToUpper(string(args[2])), maxName))
	}
	c.mu.Lock()
	*at = string(args[3])
	c.mu.Unlock()
	return redcon.AppendOK(dst)
}

func clientID(c *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendInt(dst, c.identity().id)
}

// clientReply is CLIENT REPLY ON|OFF|SKIP. Only ON is answered.
func clientReply(c *client, dst []byte, args [][]byte) []byte {
	switch {
	case wire.Is(args[2], "on"):
		c.mute, c.skip = false, false
		return redcon.AppendOK(dst)
	case wire.Is(args[2], "off"):
		c.mute = true
	case wire.Is(args[2], "skip"):
		c.skipNext = true
	default:
		return redcon.AppendError(dst, errSyntax)
	}
	return dst
}

// clientSwitch is for settings that are accepted because nothing follows from
// them here: nothing is evicted or touched.
func clientSwitch(c *client, dst []byte, args [][]byte) []byte {
	if !wire.Is(args[2], "on") && !wire.Is(args[2], "off") {
		return redcon.AppendError(dst, errSyntax)
	}
	return redcon.AppendOK(dst)
}

// whoAmI is ACL WHOAMI.
func whoAmI(c *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendBulkString(dst, c.userName())
}

// kind is what CLIENT LIST TYPE and CLIENT KILL TYPE tell clients apart by.
func (c *client) kind() string {
	if c.subs.all() > 0 {
		return "pubsub"
	}
	return "normal"
}

// kindOf reads a client type. Replication is not over this port, so there are no
// clients of the types master and replica.
func kindOf(b []byte) (kind, text string) {
	for _, k := range []string{"normal", "pubsub", "replica", "slave", "master"} {
		if wire.Is(b, k) {
			return k, ""
		}
	}
	return "", fmt.Sprintf("ERR Unknown client type '%s'", syntax.Quoted(b))
}

func clientInfo(c *client, dst []byte, _ [][]byte) []byte {
	return c.p().text(dst, c.line(time.Now()))
}

// clientList is CLIENT LIST [TYPE type | ID id [id …]].
func clientList(c *client, dst []byte, args [][]byte) []byte {
	wanted := func(*client) bool { return true }
	switch opts := args[2:]; {
	case len(opts) == 0:
	case wire.Is(opts[0], "type") && len(opts) == 2:
		kind, text := kindOf(opts[1])
		if text != "" {
			return redcon.AppendError(dst, text)
		}
		wanted = func(o *client) bool { return o.kind() == kind }
	case wire.Is(opts[0], "id") && len(opts) > 1:
		ids := map[int64]bool{}
		for _, arg := range opts[1:] {
			id, ok := wire.ParseInt(arg)
			if !ok {
				return redcon.AppendError(dst, "ERR Invalid client ID")
			}
			ids[id] = true
		}
		wanted = func(o *client) bool { return ids[o.identity().id] }
	default:
		return redcon.AppendError(dst, errSyntax)
	}
	var b strings.Builder
	now := time.Now()
	for _, o := range c.srv.clients() {
		if wanted(o) && c.sees(o) {
			b.WriteString(o.line(now))
		}
	}
	return c.p().text(dst, b.String())
}

// line is the client as a line of CLIENT LIST.
func (c *client) line(now time.Time) string {
	cmd, flags := "NULL", ""
	if l := c.command.Load(); l != nil {
		cmd = l.name
	}
	if c.kind() == "pubsub" {
		flags += "P"
	}
	queued := c.queuing.Load() - 1
	if queued >= 0 {
		flags += "x"
	}
	redirect := -1
	if c.tracks.Load() {
		flags += "t"
		redirect = 0
	}
	if flags == "" {
		flags = "N"
	}
	who := c.identity()
	used := max(c.used.Load(), who.used.Load())
	age, idle := now.Sub(who.since), now.Sub(c.srv.started.Add(time.Duration(used)))
	n := c.subs.count
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("id=%d addr=%s laddr=%s name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d multi=%d cmd=%s user=%s redir=%d lib-name=%s lib-ver=%s resp=%d\n",
		who.id, who.addr, c.laddr, c.name, int(age.Seconds()), int(max(0, idle).Seconds()), flags, c.db.Load(),
		n(toChannel), n(toPattern), n(toShard), queued, cmd, c.userName(), redirect, c.libName, c.libVer, c.proto.Load())
}

// killing is which clients CLIENT KILL is to end: those for which all is true.
type killing struct {
	id          int64 // 0: any, as for the empty strings
	addr, laddr string
	kind        string
	user        string
	age         time.Duration // at least
	self        bool          // even the one who asks
}

// read reads filters and their values in turn, or says what is wrong.
func (k *killing) read(s *Server, opts [][]byte) (text string) {
	for ; len(opts) > 1; opts = opts[2:] {
		value := opts[1]
		switch name := opts[0]; {
		case wire.Is(name, "id"):
			var ok bool
			if k.id, ok = wire.ParseInt(value); !ok || k.id < 1 {
				return "ERR client-id should be greater than 0"
			}
		case wire.Is(name, "type"):
			if k.kind, text = kindOf(value); text != "" {
				return text
			}
		case wire.Is(name, "addr"):
			k.addr = string(value)
		case wire.Is(name, "laddr"):
			k.laddr = string(value)
		case wire.Is(name, "user"):
			if !s.svc.Users.Has(value) {
				return fmt.Sprintf("ERR No such user '%s'", syntax.Quoted(value))
			}
			k.user = string(value)
		case wire.Is(name, "maxage"):
			n, ok := wire.ParseInt(value)
			if !ok || n < 1 || n > math.MaxInt64/int64(time.Second) {
				return "ERR maxage is not an integer or out of range"
			}
			k.age = time.Duration(n) * time.Second
		case wire.Is(name, "skipme") && wire.Is(value, "yes"):
			k.self = false
		case wire.Is(name, "skipme") && wire.Is(value, "no"):
			k.self = true
		default:
			return errSyntax
		}
	}
	if len(opts) > 0 {
		return errSyntax
	}
	return ""
}

func (k *killing) meets(o *client, now time.Time) bool {
	if o.link.Load() != nil && k.id == 0 && k.addr == "" {
		return false // a proxy's connection carries the calls of all users, so it must be named
	}
	who := o.identity()
	return (k.id == 0 || who.id == k.id) &&
		(k.addr == "" || who.addr == k.addr) &&
		(k.laddr == "" || o.laddr == k.laddr) &&
		(k.kind == "" || o.kind() == k.kind) &&
		(k.user == "" || o.userName() == k.user) &&
		now.Sub(who.since) >= k.age
}

// clientKill is CLIENT KILL addr, answered OK, or CLIENT KILL filter value …, answered
// with the number of connections that are ended.
func clientKill(c *client, dst []byte, args [][]byte) []byte {
	var k killing
	old := len(args) == 3
	if old {
		k.addr, k.self = string(args[2]), true
	} else if text := k.read(c.srv, args[2:]); text != "" {
		return redcon.AppendError(dst, text)
	}
	killed, now := int64(0), time.Now()
	for _, o := range c.srv.clients() {
		if !k.meets(o, now) || !c.sees(o) {
			continue
		}
		if o.identity() != c.identity() {
			if o.killed.Swap(true) {
				continue
			}
			o.hangUp() // its goroutine or its proxy finds out and cleans up
		} else if k.self {
			c.quit = errQuit // after the reply
		} else {
			continue
		}
		killed++
	}
	c.srv.svc.Audit(c.user(), "client kill", service.UnchangedIf(killed == 0, nil), "filter", string(bytes.Join(args[2:], []byte(" "))), "closed", killed)
	switch {
	case !old:
		return redcon.AppendInt(dst, killed)
	case killed == 0:
		return redcon.AppendError(dst, "ERR No such client")
	}
	return redcon.AppendOK(dst)
}
