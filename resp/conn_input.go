package resp

import (
	"sync"
	"time"

	"limitd/internal/base/buffers"
	"limitd/internal/wire"
	"limitd/limiter"
)

// readSize is what one read takes at most: a few hundred commands of a pipeline.
const readSize = 16 << 10

// keepSize is the size above which a buffer is not kept for the next chunk.
const keepSize = 64 << 10

// Replies are written before their batch ends once they exceed flushSize bytes.
const flushSize = 64 << 10

// chunkSize is the size of commands above which a chunk ends. With one more command or
// transaction of the largest size, it must fit the 4 MiB that a follower can forward at once.
const chunkSize = 256 << 10

// Replies are also written after more than slowMax commands that read state or the cluster.
const slowMax = 16

// scratch holds the buffers that a connection needs while it works on a chunk, which is one batch
// of commands. It goes back to a pool while the connection waits for input. Between chunks, only
// the read buffer has content, which may be the beginning of a command.
type scratch struct {
	in    []byte // read buffer
	r, w  int    // in[r:w], the window, has been read but not yet parsed
	spare []byte // its own buffer, while in is that of a large half-sent command

	parser   wire.Parser
	args     [][]byte
	repeat   repeat
	more     [][]byte // further keys of calls
	chunk    limiter.Chunk
	calls    calls
	pending  []pending
	deferred []queued
	literals []byte // replies that wait for the calls before them
	out      []byte
	session  []byte // memory of describeSession
}

// settled forgets what was answered.
func (s *scratch) settled() {
	s.chunk.Reset()
	s.pending = s.pending[:0]
	s.literals = s.literals[:0]
	s.deferred = nil
	clear(s.more)
	s.more = s.more[:0]
}

// drop forgets everything that was not written.
func (s *scratch) drop() {
	s.settled()
	s.out = s.out[:0]
}

// keys copies a list of keys, whose bytes stay where they are, because the next
// command will overwrite the list.
func (s *scratch) keys(keys [][]byte) [][]byte {
	from := len(s.more)
	s.more = append(s.more, keys...)
	return s.more[from:len(s.more):len(s.more)]
}

// room returns the free part of the read buffer, after moving the unparsed bytes to its front.
// If one command fills the buffer, room grows it up to max bytes. It returns nil if the memory
// budget mem does not allow that.
func (s *scratch) room(max int, mem *buffers.Share) []byte {
	if s.r > 0 {
		left := s.in[s.r:s.w]
		if len(s.in) > readSize && len(left) < readSize {
			if s.in = s.spare; s.in == nil {
				s.in = make([]byte, readSize)
			}
			s.spare = nil
		}
		s.w = copy(s.in, left)
		s.r = 0
	}
	if s.w == len(s.in) {
		size := min(2*len(s.in), max)
		if !mem.Hold(s.parser.Memory(size)) {
			return nil
		}
		in := make([]byte, size)
		copy(in, s.in)
		if len(s.in) == readSize {
			s.spare = s.in
		}
		s.in = in
	} else if len(s.in) == readSize {
		mem.Hold(0)
	}
	return s.in[s.w:]
}

func newScratch(b wire.Bounds) *scratch {
	s := &scratch{in: make([]byte, readSize), parser: wire.Parser{Bounds: b}}
	s.parser.Begin()
	return s
}

// pool hands out scratches.
type pool struct {
	p      sync.Pool
	bounds wire.Bounds
}

func (p *pool) get() *scratch {
	if s, _ := p.p.Get().(*scratch); s != nil {
		return s
	}
	return newScratch(p.bounds)
}

// put returns a scratch to the pool, and drops buffers that have grown large.
func (p *pool) put(s *scratch) {
	s.r, s.w = 0, 0
	s.parser.Begin()
	s.drop()
	if s.spare != nil {
		s.in, s.spare = s.spare, nil
	}
	if len(s.in) != readSize {
		s.in = make([]byte, readSize)
	}
	if cap(s.out) > keepSize {
		s.out = nil
	}
	if cap(s.literals) > keepSize {
		s.literals = nil
	}
	if cap(s.chunk.Calls) > keepSize/128 {
		s.chunk = limiter.Chunk{}
	}
	if cap(s.pending) > keepSize/16 {
		s.pending = nil
	}
	if cap(s.args) > keepSize/64 {
		s.args = nil
		s.parser.Shrink()
	}
	if cap(s.more) > keepSize/64 {
		s.more = nil
	}
	p.p.Put(s)
}

// largeHalf is the length above which a half-sent command keeps its read buffer.
const largeHalf = 4 << 10

// wholeWithin is how long a client may take to finish a large command, which uses shared memory meanwhile.
const wholeWithin = 60 * time.Second

// half is a command of which more must come, while its connection waits. It takes
// about as much memory as was sent: the scratch goes back to the pool meanwhile.
type half struct {
	in     []byte // what was sent; the first byte is the first of the command
	own    bool   // in is a read buffer, with room behind it
	parser wire.Parser
}

// park moves the unparsed bytes and the parser's state into h, and resets the scratch.
func (s *scratch) park(h *half) {
	window := s.in[s.r:s.w]
	h.own = len(window) > largeHalf
	if h.own {
		n := copy(s.in, window)
		h.in = s.in[:n]
		s.in, s.spare = s.spare, nil
	} else {
		h.in = append([]byte(nil), window...)
	}
	h.parser.CopyFrom(&s.parser)
	s.r, s.w = 0, 0
	s.parser.Begin()
}

// resume undoes park.
func (s *scratch) resume(h *half) {
	s.parser.CopyFrom(&h.parser)
	h.parser.Shrink()
	if h.own {
		s.spare, s.in = s.in, h.in[:cap(h.in)]
		s.r, s.w = 0, len(h.in)
	} else {
		s.r, s.w = 0, copy(s.in, h.in)
	}
	h.in = nil
}

// park returns the scratch to the pool while the connection waits for its client. It reports false if
// the incomplete command exceeds the memory budget.
func (c *conn) park() bool {
	s := c.s
	if s.r < s.w {
		s.park(&c.half)
	}
	c.srv.pool.put(s)
	c.s = nil
	return c.in.Hold(c.half.parser.Memory(cap(c.half.in)))
}

// setDeadline sets until when the next bytes must come.
func (c *conn) setDeadline() {
	idle, large := c.srv.cfg.IdleTimeout, c.s != nil && c.s.w-c.s.r > largeHalf
	if c.subs.only || c.link.Load() != nil { // a subscriber may stay silent, as in Redis, and so may a proxy's warm connection
		idle = 0
	}
	if !large {
		c.whole = time.Time{}
	}
	if !large && idle == 0 {
		if c.timed {
			c.timed = false
			c.nc.SetReadDeadline(time.Time{})
		}
		return
	}
	now := time.Now()
	if large && c.whole.IsZero() {
		c.whole = now.Add(c.srv.wholeWithin)
	}
	until := c.whole
	if by := now.Add(idle); idle > 0 && (until.IsZero() || by.Before(until)) {
		until = by
	}
	c.timed = true
	c.nc.SetReadDeadline(until)
}
