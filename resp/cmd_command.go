package resp

import (
	"strings"
	"sync"

	"github.com/tidwall/redcon"

	"limitd/internal/base/glob"
	"limitd/internal/wire"
)

// commandAll is COMMAND: one entry per command.
func commandAll(c *client, dst []byte, _ [][]byte) []byte {
	if c.mode == Cluster {
		return append(dst, c.srv.table.rendered(c.p()).routable...)
	}
	return append(dst, c.srv.table.rendered(c.p()).entries...)
}

// rendered is what COMMAND and COMMAND DOCS tell of all commands, in one protocol. It is
// long, clients ask for it at each start, and it never changes.
type rendered struct {
	once          sync.Once
	entries, docs []byte
	routable      []byte // the entries for cluster clients
}

func (t *table) rendered(p proto) *rendered {
	r := &t.told[p-2]
	r.once.Do(func() {
		r.entries = redcon.AppendArray(nil, len(t.list))
		r.routable = redcon.AppendArray(nil, len(t.list))
		r.docs = p.mapOf(nil, len(t.list))
		for _, cmd := range t.list {
			r.entries = cmd.entry(r.entries, p)
			r.routable = cmd.toldIn(Cluster).entry(r.routable, p)
			r.docs = cmd.docs(r.docs, p)
		}
	})
	return r
}

// toldIn returns a command as COMMAND describes it in a mode. Cluster clients refuse to send a command
// that they do not know unless it has a key. Such a command is never redirected, so any argument will do.
func (cmd *command) toldIn(mode Mode) *command {
	keyless := cmd.lastKey == 0 && cmd.keysOf == nil
	if mode != Cluster || !strings.HasPrefix(cmd.name, "rl.") || !keyless || cmd.arity == 1 {
		return cmd
	}
	routable := *cmd
	routable.lastKey = 1
	return &routable
}

func commandCount(c *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendInt(dst, int64(len(c.srv.table.list)))
}

// commandInfo is COMMAND INFO [name …]: one entry or null per name.
func commandInfo(c *client, dst []byte, args [][]byte) []byte {
	if len(args) == 2 {
		return commandAll(c, dst, args)
	}
	dst = redcon.AppendArray(dst, len(args)-2)
	for _, name := range args[2:] {
		if cmd := c.srv.table.findFull(name); cmd != nil {
			dst = cmd.toldIn(c.mode).entry(dst, c.p())
		} else {
			dst = c.p().null(dst)
		}
	}
	return dst
}

// commandDocs is COMMAND DOCS [name …]: a map from names to documentation,
// without the names that are unknown.
func commandDocs(c *client, dst []byte, args [][]byte) []byte {
	if len(args) == 2 {
		return append(dst, c.srv.table.rendered(c.p()).docs...)
	}
	var list []*command
	for _, name := range args[2:] {
		if cmd := c.srv.table.findFull(name); cmd != nil {
			list = append(list, cmd)
		}
	}
	dst = c.p().mapOf(dst, len(list))
	for _, cmd := range list {
		dst = cmd.docs(dst, c.p())
	}
	return dst
}

// commandList is COMMAND LIST [FILTERBY PATTERN|MODULE|ACLCAT value].
func commandList(c *client, dst []byte, args [][]byte) []byte {
	keep := func(*command) bool { return true }
	switch {
	case len(args) == 2:
	case len(args) != 5 || !wire.Is(args[2], "filterby"):
		return redcon.AppendError(dst, errSyntax)
	case wire.Is(args[3], "pattern"):
		pattern := []byte(wire.Lowered(args[4]))
		keep = func(cmd *command) bool { return glob.Match(pattern, []byte(cmd.name)) }
	case wire.Is(args[3], "module"):
		keep = func(*command) bool { return false }
	case wire.Is(args[3], "aclcat"):
		cat := "@" + wire.Lowered(args[4])
		keep = func(cmd *command) bool { return strings.Contains(" "+cmd.categories()+" ", " "+cat+" ") }
	default:
		return redcon.AppendError(dst, errSyntax)
	}
	var names []string
	for _, cmd := range c.srv.table.list {
		if keep(cmd) {
			names = append(names, cmd.name)
		}
	}
	dst = redcon.AppendArray(dst, len(names))
	for _, n := range names {
		dst = redcon.AppendBulkString(dst, n)
	}
	return dst
}

