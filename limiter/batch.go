package limiter

import (
	"slices"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/forward"
)

// Chunk is a batch: the calls from one read of a connection, which are decided and answered in
// order. It belongs to that connection, which reuses its memory.
type Chunk struct {
	Calls    []Call
	Receipts *Receipts // collects those of early answers, if it is set; Reset clears the field
	Attempt  *Attempt  // set if the client numbers its batches; Reset clears the field
	Routed   bool      // its client follows redirects to other shards; Reset clears the field

	parts  []Part  // memory of the calls' Parts
	bodies []*Body // to return to the pool

	batch  forward.Batch
	local  engine.Reader
	staged staged
}

// partsKept is how many parts' memory a chunk keeps.
const partsKept = 256

// Reset empties the chunk and keeps its memory.
func (c *Chunk) Reset() {
	c.Calls, c.Receipts, c.Attempt = c.Calls[:0], nil, nil
	c.Routed = false
	for _, b := range c.bodies {
		call.Release(b)
	}
	c.bodies = slices.Delete(c.bodies, 0, len(c.bodies))
	clear(c.parts)
	if c.parts = c.parts[:0]; cap(c.parts) > partsKept {
		c.parts = nil
	}
}

// client returns the chunk's state for the sender.
func (c *Chunk) client() forward.Client {
	return forward.Client{Batch: &c.batch, Attempt: c.Attempt, Receipts: c.Receipts}
}

// retried reports whether the client will send the batch again, and so never sees these answers.
func (c *Chunk) retried() bool { return c.Attempt != nil && c.Attempt.Retry }

// NewParts returns n zeroed parts for a call, in the chunk's memory.
func (c *Chunk) NewParts(n int) []Part {
	from := len(c.parts)
	for range n {
		c.parts = append(c.parts, Part{})
	}
	return c.parts[from:len(c.parts):len(c.parts)]
}

// Add appends a zeroed call. The pointer is valid until the next Add.
func (c *Chunk) Add() *Call {
	n := len(c.Calls)
	if n < cap(c.Calls) {
		c.Calls = c.Calls[:n+1]
		c.Calls[n] = Call{}
	} else {
		c.Calls = append(c.Calls, Call{})
	}
	return &c.Calls[n]
}

// NewCommand returns the body of a Command. It is valid until the chunk is reset.
func (c *Chunk) NewCommand(name []byte, args ...[]byte) *Body {
	b := call.NewCommand()
	b.Args, c.bodies = append(append(b.Args, name), args...), append(c.bodies, b)
	return b
}

// NewCheck returns the body of a Check, without items. It is valid until the chunk is reset.
func (c *Chunk) NewCheck(policy []byte) *Body {
	c.bodies = append(c.bodies, call.NewCheck(policy))
	return c.bodies[len(c.bodies)-1]
}
