package rounds

import (
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/engine"
)

// Task is one batch of calls while the leader queues, decides and replicates it. Its submitter is the
// goroutine or the node that waits for the answers. Only the goroutine that has taken the task from the
// queue, or from the pending tasks, may write the answers.
//
// The zero value is ready for [Loop.Decide]. A connection should reuse its task, because the pacer
// recognises connections by it.
type Task struct {
	calls    []call.Call
	id       call.BatchID // zero unless the batch is numbered
	batch    engine.Batch
	bytes    int64
	deadline int64         // by Loop.clock
	startBy  int64         // no call is begun later, so that its commit and its reply have time
	next     int           // calls[:next] are answered; a long batch takes several rounds
	upTo     int           // calls[next:upTo] are decided in a round whose entry is not applied yet
	at       call.Position // of the effects of these calls
	awaits   uint64        // the number of the round whose entry it waits for
	round    uint64        // the last round it was part of, for pacing
	queued   int64         // when it began to wait for its next round, by Loop.clock
	slow     bool          // calls[next] is predicted to be slow
	rank     int64         // see scheduler.rank

	kind       kind
	kindOfNext int // kind is that of calls[kindOfNext-1]; 0: not known

	done  chan struct{} // signals a submitter on this node
	reply func(*Task)   // answers a submitter on another node
}

// reset prepares the task for other calls.
func (t *Task) reset(calls []call.Call, deadline int64) {
	t.calls = calls
	t.next, t.upTo = 0, 0
	t.deadline = deadline
	t.at = call.Position{}
}

// resetLocal is reset for a submitter on this node.
func (t *Task) resetLocal(id *call.BatchID, calls []call.Call, deadline int64) {
	if t.done == nil {
		t.done = make(chan struct{}, 1)
	}
	t.id = *id
	t.reset(calls, deadline)
}

// Await waits for a submitted task, and returns its result as [Loop.Decide] does.
func (t *Task) Await() (n int, at call.Position) {
	<-t.done
	t.calls = nil
	return t.next, t.at
}

// complete returns the task to its submitter, with the answers of calls[:next].
func (t *Task) complete() {
	if t.reply != nil {
		t.reply(t)
		return
	}
	t.done <- struct{}{}
}

// fail gives the unanswered calls the status s, and completes the task. A call whose writes are in an
// entry that may still commit gets the status inFlight instead.
func (t *Task) fail(s, inFlight call.Status) {
	for i := t.next; i < len(t.calls); i++ {
		if i < t.upTo && call.Changes(&t.calls[i]) {
			call.Fail(&t.calls[i], inFlight)
		} else {
			call.Fail(&t.calls[i], s)
		}
	}
	t.next = len(t.calls)
	t.complete()
}

// refuse gives the unanswered calls an error, and completes the task. None of them may be in an entry.
func (t *Task) refuse(err error) {
	for ; t.next < len(t.calls); t.next++ {
		call.SetError(&t.calls[t.next], err)
	}
	t.complete()
}

// reroute completes a task whose unanswered calls certainly had no effect, so that its submitter routes them again.
func (t *Task) reroute() { t.complete() }

// forwarded reports whether the task is from another node. The goroutine that submits it also reads that
// node's connection, and must not be held up: the scheduler cannot see calls that wait in a socket.
func (t *Task) forwarded() bool { return t.reply != nil }

func (t *Task) owner() call.Owner { return t.calls[0].Owner }
