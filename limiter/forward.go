package limiter

import (
	"limitd/fsm"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/rounds"
)

// negotiate has the leader decide the calls that the cluster's feature level supports. It refuses
// the others here, because an older leader would refuse the whole batch for one such call.
func (l *Limiter) negotiate(chunk *Chunk, calls []Call) {
	deadline := l.clock.After(l.cfg.RequestTimeout)
	behind := l.followReports(calls) // on a regional node, a call must not overtake earlier admissions
	if behind != OK {
		call.FailAll(calls, behind)
		return
	}
	version, first := l.node.EntryVersion(), 0
	for version < fsm.ReadsEntry && first < len(calls) && call.Level(&calls[first]) <= version {
		first++
	}
	if version >= fsm.ReadsEntry || first == len(calls) {
		l.agree(chunk, calls, deadline)
		return
	}
	refusal := NeedsUpgrade
	if !l.node.Leading() && !l.node.AwaitLeader(l.cfg.LeaderWait) {
		refusal = ClusterDown // this node may simply not have heard from the others yet
	} else if !l.node.Leading() && version == 1 && l.f.Applied() == 0 {
		refusal = Loading // a joining node knows the leader before it knows the members' versions
	}
	version = l.node.EntryVersion()
	var known []Call
	var places []int
	for i := range calls {
		switch c := &calls[i]; {
		case call.Level(c) <= version:
			known, places = append(known, *c), append(places, i)
		case l.engine.DenyZeroLimit(c, l.looksAt()): // an error would make callers that fail open admit it
		default:
			c.Status = refusal
		}
	}
	if len(known) > 0 {
		l.agree(chunk, known, deadline)
	}
	for i, place := range places {
		calls[place] = known[i]
	}
}

// agree submits calls to the leader, here or on another node, and waits for their answers. Calls that
// are certainly undecided are routed again until the deadline. Those that may have been proposed
// are sent again only if that is safe; see forwardOnce and resend.
func (l *Limiter) agree(c *Chunk, calls []Call, deadline int64) {
	switch {
	case c.Attempt == nil || !mayWrite(calls):
		l.agreeExcept("", c, calls, deadline)
	case c.Attempt.Number == 0:
		l.agreeUnnumbered(c, calls, deadline)
	default:
		l.agreeAttempt(c, calls, deadline)
	}
}

// agreeExcept is agree, but does not send to the leader named by except, unless that is empty.
func (l *Limiter) agreeExcept(except string, c *Chunk, calls []Call, deadline int64) {
	retry := retries{deadline: deadline}
	for {
		begun := l.clock.Now()
		if begun >= deadline {
			call.FailAll(calls, TryAgain)
			return
		}
		n, s, refused := l.route(except, c, calls, deadline)
		calls = calls[n:]
		if s == OK && len(calls) > 0 {
			s = l.awaitRetry(&retry, begun, refused)
		}
		if s != OK || len(calls) == 0 {
			call.FailAll(calls, s)
			return
		}
	}
}

// maxForwarded is the largest request of the peer protocol (cluster/FORMAT.md).
const maxForwarded = 4<<20 - 13

// encode writes a request for the leader into c.frame, and returns how many of the first calls fit into it.
func (l *Limiter) encode(c *Chunk, calls []Call) (n int) {
	for n = len(calls); n > 0; n /= 2 {
		c.frame = append(c.frame[:0], make([]byte, call.BatchHeaderSize)...)
		c.frame = call.AppendRequest(c.frame, call.FrameVersion(l.node.EntryVersion()), calls[:n])
		if len(c.frame) <= maxForwarded {
			break
		}
	}
	return n
}

const tooLargeToForward = "ERR the transaction is too large to forward, with the user's key patterns for each script; nothing was changed. Split it, or send it to the leader"

func refuseTooLarge(c *Call) { c.Status, c.Detail = TooLarge, tooLargeToForward }

// route makes one attempt to have the leader decide the calls. The first n then have their answers.
// If s is OK, the others are certainly not charged and may be routed again. Otherwise s is their
// status. refused says that no leader took the calls.
func (l *Limiter) route(except string, c *Chunk, calls []Call, deadline int64) (n int, s Status, refused bool) {
	if l.node.Leading() {
		n, s = l.decideHere(c, &call.BatchID{}, calls, deadline)
		return n, s, false
	}
	fit := l.encode(c, calls)
	if fit == 0 {
		refuseTooLarge(&calls[0])
		return 1, OK, false
	}
	calls = calls[:fit]
	if except == "" && l.node.EntryVersion() >= fsm.VersionBatches {
		n, refused = l.forwardOnce(c, calls, deadline)
		return n, OK, refused
	}
	reply, leader, o := l.node.ForwardExcept(except, c.request(), l.clock.Until(deadline))
	switch o {
	case fsm.Applied:
		n, s = l.takeReply(c, calls, reply)
		return n, s, false
	case fsm.Refused:
		return 0, OK, true
	}
	// The reply was lost, so the leader may have charged any call that can write.
	for i := range calls {
		if calls[i].ReadOnly() {
			call.Fail(&calls[i], TryAgain)
		} else {
			call.Fail(&calls[i], InDoubt)
		}
	}
	if except == "" && leader != "" {
		l.resend(c, calls, leader, deadline)
	}
	return len(calls), OK, false
}

// decideHere is route on the leader: it submits the calls for a round, and waits.
func (l *Limiter) decideHere(c *Chunk, id *call.BatchID, calls []Call, deadline int64) (int, Status) {
	if c.task == nil {
		c.task = new(rounds.Task)
	}
	n, at, s := l.rounds.Decide(c.task, id, calls, deadline)
	c.Receipts.add(at.Receipt)
	c.index = max(c.index, at.Index)
	return n, s
}

// takeReply reads the leader's answers into the first calls, and returns their number. If the reply
// cannot be read, the status is InDoubt.
func (l *Limiter) takeReply(chunk *Chunk, calls []Call, reply []byte) (int, Status) {
	n, at, err := call.ReadReply(calls, reply)
	if err != nil {
		return 0, InDoubt
	}
	chunk.Receipts.add(at.Receipt)
	chunk.index = max(chunk.index, at.Index)
	for i := range calls[:n] {
		if c := &calls[i]; c.Status == OK && call.Frees(c) {
			l.raiseFence(at.Index)
			break
		}
	}
	return n, OK
}

// raiseFence stops local denials until this node has applied the entry with an index. That entry
// returns capacity, so a denial from an older state could be wrong.
func (l *Limiter) raiseFence(index uint64) {
	for {
		old := l.fence.Load()
		if old >= index || l.fence.CompareAndSwap(old, index) {
			return
		}
	}
}
