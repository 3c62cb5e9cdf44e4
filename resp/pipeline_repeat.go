package resp

import (
	"bytes"

	"limitd/algo"
	"limitd/limiter"
	"limitd/resp/internal/wire"
)

// repeat is the latest call for one key under one limit, by its bytes. Most clients send the
// same again and again and only the key is another: what begins and ends as it did means the
// same, so nothing but the key is read. Any other command is parsed.
type repeat struct {
	cmd   *command // nil: there is none
	form  *form
	limit algo.Limit
	cost  int64
	peek  bool
	ends  [repeatBytes]byte // what stands before the length of the key, and then what stands behind the key
	head  int               // length of the former
	both  int               // of both
}

// repeatBytes is for what is as long as RL.TAKE with a limit of several options.
const repeatBytes = 128

// again takes the command at the front of b if it is a repetition, and gathers its call. It
// returns the bytes taken, 0: it must be parsed.
func (c *client) again(b []byte) int {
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

// plain says that nothing is special about the session's next command: it may be sent, is
// answered, nobody is told of it, and it begins where the parser is.
func (c *client) plain() bool {
	return c.free && !c.tx.open && !c.mute && !c.skip && !c.skipNext && !c.track.on && !c.subs.only && c.s.parser.Idle()
}

// remember notes the command that was just executed, if it was gathered as a call that again
// can take. raw are its bytes, and args point into them.
func (c *client) remember(raw []byte, args [][]byte) {
	s := c.s
	if len(args) < 3 || raw[0] != '*' || len(s.pending) == 0 || len(s.chunk.Calls) == 0 {
		return
	}
	call, form := &s.chunk.Calls[len(s.chunk.Calls)-1], s.pending[len(s.pending)-1].form
	if call.Op != limiter.Take || form != verdict && form != taken || call.ID != nil || call.Traced || call.Force || call.CountRefund || len(call.Key) == 0 || len(args[1]) == 0 || &call.Key[0] != &args[1][0] {
		return
	}
	// Lengths are written in one way only, so their own lengths tell where the key is.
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
