package rounds

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/chore"
	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/node"
	"limitd/trace"
)

// Config has the settings of a loop. The fields are those of limiter.Config.
type Config struct {
	RequestTimeout time.Duration
	RoundTime      time.Duration
	MaxAsyncLag    time.Duration
	AsyncFlush     time.Duration
	MaxQueue       int
	MaxQueueBytes  int64
	Trace          func(trace.Row)
	Log            *slog.Logger
}

// Loop runs the rounds of one node while it leads. It is safe for concurrent use.
type Loop struct {
	cfg    Config
	engine *engine.Engine
	node   *node.Node
	clock  node.Clock

	// A task waits in one of these. Each has its own lock.
	q       queue        // for a round
	backlog queue        // for the open round, which was locked
	pending pendingTasks // for the entry of its round

	deadlines chore.Chore // of the tasks in q and pending
	remote    sync.Pool   // *remoteTask

	deciding sync.Mutex // guards the open round and the following three
	round    uint64     // the number of the newest round
	sched    scheduler
	async    asyncState
	open     atomic.Pointer[round] // changes only under deciding; nil: calls must queue

	// These belong to the goroutine of runRounds.
	pace  pacer
	taken []*Task // memory of the tasks that it decides
	began int64   // when it last began to decide queued tasks

	closedRounds, closedCalls atomic.Uint64 // for Stats

	stop       chan struct{}
	roundsOver chan struct{} // closed when no entry can be in flight any more
	stopped    sync.WaitGroup
}

// New starts a loop. All deadlines are times of clock.
func New(cfg Config, e *engine.Engine, n *node.Node, clock node.Clock) *Loop {
	l := &Loop{
		cfg:        cfg,
		engine:     e,
		node:       n,
		clock:      clock,
		sched:      scheduler{timeout: cfg.RequestTimeout},
		deadlines:  chore.New(),
		stop:       make(chan struct{}),
		roundsOver: make(chan struct{}),
	}
	l.q.deadlines = l.deadlines
	l.pending.deadlines = l.deadlines
	l.q.init(cfg.MaxQueue, cfg.MaxQueueBytes)
	l.backlog.init(cfg.MaxQueue, cfg.MaxQueueBytes)
	l.stopped.Go(l.runRounds)
	l.stopped.Go(l.runBacklog)
	l.stopped.Go(l.runDeadlines)
	return l
}

// Close closes the queues and tells the loop to stop. It does not wait, because the entry in flight may hang.
func (l *Loop) Close() {
	l.q.close()
	l.backlog.close()
	close(l.stop)
}

// Wait returns when a closed loop has ended its rounds, which commits the calls that were answered early.
func (l *Loop) Wait() { l.stopped.Wait() }

// Ahead reports whether an early answer has seen or made a write that the applied state lacks.
func (l *Loop) Ahead() bool { return l.async.ahead.Load() }

// Stats are counters since the start of a loop.
type Stats struct {
	Rounds uint64
	Calls  uint64 // in those rounds
	Async  AsyncStats
}

// Stats returns the counters.
func (l *Loop) Stats() Stats {
	return Stats{Rounds: l.closedRounds.Load(), Calls: l.closedCalls.Load(), Async: l.asyncStats()}
}

// Decide has calls decided in rounds, and waits. It uses the memory of t. id is zero unless the batch
// is numbered.
//
// The first n calls then have their answers, which may be errors, and at says where their effects are.
// The others had no effect. If s is OK, they may be routed again; otherwise the queue has refused them with s.
func (l *Loop) Decide(t *Task, id *call.BatchID, calls []call.Call, deadline int64) (n int, at call.Position, s call.Status) {
	t.resetLocal(id, calls, deadline)
	l.engine.CompileFor(calls)
	if refusal := l.enqueue(t); refusal != call.OK {
		return 0, call.Position{}, refusal
	}
	n, at = t.Await()
	return n, at, call.OK
}

// enqueue hands a task to the rounds, which signal its submitter when it is finished. If the result is not
// OK, the task was refused and nobody is signalled.
func (l *Loop) enqueue(t *Task) call.Status {
	l.prepare(t)
	if q := l.decideOrChooseQueue(t); q != nil {
		return q.push(t)
	}
	return call.OK
}

func (l *Loop) prepare(t *Task) {
	t.batch, t.bytes = l.engine.Prepare(t.calls)
	t.batch.ID = t.id
	t.queued, t.kindOfNext = l.clock.Now(), 0
	t.startBy = t.deadline - (t.deadline-t.queued)/4
}

// decideOrChooseQueue returns where a task must wait, or nil if it has decided the task.
//
// A task normally joins the queue. An asynchronous one is decided into the open round, if there is
// one: on this goroutine if no other is deciding, and otherwise by the goroutine of the backlog. It joins
// the queue after all if decideAtOnce declines it, or if it was forwarded and another goroutine is deciding.
func (l *Loop) decideOrChooseQueue(t *Task) *queue {
	if l.open.Load() == nil || !l.engine.Asynchronous(t.calls) {
		return &l.q
	}
	if l.deciding.TryLock() {
		if l.decideAtOnce(t) {
			return nil
		}
	} else if !t.forwarded() {
		return &l.backlog
	}
	return &l.q
}
