package forward

import (
	"sync/atomic"
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/node"
	"limitd/limiter/internal/rounds"
)

// Config has the settings of a sender. The fields are those of limiter.Config.
type Config struct {
	RequestTimeout time.Duration
	LeaderWait     time.Duration
	IDTTL          time.Duration
}

// Sender takes the calls of one node to the leader. It is safe for concurrent use.
type Sender struct {
	cfg    Config
	rounds *rounds.Loop // decides while this node leads
	node   *node.Node
	clock  node.Clock

	slots freeSlots
	fence atomic.Uint64
}

// New returns a sender. All deadlines are times of clock.
func New(cfg Config, loop *rounds.Loop, n *node.Node, clock node.Clock) *Sender {
	return &Sender{cfg: cfg, rounds: loop, node: n, clock: clock}
}

// Fence is the index of the last entry that returned capacity for a call that this node forwarded.
// The node must deny nothing locally until it has applied that entry.
func (s *Sender) Fence() uint64 { return s.fence.Load() }

// Submit sends calls to the leader, here or on another node, and waits for their answers. Calls that
// are certainly undecided are routed again until the deadline. Those that may have been proposed
// are sent again only if that is safe; see forwardOnce and resend.
func (s *Sender) Submit(c Client, calls []call.Call, deadline int64) {
	switch {
	case s.InOutage(c.Attempt):
		call.FailAll(calls, call.ClusterDown)
	case c.Attempt == nil || !mayWrite(calls):
		s.submitAvoiding("", c, calls, deadline)
	case c.Attempt.Number == 0:
		s.submitUnnumbered(c, calls, deadline)
	default:
		s.submitNumbered(c, calls, deadline)
	}
}

// submitAvoiding is Submit, but does not send to the leader named by except, unless that is empty.
func (s *Sender) submitAvoiding(except string, c Client, calls []call.Call, deadline int64) {
	retry := retries{deadline: deadline}
	for {
		begun := s.clock.Now()
		if begun >= deadline {
			call.FailAll(calls, call.TryAgain)
			return
		}
		n, status, refused := s.route(except, c, calls, deadline)
		calls = calls[n:]
		if status == call.OK && len(calls) > 0 {
			status = s.awaitRetry(&retry, begun, refused)
		}
		if status != call.OK || len(calls) == 0 {
			call.FailAll(calls, status)
			return
		}
	}
}

// route makes one attempt to have the leader decide the calls. The first n then have their answers.
// If status is OK, the others are certainly not charged and may be routed again. Otherwise that is
// their status. refused says that no leader took the calls.
func (s *Sender) route(except string, c Client, calls []call.Call, deadline int64) (n int, status call.Status, refused bool) {
	if s.node.Leading() {
		n, status = s.decideHere(c, &call.BatchID{}, calls, deadline)
		return n, status, false
	}
	fit := s.encode(c, calls)
	if fit == 0 {
		refuseTooLarge(&calls[0])
		return 1, call.OK, false
	}
	calls = calls[:fit]
	if except == "" && s.node.EntryVersion() >= fsm.VersionBatches {
		n, refused = s.forwardOnce(c, calls, deadline)
		return n, call.OK, refused
	}
	return s.forwardUnnumbered(except, c, calls, deadline)
}

// decideHere is route on the leader: it submits the calls for a round, and waits.
func (s *Sender) decideHere(c Client, id *call.BatchID, calls []call.Call, deadline int64) (int, call.Status) {
	n, at, status := s.rounds.Decide(c.ownTask(), id, calls, deadline)
	c.notePosition(at)
	return n, status
}

// takeReply reads the leader's answers into the first calls, and returns their number. If the reply
// cannot be read, the status is InDoubt.
func (s *Sender) takeReply(c Client, calls []call.Call, reply []byte) (int, call.Status) {
	n, at, err := call.ReadReply(calls, reply)
	if err != nil {
		return 0, call.InDoubt
	}
	c.notePosition(at)
	for i := range calls[:n] {
		if calls[i].Status == call.OK && call.Frees(&calls[i]) {
			s.raiseFence(at.Index)
			break
		}
	}
	return n, call.OK
}

// raiseFence stops local denials until this node has applied the entry with an index. That entry
// returns capacity, so a denial from an older state could be wrong.
func (s *Sender) raiseFence(index uint64) {
	for {
		old := s.fence.Load()
		if old >= index || s.fence.CompareAndSwap(old, index) {
			return
		}
	}
}
