package resp

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/base/buffers"
	"limitd/internal/wire"
)

// Request holds commands that another front end has received. They run in database 0, in
// a session that ends with the request.
type Request struct {
	User     *User
	Addr     string // of the client, for the audit log
	Commands [][][]byte
	Atomic   bool // run them as one transaction

	// Watch is called when a command starts to wait. Closing gone ends the wait. It may be nil.
	Watch func(gone chan<- struct{}) (stop func())
}

// MaxRequestBytes returns the size of the largest command.
func (s *Server) MaxRequestBytes() int { return s.cfg.MaxRequestBytes }

// Buffer returns a function that sets how much of resp.max_buffers its caller holds, and reports
// whether there is that much. The caller must end with 0.
func (s *Server) Buffer() (hold func(bytes int) bool) { return (&buffers.Share{Of: &s.buffers}).Hold }

// Refused logs the error of a request that has failed as a whole, if a limit is the cause.
func (s *Server) Refused(text, client string) { s.svc.Refusals.Note(text, client) }

// MayWrite reports whether a command can change anything.
func (s *Server) MayWrite(args [][]byte) bool {
	cmd := s.table.resolve(args)
	return cmd != nil && !cmd.has("readonly") && !slices.Contains([]string{"ping", "echo", "time", "info"}, cmd.name)
}

// Execute runs a request and passes its replies to deliver, in RESP2, one for each command.
// They count towards resp.max_buffers until deliver returns. If the request fails as a whole,
// deliver is not called, and the error is a reply with its prefix.
func (s *Server) Execute(req Request, deliver func(replies []byte)) error {
	if len(req.Commands) > s.cfg.MaxPipeline {
		return fmt.Errorf("ERR a request holds at most %d commands (resp.max_pipeline)", s.cfg.MaxPipeline)
	}
	out := &replyBuffer{limit: s.cfg.OutputBuffer, mem: buffers.Share{Of: &s.buffers}}
	defer out.mem.Hold(0)
	c := &client{srv: s, out: out, s: s.pool.get(), addr: req.Addr, since: time.Now(), watch: req.Watch}
	if a, err := netip.ParseAddrPort(req.Addr); err == nil {
		c.ip = a.Addr().Unmap()
	}
	c.proto.Store(2)
	c.libName = "limitd-http" // so that exposeFailedExec leaves the error with EXEC
	c.become(req.User)
	defer c.endTransaction()

	commands := req.Commands
	if req.Atomic {
		commands = slices.Concat([][][]byte{{[]byte("MULTI")}}, commands, [][][]byte{{[]byte("EXEC")}})
	}
	var in []byte
	for i, args := range commands {
		start := len(in)
		in = appendCommand(in, args)
		if req.Atomic && (i == 0 || i == len(commands)-1) {
			continue
		}
		if text := s.unfit(args, in[start:]); text != "" {
			c.answerAll(in[:start])
			in = nil
			c.switchStats(nil)
			c.stats.commands++
			c.tx.failed = true
			c.fail(text)
			c.flush()
		}
	}
	c.answerAll(in)
	s.pool.put(c.s) // not deferred: after a panic it must not be used again

	replies, err := out.replies, c.quit
	if err == nil && req.Atomic {
		replies, err = transactionReplies(replies, len(req.Commands))
	}
	if err == nil {
		deliver(replies)
	}
	return err
}

func appendCommand(dst []byte, args [][]byte) []byte {
	dst = redcon.AppendArray(dst, len(args))
	for _, arg := range args {
		dst = redcon.AppendBulk(dst, arg)
	}
	return dst
}

// answerAll answers whole commands, until their replies cannot be stored.
func (c *client) answerAll(in []byte) {
	for len(in) > 0 && c.quit == nil {
		n, _, _ := c.answer(in)
		in = in[n:]
	}
}

// resolve finds a command or its subcommand; nil if there is no such command.
func (t *table) resolve(args [][]byte) *command {
	if len(args) == 0 {
		return nil
	}
	cmd := t.find(args[0])
	if cmd != nil && cmd.subs != nil && len(args) > 1 {
		if sub := cmd.find(args[1]); sub != nil {
			return sub
		}
	}
	return cmd
}

// unfit returns the error of a command that would close a connection or that needs one, or "".
func (s *Server) unfit(args [][]byte, encoded []byte) string {
	parser := wire.Parser{Bounds: s.pool.bounds}
	parser.Begin()
	if _, _, err := parser.Next(encoded, nil); err != nil {
		return "ERR " + err.Error()
	}
	switch cmd := s.table.resolve(args); {
	case len(args) == 0:
		return "ERR the command is empty"
	case wire.Is(args[0], "post"), wire.Is(args[0], "host:"):
		return errUnknown(args)
	case cmd != nil && cmd.needsConnection():
		return fmt.Sprintf("ERR %s needs a connection and is not available over HTTP; use a Redis client", strings.ReplaceAll(cmd.upper, "|", " "))
	}
	return ""
}

// needsConnection reports whether a command reads or changes state that a connection keeps.
func (cmd *command) needsConnection() bool {
	switch cmd.name {
	case "ping", "echo":
		return false
	case "wait", "waitaof", "readonly", "readwrite", "asking", "rl.trace", "rl.snapshot|open", "rl.snapshot|read", "rl.snapshot|write":
		return true
	}
	return cmd.pubsub || cmd.group == "connection" || cmd.group == "transactions"
}

// transactionReplies takes the replies to MULTI, n commands and EXEC, and returns those inside EXEC's.
func transactionReplies(replies []byte, n int) ([]byte, error) {
	var reply redcon.RESP
	for i := range n + 2 {
		var size int
		size, reply = redcon.ReadNextRESP(replies)
		replies = replies[size:]
		if reply.Type == redcon.Error && i <= n {
			return nil, fmt.Errorf("EXECABORT Transaction discarded because of command %d: %s", i, reply.Data)
		}
	}
	if reply.Type == redcon.Error {
		return nil, errors.New(reply.String())
	}
	return reply.Data, nil
}

var errReplies = errors.New("INDOUBT the replies exceed resp.output_buffer or resp.max_buffers; commands of this request may have run")

// replyBuffer collects the replies of a request.
type replyBuffer struct {
	replies []byte
	limit   int
	mem     buffers.Share
}

func (b *replyBuffer) Write(p []byte) (int, error) {
	// A small reply is never refused, as on a connection whose client reads it.
	if size := len(b.replies) + len(p); size > b.limit || size > flushSize && !b.mem.Hold(size) {
		return 0, errReplies
	}
	b.replies = append(b.replies, p...)
	return len(p), nil
}