// commandGetKeys is COMMAND GETKEYS name [arg …].
func commandGetKeys(c *client, dst []byte, args [][]byte) []byte {
	args = args[2:]
	cmd := c.srv.table.find(args[0])
	if cmd != nil && cmd.subs != nil && len(args) > 1 {
		cmd = cmd.find(args[1])
	}
	switch {
	case cmd == nil:
		return redcon.AppendError(dst, "ERR Invalid command specified")
	case cmd.lastKey == 0 && cmd.keysOf == nil:
		return redcon.AppendError(dst, "ERR The command has no key arguments")
	case cmd.arity > 0 && len(args) != cmd.arity, len(args) < -cmd.arity:
		return redcon.AppendError(dst, "ERR Invalid number of arguments specified for command")
	}
	keys := cmd.keys(args)
	if keys == nil {
		return redcon.AppendError(dst, "ERR Invalid arguments specified for command")
	}
	dst = redcon.AppendArray(dst, len(keys))
	for _, k := range keys {
		dst = redcon.AppendBulk(dst, k)
	}
	return dst
}

// first is the index of the first key.
func (cmd *command) first() int {
	if cmd.lastKey == 0 {
		return 0
	}
	return max(1, cmd.firstKey)
}

// isOf says that cmd is a subcommand of the container.
func (cmd *command) isOf(container string) bool {
	rest, ok := strings.CutPrefix(cmd.name, container)
	return ok && strings.HasPrefix(rest, "|")
}

// find finds a subcommand by its own name, in whatever case.
func (cmd *command) find(name []byte) *command {
	for _, sub := range cmd.subs {
		if wire.Is(name, sub.sub()) {
			return sub
		}
	}
	return nil
}

// findFull finds a command, or a subcommand by its full name container|sub.
func (t *table) findFull(name []byte) *command {
	full := wire.Lowered(name)
	container, _, found := strings.Cut(full, "|")
	cmd := t.byName[container]
	if cmd == nil || !found {
		return cmd
	}
	for _, sub := range cmd.subs {
		if sub.name == full {
			return sub
		}
	}
	return nil
}

// entry renders the ten elements of COMMAND: name, arity, flags, first and last
// key, step, ACL categories, tips, key specifications, subcommands.
func (cmd *command) entry(dst []byte, p proto) []byte {
	dst = redcon.AppendArray(dst, 10)
	dst = redcon.AppendBulkString(dst, cmd.name)
	dst = redcon.AppendInt(dst, int64(cmd.arity))
	dst = statusSet(dst, p, cmd.flags)
	dst = redcon.AppendInt(dst, int64(cmd.first()))
	dst = redcon.AppendInt(dst, int64(cmd.lastKey))
	dst = redcon.AppendInt(dst, int64(max(oneIf(cmd.lastKey != 0), cmd.keyStep)))
	dst = statusSet(dst, p, cmd.categories())
	dst = p.set(dst, 0)
	dst = cmd.keySpecs(dst, p)
	dst = redcon.AppendArray(dst, len(cmd.subs))
	for _, sub := range cmd.subs {
		dst = sub.entry(dst, p)
	}
	return dst
}

// keySpecs renders where the keys are: from the first on, relative to it to the last.
func (cmd *command) keySpecs(dst []byte, p proto) []byte {
	if cmd.lastKey == 0 {
		return p.set(dst, 0)
	}
	flags, last := "RW access update", int64(0)
	if strings.Contains(cmd.flags, "readonly") {
		flags = "RO access"
	}
	if cmd.lastKey < 0 {
		last = -1
	} else {
		last = int64(cmd.lastKey - cmd.first())
	}
	dst = p.set(dst, 1)
	dst = p.mapOf(dst, 3)
	dst = statusSet(redcon.AppendBulkString(dst, "flags"), p, flags)
	dst = p.mapOf(redcon.AppendBulkString(dst, "begin_search"), 2)
	dst = appendPair(dst, "type", "index")
	dst = p.mapOf(redcon.AppendBulkString(dst, "spec"), 1)
	dst = appendIntPair(dst, "index", int64(cmd.first()))
	dst = p.mapOf(redcon.AppendBulkString(dst, "find_keys"), 2)
	dst = appendPair(dst, "type", "range")
	dst = p.mapOf(redcon.AppendBulkString(dst, "spec"), 3)
	dst = appendIntPair(dst, "lastkey", last)
	dst = appendIntPair(dst, "keystep", int64(max(1, cmd.keyStep)))
	return appendIntPair(dst, "limit", 0)
}

// categories are the ACL categories that follow from flags and group.
func (cmd *command) categories() string {
	var cats []string
	speed := "@slow"
	for f := range strings.FieldsSeq(cmd.flags) {
		switch f {
		case "readonly":
			cats = append(cats, "@read")
		case "write":
			cats = append(cats, "@write")
		case "admin":
			cats = append(cats, "@admin", "@dangerous")
		case "fast":
			speed = "@fast"
		}
	}
	switch cmd.group {
	case "generic":
		cats = append(cats, "@keyspace")
	case "transactions":
		cats = append(cats, "@transaction")
	case "connection":
		cats = append(cats, "@connection")
	}
	return strings.Join(append(cats, speed), " ")
}

