package limiter

import (
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
)

// negotiate has the leader decide the calls that the cluster's feature level supports. It refuses
// the others here, because an older leader would refuse the whole batch for one such call.
func (l *Limiter) negotiate(chunk *Chunk, calls []Call) {
	deadline := l.now() + int64(l.cfg.RequestTimeout)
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
		begun := l.now()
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
	reply, leader, o := l.node.ForwardExcept(except, c.request(), time.Duration(deadline-l.now()))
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
	t := c.task
	if t == nil {
		t = &task{done: make(chan struct{}, 1)}
		c.task = t
	}
	t.calls, t.next, t.deadline, t.at = calls, 0, deadline, call.Position{}
	t.id = *id
	l.engine.CompileFor(calls)
	if s := l.submit(t); s != OK {
		return 0, s
	}
	<-t.done
	t.calls = nil
	c.Receipts.add(t.at.Receipt)
	c.index = max(c.index, t.at.Index)
	return t.next, OK
}

// submit hands a task to the rounds, which signal its submitter when it is finished. If the result is not
// OK, the task was refused and nobody is signalled.
//
// A task normally joins the queue. An asynchronous one is decided into the open round, if there is
// one: on this goroutine if no other is deciding, and otherwise by the goroutine of the backlog. It joins
// the queue after all if decideAtOnce declines it, or if it was forwarded and another goroutine is deciding.
func (l *Limiter) submit(t *task) Status {
	t.batch, t.bytes = l.engine.Prepare(t.calls)
	t.batch.ID = t.id
	t.queued, t.kindOfNext = l.now(), 0
	t.startBy = t.deadline - (t.deadline-t.queued)/4
	if l.open.Load() == nil || !l.engine.Asynchronous(t.calls) {
		return l.q.push(t)
	}
	if l.deciding.TryLock() {
		if l.decideAtOnce(t) {
			return OK
		}
	} else if !t.forwarded() {
		return l.backlog.push(t)
	}
	return l.q.push(t)
}

// remoteTask is a task that came from another node, with the memory of its calls.
type remoteTask struct {
	task
	answer  func([]byte)
	version uint8 // of the request, and so of the reply
}

// Serve decides the calls that another node has forwarded. It calls reply once, perhaps on another
// goroutine, with the answers of the first calls or of all. A nil reply says that no call was
// decided or charged, for example because this node does not lead. payload must stay valid until then.
func (l *Limiter) Serve(payload []byte, timeout time.Duration, reply func([]byte)) {
	if len(payload) > 0 && payload[0] == frameReport {
		go l.serveReport(payload[1:], reply)
		return
	}
	if !l.node.Leading() {
		reply(nil)
		return
	}
	t, _ := l.remote.Get().(*remoteTask)
	if t == nil {
		t = &remoteTask{}
		t.reply = func(*task) { l.answerRemote(t) }
	}
	t.id, payload = call.CutBatchHeader(payload)
	calls, err := call.ReadRequest(t.calls[:0], payload, &l.engine.Limits)
	if err != nil || len(calls) == 0 {
		reply(nil)
		return
	}
	t.calls, t.next, t.at, t.answer = calls, 0, call.Position{}, reply
	t.version = payload[0]
	t.deadline = l.now() + int64(timeout-timeout/8) // a reply after the sender's timeout leaves every call in doubt
	if !l.engine.MayCompile(calls) {
		l.queueRemote(t)
		return
	}
	go func() { // the peer's other requests must not wait for this
		l.engine.CompileFor(t.calls)
		l.queueRemote(t)
	}()
}

func (l *Limiter) queueRemote(t *remoteTask) {
	if s := l.submit(&t.task); s != OK {
		call.FailAll(t.calls, s)
		t.answer(call.AppendReply(nil, t.version, t.at, t.calls))
		l.remote.Put(t)
	}
}

// answerRemote replies to the forwarding node with the calls that were decided.
func (l *Limiter) answerRemote(t *remoteTask) {
	var frame []byte
	if t.next > 0 {
		frame = call.AppendReply(nil, t.version, t.at, t.calls[:t.next])
	}
	for i := range t.calls {
		call.Release(t.calls[i].Body)
	}
	answer := t.answer
	t.answer = nil
	l.remote.Put(t)
	answer(frame)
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
