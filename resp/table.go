package resp

import (
	"cmp"
	"slices"
	"strings"

	"limitd/internal/service/metrics"
	"limitd/internal/wire"
)

// command is one row of the command table: how it is executed, and what COMMAND
// and its kin tell about it. Exactly one of ask and run is set, or subs; with
// subs, run (if any) is for the name alone.
type command struct {
	name  string // lower case; of a subcommand container|sub
	arity int    // arguments with the name: exactly n, or at least -n
	usage string // the error for wrong arity; "": Redis' text

	ask     func(c *client, args [][]byte) error              // gathers a call, or says what is wrong
	run     func(c *client, dst []byte, args [][]byte) []byte // appends the reply
	settles bool                                              // run sees the effects of the calls before it
	inMulti inMulti
	subs    []*command
	later   []string // subcommands whose names are taken

	needs  Permission // see needsOf
	noAuth bool       // open to clients that have not said who they are

	flags    string                       // of COMMAND INFO, blank separated
	lastKey  int                          // 0: no keys; else keys are arguments firstKey to lastKey, -1: to the last
	firstKey int                          // 0: 1
	keyStep  int                          // 0: 1
	keysOf   func(args [][]byte) [][]byte // where they are elsewhere; nil: as lastKey says
	group    string
	since    string
	summary  string
	args     []argument

	upper  string // name in upper case
	index  int    // in the table's list of all
	reads  bool   // it has keys and changes none
	pubsub bool   // allowed while subscribed in RESP2
	cost   *metrics.Command
}

// argument of a command, as COMMAND DOCS tells it.
type argument struct {
	name, kind string // kind: key, integer, string, pattern, pure-token, oneof, block
	token      string
	value      string // what follows the token in the manual, if not the name
	optional   bool
	multiple   bool
	oneOf      []argument // of a block: its parts
}

// sub is a subcommand's own name.
func (cmd *command) sub() string {
	_, s, _ := strings.Cut(cmd.name, "|")
	return s
}

func (cmd *command) usageError() string {
	if cmd.usage != "" {
		return cmd.usage
	}
	return errArity(cmd.name)
}

// table is the command table of a server.
type table struct {
	list     []*command
	all      []*command // with the subcommands
	byName   map[string]*command
	sentinel *command    // not in list, because only one mode has it
	told     [2]rendered // in RESP2 and RESP3
}

// maxCommand is above the length of any command's name.
const maxCommand = 32

// find looks a name up in whatever case; nil if there is no such command.
func (t *table) find(name []byte) *command {
	var buf [maxCommand]byte
	if len(name) > len(buf) {
		return nil
	}
	for i, c := range name {
		buf[i] = wire.Lower(c)
	}
	return t.byName[string(buf[:len(name)])]
}

// findIn is find for the clients of a mode.
func (t *table) findIn(mode Mode, name []byte) *command {
	switch cmd := t.find(name); {
	case mode != Sentinel, cmd != nil && slices.Contains(sentinelShares, cmd.name):
		return cmd
	case wire.Is(name, "sentinel"):
		return t.sentinel
	}
	return nil
}

// newTable makes the table; traced says that RL.TRACE is in it.
func newTable(traced bool) *table {
	t := &table{byName: map[string]*command{}}
	for _, list := range [][]*command{limitCommands(), holdCommands(), leaseCommands(), drainCommands(), checkCommands(), policyCommands(), operationCommands(), keyCommands(), dataCommands(), scriptCommands(), sessionCommands(), proxyCommands(), transactionCommands(), clientCommands(), pubsubCommands(), serverCommands(), diagnosticCommands(), clusterCommands()} {
		t.list = append(t.list, list...)
	}
	if traced {
		t.list = append(t.list, traceCommand())
	}
	for _, cmd := range t.list {
		t.byName[cmd.name] = cmd
		cmd.complete()
		for _, sub := range cmd.subs {
			sub.group, sub.since = cmd.group, cmp.Or(sub.since, cmd.since)
			sub.complete()
		}
		if cmd.subs != nil {
			cmd.subs = append(cmd.subs, helpOf(cmd))
		}
		for _, each := range append([]*command{cmd}, cmd.subs...) {
			each.index = len(t.all)
			each.reads = strings.Contains(each.flags, "readonly") && (each.lastKey != 0 || each.keysOf != nil)
			t.all = append(t.all, each)
		}
	}
	t.sentinel = sentinelCommand()
	t.sentinel.index, t.all = len(t.all), append(t.all, t.sentinel)
	return t
}

// complete sets what follows from the rest.
func (cmd *command) complete() {
	cmd.upper = strings.ToUpper(cmd.name)
	cmd.needs, cmd.noAuth = needsOf(cmd), cmd.has("no_auth")
}

// has says that the command has a flag.
func (cmd *command) has(flag string) bool {
	return slices.Contains(strings.Fields(cmd.flags), flag)
}

// keys are the keys that the arguments name; none if the arguments are wrong.
func (cmd *command) keys(args [][]byte) (keys [][]byte) {
	switch {
	case cmd.keysOf != nil:
		return cmd.keysOf(args)
	case cmd.lastKey > 0:
		return args[cmd.first() : 1+cmd.lastKey]
	case cmd.keyStep > 1:
		for each := range slices.Chunk(args[cmd.first():], cmd.keyStep) {
			keys = append(keys, each[0])
		}
	case cmd.lastKey < 0:
		return args[cmd.first():]
	}
	return keys
}

// addedIn sets the first release that has a command, where that is later than the default of its group.
func (cmd *command) addedIn(release string) *command {
	cmd.since = release
	return cmd
}

// grouped sets the group of Redis commands.
func grouped(group string, list []*command) []*command {
	for _, cmd := range list {
		cmd.group, cmd.since = group, cmp.Or(cmd.since, "0.1.0")
	}
	return list
}

func limitGroup(list []*command) []*command {
	for _, cmd := range list {
		cmd.group, cmd.since = "limit", cmp.Or(cmd.since, "0.2.0")
	}
	return list
}
