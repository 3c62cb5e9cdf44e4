package limiter

import (
	"slices"

	"limitd/algo"
	"limitd/internal/txn"
)

// MaxParts is the most limits of one TakeAll.
const MaxParts = 32

// NoKey is TTL's N for a key that holds no state.
const NoKey = -2

// Namespaces is the number of namespaces (SELECT 0 to 15).
const Namespaces = 16

// Call is one request and its answer. Key, More and Limit must stay valid until
// Do returns.
type Call struct {
	Op          Op
	NS          uint8
	CountRefund bool // Take with a negative Cost: N = the units that were refunded
	Force       bool // Take, TakeAll: record the cost even past the limit
	Key         []byte
	More        [][]byte // further keys of Reset and Exists
	Limit       algo.Limit
	Cost        int64
	Peek        bool   // Take, TakeAll: say whether Cost would pass, and charge nothing
	Parts       []Part // of TakeAll, at most MaxParts of different records; the answer of List
	Traced      bool   // Take, TakeAll: Origin is asked for
	ID          []byte // Take, TakeAll: what is charged under it is charged once, see id.go; empty: none
	Tag         uint64 // by which traces name the call; 0: none
	Owner       Owner  // of ID and Body.Hold
	Body        *Body  // of Exec, Command, Settle, Check and Lease; optional for Take and TakeAll

	Status   Status       // OK, or why there is no answer
	Detail   string       // a more specific text for Status; see ErrorText
	Verdict  algo.Verdict // of Take; of TakeAll Allowed, and the longest RetryAfter
	At       int64        // Take, TakeAll: cluster time of the decision, ns
	Origin   *Origin      // if Traced
	Repeated bool         // the answer is that of an earlier call with this ID
	N        int64        // of the other ops; of TakeAll which part denied with that wait, -1: none

	hash    uint64 // of Key, by the table that the task names
	idHash  uint64 // of ID
	changes bool   // its answer depends on an entry of its own being committed

	deniedLocally bool   // from this node's state; cleared when it is counted
	undecodable   bool   // another node forwarded it, and this one does not understand it
	paid          uint32 // for traces: the parts that a retry did not charge again
}

func (c *Call) fail(s Status, text string) { c.Status, c.Detail = s, text }

// ErrorText is the error of a failed call as it goes to the client, with its prefix.
func (c *Call) ErrorText() string {
	if c.Detail != "" {
		return c.Detail
	}
	return c.Status.Error()
}

func (c *Call) key() txn.Key { return txn.Key{Hash: c.hash, NS: c.NS, Name: c.Key} }

func (c *Call) idKey() txn.Key { return txn.Key{Hash: c.idHash, NS: c.NS + idSpace, Name: c.ID} }

// MayHaveChanged reports whether an answered call changed state or is in doubt, so that
// sending it again could apply it twice.
func (c *Call) MayHaveChanged() bool {
	switch {
	case c.Status != OK:
		return c.Status == InDoubt
	case c.Op == Exec:
		return c.anySub((*Call).MayHaveChanged)
	case c.Decides() && !c.Verdict.Allowed:
		return c.Op == Check && c.Body.Check.Recorded
	}
	return !c.ReadOnly()
}

// Part is one limit of a TakeAll and its answer, or one record of a List.
type Part struct {
	Key     []byte
	Limit   algo.Limit
	Cost    int64
	Verdict algo.Verdict

	Ident []byte // List: of the record; ResetAfter is the time until it means nothing
	N     int64  // List: what is used, see algo.Used

	hash uint64
}

func (p *Part) key(ns uint8) txn.Key { return txn.Key{Hash: p.hash, NS: ns, Name: p.Key} }

// size is what the call costs in the queue, in bytes.
func (c *Call) size() int64 {
	n := int64(len(c.Key)) + 64
	if len(c.ID) > 0 {
		n += int64(len(c.ID)) + 64 + 48*int64(max(1, len(c.Parts)))
	}
	for _, k := range c.More {
		n += int64(len(k)) + 24
	}
	for i := range c.Parts {
		n += int64(len(c.Parts[i].Key)) + 128
	}
	if c.Body != nil && c.Body.Check != nil {
		n += 512*int64(len(c.Body.Check.Items)) + c.Body.Check.size()
	}
	if c.Body != nil {
		n += int64(len(c.Body.Hold.Name))
		for i := range c.Body.Calls {
			n += c.Body.Calls[i].size()
		}
		for _, arg := range c.Body.Args {
			n += int64(len(arg)) + 24
		}
	}
	return n
}

// Chunk is what one read of a connection yields: calls that are decided in order
// and answered in order. It belongs to one connection and is used again and again.
type Chunk struct {
	Calls  []Call
	parts  []Part  // memory of the calls' Parts
	bodies []*Body // to return to the pool

	task  *task  // kept from one Do to the next, for its channel
	frame []byte // memory of the request to the leader
	local *round // for local answers
}

// partsKept is how many parts' memory a chunk keeps.
const partsKept = 256

// Reset empties the chunk and keeps its memory.
func (c *Chunk) Reset() {
	c.Calls = c.Calls[:0]
	for _, b := range c.bodies {
		b.release()
	}
	c.bodies = slices.Delete(c.bodies, 0, len(c.bodies))
	clear(c.parts)
	if c.parts = c.parts[:0]; cap(c.parts) > partsKept {
		c.parts = nil
	}
}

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
