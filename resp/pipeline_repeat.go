package resp

import (
	"bytes"

	"limitd/algo"
	"limitd/internal/wire"
	"limitd/limiter"
)

// repeat remembers the bytes and the meaning of the latest command that was for one key and one
// limit. Most clients send the same command many times, with only the key changed. A command whose
// bytes before and after the key are the same needs no parsing, because only its key is new.
type repeat struct {
	cmd   *command // nil: there is none
	form  *form
	limit algo.Limit
	cost  int64
	peek  bool
	ends  [repeatBytes]byte // the bytes before the key's length, followed by those after the key
	head  int               // length of the first part of ends
	both  int               // length of both parts
}

// repeatBytes is enough for an RL.TAKE whose limit has several options.
const repeatBytes = 128

// execRepeat gathers the call of the command at the front of b, if that repeats the remembered command
// with any key. It returns the number of bytes consumed, or 0 if the command must be parsed.
func (c *client) execRepeat(b []byte) int {
	r := &c.s.repeat
	if r.cmd == nil || r.cmd != c.stats.command || !c.plain() || !bytes.HasPrefix(b, r.ends[:r.head]) {
		return 0
	}
	length, key := wire.ShortLine(b, r.head)
	end := key + length
	if key == 0 || end > len(b) || length > c.srv.svc.MaxKey() || !bytes.HasPrefix(b[end:], r.ends[r.head:r.both]) {
		return 0
	}
	c.stats.calls++
	call := c.call(r.form)
	call.Op, call.Key, call.Limit, call.Cost, call.Peek = limiter.Take, b[key:end:end], r.limit, r.cost, r.peek
	return end + r.both - r.head
}

// plain reports whether the next command needs none of exec's checks. That holds if the user has no
// restrictions, the session is not in a transaction, muted, tracking or subscribed, and the parser is
// not in the middle of a command.
func (c *client) plain() bool {
	return c.unrestricted && !c.tx.open && !c.mute && !c.skip && !c.skipNext && !c.track.on && !c.subs.only && c.s.parser.Idle()
}

// rememberRepeat stores the command that exec has just handled, if it is simple enough for
// execRepeat. raw has the command's bytes, and args point into raw.
func (c *client) rememberRepeat(raw []byte, args [][]byte) {
	s := c.s
	if len(args) < 3 || raw[0] != '*' || len(s.pending) == 0 || len(s.chunk.Calls) == 0 {
		return
	}
	call, form := &s.chunk.Calls[len(s.chunk.Calls)-1], s.pending[len(s.pending)-1].form
	if call.Op != limiter.Take || form != verdict && form != taken || call.ID != nil || call.Traced || call.Force || call.CountRefund || len(call.Key) == 0 || len(args[1]) == 0 || &call.Key[0] != &args[1][0] {
		return
	}
	// The parser accepts only one spelling of each length, so the key's offset can be computed.
	head := lineLength(len(args)) + lineLength(len(args[0])) + len(args[0]) + len("\r\n$")
	key := head - 1 + lineLength(len(call.Key))
	tail := raw[key+len(call.Key):]
	if &raw[key] != &call.Key[0] || head+len(tail) > repeatBytes {
		return
	}
	r := &s.repeat
	r.cmd, r.form, r.limit, r.cost, r.peek = c.stats.command, form, call.Limit, call.Cost, call.Peek
	r.head, r.both = head, head+len(tail)
	copy(r.ends[:], raw[:head])
	copy(r.ends[head:], tail)
}

// lineLength is that of a line that begins an array or a bulk string of n.
func lineLength(n int) int {
	length := len("$0\r\n")
	for ; n > 9; n /= 10 {
		length++
	}
	return length
}
