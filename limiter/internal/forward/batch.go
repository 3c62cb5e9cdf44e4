package forward

import (
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/rounds"
)

// Client is the state of the connection whose calls are submitted.
type Client struct {
	*Batch
	Attempt  *Attempt  // set if the client numbers and resends its batches itself
	Receipts *Receipts // collects those of early answers; may be nil
}

// Batch is the memory for submitting one batch at a time. The zero value is ready to use.
type Batch struct {
	task  *rounds.Task // made when this node first leads
	frame []byte       // room for the header of a numbered batch, and then the request to the leader
	index uint64
}

// Index is that of the newest entry with effects of the calls that were submitted with b.
func (b *Batch) Index() uint64 { return b.index }

func (b *Batch) ownTask() *rounds.Task {
	if b.task == nil {
		b.task = new(rounds.Task)
	}
	return b.task
}

// request returns what encode has written, without room for a header.
func (b *Batch) request() []byte { return b.frame[call.BatchHeaderSize:] }

// notePosition records where the effects of answered calls are.
func (c Client) notePosition(at call.Position) {
	c.Receipts.add(at.Receipt)
	c.index = max(c.index, at.Index)
}

// maxForwarded is the largest request of the peer protocol (cluster/FORMAT.md).
const maxForwarded = 4<<20 - 13

// encode writes a request for the leader into c.frame, and returns how many of the first calls fit into it.
func (s *Sender) encode(c Client, calls []call.Call) (n int) {
	for n = len(calls); n > 0; n /= 2 {
		c.frame = append(c.frame[:0], make([]byte, call.BatchHeaderSize)...)
		c.frame = call.AppendRequest(c.frame, call.FrameVersion(s.node.EntryVersion()), calls[:n])
		if len(c.frame) <= maxForwarded {
			break
		}
	}
	return n
}

const tooLargeToForward = "ERR the transaction is too large to forward, with the user's key patterns for each script; nothing was changed. Split it, or send it to the leader"

func refuseTooLarge(c *call.Call) { c.Status, c.Detail = call.TooLarge, tooLargeToForward }
