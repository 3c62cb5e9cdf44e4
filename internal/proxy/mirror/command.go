package mirror

import (
	"bytes"
	"slices"
	"strings"

	"github.com/tidwall/redcon"

	"limitd/internal/store/script"
	"limitd/internal/wire"
)

// command is one command, in its own memory.
type command struct {
	raw  []byte
	args [][]byte // within raw
	name string   // in upper case, with its subcommand
	sha  string   // of the script that it runs or loads

	instead []byte // if not nil, the client gets this error, and the command does not run
}

func words(list string) []string { return strings.Split(list, ",") }

var (
	containers = words("CLIENT,SCRIPT,FUNCTION,MEMORY,OBJECT")

	// unsupported commands have no single prompt reply, or state that could not follow a switch.
	unsupported = words("SUBSCRIBE,PSUBSCRIBE,SSUBSCRIBE,UNSUBSCRIBE,PUNSUBSCRIBE,SUNSUBSCRIBE,MONITOR,SYNC,PSYNC,REPLCONF," +
		"BLPOP,BRPOP,BRPOPLPUSH,BLMOVE,BLMPOP,BZPOPMIN,BZPOPMAX,BZMPOP,XREAD,XREADGROUP,CLIENT REPLY,CLIENT TRACKING,SCRIPT DEBUG")

	// ofLogin commands change a login.
	ofLogin = words("AUTH,HELLO,SELECT,CLIENT SETNAME")

	// ofServer commands concern one server or connection, so only the first store gets them.
	ofServer = words("PING,ECHO,QUIT,RESET,WATCH,UNWATCH,WAIT,WAITAOF,READONLY,READWRITE,INFO,TIME,ROLE,COMMAND,CONFIG,CLUSTER,ACL," +
		"SCAN,KEYS,DBSIZE,RANDOMKEY,SLOWLOG,LATENCY,PUBSUB,MODULE,DEBUG,SAVE,BGSAVE,BGREWRITEAOF,LASTSAVE,SHUTDOWN,REPLICAOF,SLAVEOF," +
		"FAILOVER,SCRIPT EXISTS,SCRIPT KILL,FUNCTION LIST,FUNCTION STATS,FUNCTION KILL")

	endsTransaction = words("EXEC,DISCARD,UNWATCH,RESET")
)

func newCommand[T string | []byte](args ...T) *command {
	size := 16
	for _, arg := range args {
		size += len(arg) + 16
	}
	c := &command{raw: redcon.AppendArray(make([]byte, 0, size), len(args)), args: make([][]byte, len(args))}
	for i, arg := range args {
		c.raw = redcon.AppendBulk(c.raw, []byte(arg))
		c.args[i] = c.raw[len(c.raw)-2-len(arg) : len(c.raw)-2]
	}
	c.name = strings.ToUpper(printable(c.args[0], 32))
	if len(args) > 1 && slices.Contains(containers, c.name) {
		c.name += " " + strings.ToUpper(printable(c.args[1], 32))
	}
	if source := c.source(); source != nil {
		c.sha = script.SHA(source)
	} else if c.bySHA() {
		c.sha = wire.Lowered(c.args[1])
	}
	return c
}

// printable cuts a client's or a server's text, and makes it safe for a terminal.
func printable(text []byte, most int) string {
	return string(bytes.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text[:min(len(text), most)]))
}

// source returns the script that the command contains, or nil.
func (c *command) source() []byte {
	switch {
	case len(c.args) < 3:
		return nil
	case c.name == "EVAL", c.name == "EVAL_RO":
		return c.args[1]
	case c.name == "SCRIPT LOAD":
		return c.args[2]
	}
	return nil
}

func (c *command) bySHA() bool {
	return strings.HasPrefix(c.name, "EVALSHA") && len(c.args) > 2 && len(c.args[1]) == 40
}

func (c *command) runsScript() bool {
	return strings.HasPrefix(c.name, "EVAL") || strings.HasPrefix(c.name, "FCALL")
}

func (c *command) isMirrored() bool {
	return !slices.Contains(ofLogin, c.name) && !slices.Contains(ofServer, c.name) && !strings.HasPrefix(c.name, "CLIENT")
}

// row names the command in the report.
func (c *command) row() string {
	switch {
	case !c.runsScript() || len(c.args) < 2:
		return c.name
	case c.sha != "":
		return "script " + printable([]byte(c.sha), 12)
	}
	return "function " + printable(c.args[1], 40)
}

func (c *command) memory() int { return cap(c.raw) + 24*len(c.args) + 128 }

// invalid takes the place of a refused command. The store rejects it, and so aborts an open transaction.
var invalid = []byte("*1\r\n$4\r\nECHO\r\n")

func (c *command) refuse(text string) {
	c.raw = invalid
	c.instead = redcon.AppendError(nil, text)
}

// input is what a client has sent.
type input struct {
	buf    []byte
	parsed int
	filled bool // the last read may have left input in the socket
	parser wire.Parser
}

// A batch ends when it has reached one of these.
const (
	batchCommands = 128
	batchBytes    = 16 << 10
)

// batch returns the next whole commands. If a transaction is open, they end with it, so that a pause can begin.
func (in *input) batch(open bool) (batch []*command, err error) {
	for end := min(len(in.buf), in.parsed+batchBytes); in.parsed < end && len(batch) < batchCommands; {
		args, size, err := in.parser.Next(in.buf[in.parsed:], nil)
		if err == wire.ErrIncomplete {
			break
		}
		if err != nil {
			return batch, err
		}
		in.parsed += size
		if len(args) == 0 {
			end = min(len(in.buf), end+size)
			continue
		}
		c := newCommand(args...)
		batch = append(batch, c)
		if open && slices.Contains(endsTransaction, c.name) {
			break
		}
	}
	return batch, nil
}

// makeRoom drops what has been parsed, and leaves room for another read.
func (in *input) makeRoom() {
	rest := in.buf[in.parsed:]
	if len(rest) == 0 && cap(in.buf) > 4*batchBytes {
		in.buf = nil
		in.parser.Shrink()
	}
	room := 2 << 10
	if in.filled {
		room = max(batchBytes, len(rest))
	}
	in.buf = slices.Grow(append(in.buf[:0], rest...), room)
	in.parsed = 0
}

// continues reports whether the client's pipeline may have more commands.
func (in *input) continues() bool { return in.filled || in.parsed < len(in.buf) }
