package resp

import (
	"time"
)

// tally counts until the end of a chunk, so that the shared counters are touched
// once for many commands.
type tally struct {
	command  *command // which calls counts; nil: none
	calls    uint64
	commands uint64
	began    time.Duration // when the chunk was taken, since the start of the server
	errors   uint64
	bytesOut uint64
}

// countCalls adds the calls of the command that was called last to those of the chunk.
func (c *client) countCalls() {
	if t := &c.stats; t.calls > 0 {
		c.s.calls.add(t.command, t.calls)
		t.commands += t.calls
		t.calls = 0
	}
}

// count adds the tally to the server's counters.
func (c *client) count() {
	c.countCalls()
	t, n := &c.stats, c.srv.svc.Metrics
	if t.commands > 0 {
		n.Commands.Add(t.commands)
		now := time.Since(c.srv.started)
		c.used.Store(int64(now))
		c.s.calls.count(now - t.began)
		t.began = now
	}
	if t.errors > 0 {
		n.Errors.Add(t.errors)
	}
	if t.bytesOut > 0 {
		n.BytesOut.Add(t.bytesOut)
	}
	t.commands, t.errors, t.bytesOut = 0, 0, 0
}

// calls of the commands of a chunk.
type calls struct {
	of    []uint64   // by the command's index
	which []*command // that have any
	all   uint64
}

func (s *calls) add(cmd *command, n uint64) {
	for len(s.of) <= cmd.index {
		s.of = append(s.of, 0)
	}
	if s.of[cmd.index] == 0 {
		s.which = append(s.which, cmd)
	}
	s.of[cmd.index] += n
	s.all += n
}

// count adds the calls, which took d together, to what the commands cost.
func (s *calls) count(d time.Duration) {
	for _, cmd := range s.which {
		cmd.cost.Add(s.of[cmd.index], s.all, d)
		s.of[cmd.index] = 0
	}
	s.which, s.all = s.which[:0], 0
}
