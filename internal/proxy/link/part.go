package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/wire"
)

// MaxParts is the most parts of one RL.RUN.
const MaxParts = 64

// Mode says how a part may use its connection.
type Mode uint8

const (
	// Shared: others need the connection, so a batch that would wait gets the outcome [WouldWait].
	Shared Mode = iota
	// MayWait: the batch may wait.
	MayWait
	// Attach: the part has no commands. Until the next RL.RUN, the connection has the session's login,
	// and takes RL.RESUME and RL.BATCH.
	Attach
	// Tie is Attach for good. The connection becomes that of an ordinary client.
	Tie
)

// Part is a batch with all that a node must know of its session.
type Part struct {
	Request
	Mode Mode

	ID    SessionID
	Token [16]byte // the session's secret
	Port  uint16   // of the client, for CLIENT LIST

	Login, Session, Queue []byte // as the replies before this batch have described them
}

// headFields is more than the fields of a head take, apart from the contents of its strings.
const headFields = 80

// Run builds the command RL.RUN heads commands left.
type Run struct {
	Left time.Duration // the Request.Left of all parts

	heads, commands []byte
	parts           int
}

// Reset removes all parts.
func (r *Run) Reset() { *r = Run{heads: r.heads[:0], commands: r.commands[:0]} }

// Fits reports whether a node would accept the command with one more part.
func (r *Run) Fits(p *Part) bool {
	head := headFields + len(p.Login) + len(p.Session) + len(p.Queue)
	return r.parts < MaxParts && len(r.heads)+head <= MaxBatch && len(r.commands)+len(p.Commands) <= MaxBatch
}

// Add copies a part.
func (r *Run) Add(p *Part) {
	b := r.heads
	for _, n := range [...]uint64{uint64(p.Mode), uint64(p.ID), uint64(p.Port), p.Number, uint64(p.Flags), uint64(p.Waited.Milliseconds()), uint64(len(p.Commands))} {
		b = binary.AppendUvarint(b, n)
	}
	for _, field := range [...][]byte{p.Token[:], p.Slot[:], p.Login, p.Session, p.Queue} {
		b = AppendField(b, field)
	}
	r.heads = b
	r.commands = append(r.commands, p.Commands...)
	r.parts++
}

// BeginsBatch reports whether b begins with RL.RUN or RL.BATCH. Tests break connections there.
func BeginsBatch(b []byte) bool {
	_, name, _ := bytes.Cut(b, []byte("\r\n"))
	return bytes.HasPrefix(b, []byte(runPrefix)) || bytes.HasPrefix(name, []byte(batchName))
}

const runPrefix = "*4\r\n$6\r\nRL.RUN\r\n"

// Append encodes the command.
func (r *Run) Append(dst []byte) []byte {
	dst = redcon.AppendBulk(append(dst, runPrefix...), r.heads)
	return appendMillis(redcon.AppendBulk(dst, r.commands), r.Left)
}

// IsRun reports whether a command has the name and the arity of RL.RUN.
func IsRun(args [][]byte) bool { return len(args) == 4 && wire.Is(args[0], "rl.run") }

var errRun = errors.New("RL.RUN takes the heads of 1 to 64 parts, their commands, and the milliseconds left")

// ParseRun reads a command for which [IsRun] holds, into the memory of parts. They alias its arguments.
func ParseRun(parts []Part, args [][]byte) ([]Part, error) {
	in, commands := Fields{Rest: args[1]}, args[2]
	left, ok := parseMillis(args[3])
	if !ok {
		return nil, errRun
	}
	for parts = parts[:0]; len(in.Rest) > 0; {
		var p Part
		p.Left = left
		p.Mode = Mode(in.Number(uint64(Tie)))
		p.ID = SessionID(in.Number(math.MaxUint64))
		p.Port = uint16(in.Number(math.MaxUint16))
		p.Number = in.Number(math.MaxInt64)
		p.Flags = Flags(in.Number(uint64(allFlags)))
		p.Waited = time.Duration(in.Number(math.MaxUint32)) * time.Millisecond
		size := in.Number(uint64(len(commands)))
		p.Commands, commands = commands[:size:size], commands[size:]
		token, slot := in.Field(), in.Field()
		p.Login, p.Session, p.Queue = in.Field(), in.Field(), in.Field()

		alone := len(parts) == 0 && len(in.Rest) == 0
		switch {
		case in.Bad, len(token) != len(p.Token), len(slot) != len(p.Slot), len(parts) == MaxParts:
			return nil, errRun
		case p.Mode != Shared && !alone, (size == 0) != (p.Mode >= Attach):
			return nil, errRun
		}
		p.Token, p.Slot = [16]byte(token), [16]byte(slot)
		parts = append(parts, p)
	}
	if len(parts) == 0 || len(commands) > 0 {
		return nil, errRun
	}
	return parts, nil
}

// Killed is the prefix of the refusal of a session that a node has ended, as by CLIENT KILL.
const Killed = "KILLED"