// statusSet renders blank separated words as a set of simple strings.
func statusSet(dst []byte, p proto, words string) []byte {
	list := strings.Fields(words)
	dst = p.set(dst, len(list))
	for _, w := range list {
		dst = redcon.AppendString(dst, w)
	}
	return dst
}

// docs renders name and documentation as COMMAND DOCS does. redis-cli makes its
// hints of the arguments.
func (cmd *command) docs(dst []byte, p proto) []byte {
	dst = redcon.AppendBulkString(dst, cmd.name)
	fields := 3 + oneIf(len(cmd.args) > 0) + oneIf(len(cmd.subs) > 0)
	dst = p.mapOf(dst, fields)
	dst = appendPair(dst, "summary", cmd.summary)
	dst = appendPair(dst, "since", cmd.since)
	dst = appendPair(dst, "group", cmd.group)
	if len(cmd.args) > 0 {
		dst = appendArguments(redcon.AppendBulkString(dst, "arguments"), p, cmd.args)
	}
	if len(cmd.subs) > 0 {
		dst = p.mapOf(redcon.AppendBulkString(dst, "subcommands"), len(cmd.subs))
		for _, sub := range cmd.subs {
			dst = sub.docs(dst, p)
		}
	}
	return dst
}

func appendArguments(dst []byte, p proto, args []argument) []byte {
	dst = redcon.AppendArray(dst, len(args))
	for _, a := range args {
		flags := a.flags()
		isKey := a.kind == "key"
		dst = p.mapOf(dst, 2+oneIf(isKey)+oneIf(a.token != "")+oneIf(flags != "")+oneIf(a.oneOf != nil))
		dst = appendPair(dst, "name", a.name)
		dst = appendPair(dst, "type", a.kind)
		if isKey {
			dst = appendIntPair(dst, "key_spec_index", 0)
		}
		if a.token != "" {
			dst = appendPair(dst, "token", a.token)
		}
		if flags != "" {
			dst = statusSet(redcon.AppendBulkString(dst, "flags"), p, flags)
		}
		if a.oneOf != nil {
			dst = appendArguments(redcon.AppendBulkString(dst, "arguments"), p, a.oneOf)
		}
	}
	return dst
}

func (a *argument) flags() string {
	switch {
	case a.optional && a.multiple:
		return "optional multiple"
	case a.optional:
		return "optional"
	case a.multiple:
		return "multiple"
	}
	return ""
}

// synopsis is the argument as a usage line writes it.
func (a *argument) synopsis() string {
	s := "<" + a.name + ">"
	switch {
	case a.kind == "block":
		var parts []string
		for _, o := range a.oneOf {
			parts = append(parts, o.synopsis())
		}
		s = strings.Join(parts, " ")
	case a.oneOf != nil:
		var alt []string
		for _, o := range a.oneOf {
			alt = append(alt, o.synopsis())
		}
		s = strings.Join(alt, "|")
	case a.kind == "pure-token":
		s = a.token
	case a.token != "":
		s = a.token + " " + s
	}
	if a.multiple {
		s += " ..."
	}
	if a.optional {
		s = "[" + s + "]"
	}
	return s
}

// helpOf makes the HELP of a container: a line for each subcommand, and one
// that says what it is for.
func helpOf(cmd *command) *command {
	lines := []string{cmd.upper + " <subcommand> [<arg> ...]. Subcommands are:"}
	for _, sub := range cmd.subs {
		line := strings.ToUpper(sub.sub())
		for _, a := range sub.args {
			line += " " + a.synopsis()
		}
		lines = append(lines, line, "    "+sub.summary)
	}
	name := cmd.name + "|help"
	return &command{
		name: name, upper: strings.ToUpper(name), arity: 2, flags: "loading stale", group: cmd.group, since: cmd.since,
		summary: "Lists the subcommands.",
		run: func(_ *client, dst []byte, _ [][]byte) []byte {
			dst = redcon.AppendArray(dst, len(lines))
			for _, l := range lines {
				dst = redcon.AppendString(dst, l)
			}
			return dst
		},
	}
}

// CommandNames returns the names of all commands, in lower case and without subcommands.
func CommandNames() (names []string) {
	for _, cmd := range newTable(false).list {
		names = append(names, cmd.name)
	}
	return names
}
