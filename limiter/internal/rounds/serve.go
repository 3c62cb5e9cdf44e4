package rounds

import (
	"time"

	"limitd/limiter/internal/call"
)

// remoteTask is a task that came from another node, with the memory of its calls.
type remoteTask struct {
	Task
	answer  func([]byte)
	version uint8 // of the request, and so of the reply
}

// Serve decides the calls that another node has forwarded. It calls reply once, perhaps on another
// goroutine, with the answers of the first calls or of all. A nil reply says that no call was
// decided or charged, for example because this node does not lead. payload must stay valid until then.
func (l *Loop) Serve(payload []byte, timeout time.Duration, reply func([]byte)) {
	if !l.node.Leading() {
		reply(nil)
		return
	}
	t, _ := l.remote.Get().(*remoteTask)
	if t == nil {
		t = &remoteTask{}
		t.reply = func(*Task) { l.answerRemote(t) }
	}
	t.id, payload = call.CutBatchHeader(payload)
	calls, err := call.ReadRequest(t.calls[:0], payload, &l.engine.Limits)
	if err != nil || len(calls) == 0 {
		reply(nil)
		return
	}
	t.answer = reply
	t.version = payload[0]
	t.reset(calls, l.clock.After(timeout-timeout/8)) // a reply after the sender's timeout leaves every call in doubt
	if !l.engine.MayCompile(calls) {
		l.queueRemote(t)
		return
	}
	go func() { // the peer's other requests must not wait for this
		l.engine.CompileFor(t.calls)
		l.queueRemote(t)
	}()
}

func (l *Loop) queueRemote(t *remoteTask) {
	if s := l.enqueue(&t.Task); s != call.OK {
		call.FailAll(t.calls, s)
		t.answer(call.AppendReply(nil, t.version, t.at, t.calls))
		l.remote.Put(t)
	}
}

// answerRemote replies to the forwarding node with the calls that were decided.
func (l *Loop) answerRemote(t *remoteTask) {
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
