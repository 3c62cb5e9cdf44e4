package limiter

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"limitd/fsm"
	"limitd/internal/base/pubsub"
	"limitd/internal/base/refusal"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/chore"
	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/node"
	"limitd/limiter/internal/traffic"
	"limitd/trace"
)

// Config of a limiter.
type Config struct {
	Node             string          // this node's ID, shown in replies to TRACE
	RequestTimeout   time.Duration   // bound on the time of one Do; 1 s
	LeaderWait       time.Duration   // how long a call waits for a leader; 200 ms
	RoundTime        time.Duration   // a round begins no call after this long; 0: no bound, and calls are taken in order of arrival
	MaxAsyncLag      time.Duration   // no call is answered early while a write has been uncommitted for this long; 100 ms
	AsyncFlush       time.Duration   // how long a round with only early answers stays open; 10 ms
	MaxReportAge     time.Duration   // a non-voter admits nothing while a report has been unconfirmed for this long; 1 s
	MaxQueue         int             // requests that may wait for a round; 65536
	MaxQueueBytes    int64           // and their bytes; 64 MiB
	MaxMemory        int64           // bytes of table in use above which it may not grow, see MemoryReserve; 0: no bound
	MaxLogEntries    int             // of one sliding log; 100000
	MaxIDs           int             // charges that are remembered by an ID, for each owner; 1000000
	MaxRecordsPerKey int             // limits of one key; 1024; 0: no bound
	MaxKey           int             // bytes of a key that a script uses; 0: no bound
	NoScripts        bool            // refuse to run scripts
	IDTTL            time.Duration   // how long an ID is remembered, in cluster time; 60 s
	DiskLow          func() bool     // free disk is below the floor: charges are refused; may be nil
	OwnDiskLow       func() bool     // the disk that is low is this node's; may be nil
	Voters           func() int      // for on_error = "local"; nil: 1
	Trace            func(trace.Row) // is told of each decision; nil: nobody is
	Log              *slog.Logger    // is told when early answers may have been lost, and of unsupported commands; may be nil
	Loading          func() bool     // this node is still loading its state: nothing is decided or routed; may be nil
}

// ServerRoundTime is the Config.RoundTime of a limitd node.
const ServerRoundTime = 5 * time.Millisecond

// DefaultConfig returns the values to start from.
func DefaultConfig() Config {
	return Config{
		RequestTimeout:   time.Second,
		LeaderWait:       200 * time.Millisecond,
		MaxAsyncLag:      100 * time.Millisecond,
		AsyncFlush:       10 * time.Millisecond,
		MaxReportAge:     time.Second,
		MaxQueue:         65536,
		MaxQueueBytes:    64 << 20,
		MaxLogEntries:    100_000,
		MaxIDs:           1_000_000,
		MaxRecordsPerKey: 1024,
		IDTTL:            time.Minute,
	}
}

func (c *Config) bounds() engine.Config {
	return engine.Config{
		Node: c.Node, MaxMemory: c.MaxMemory, MaxLogEntries: c.MaxLogEntries, MaxIDs: c.MaxIDs, MaxRecordsPerKey: c.MaxRecordsPerKey,
		MaxKey: c.MaxKey, NoScripts: c.NoScripts, IDTTL: c.IDTTL, DiskLow: c.DiskLow, OwnDiskLow: c.OwnDiskLow,
	}
}

// Limiter decides calls. Its methods may be used by many goroutines at once.
type Limiter struct {
	Refusals *refusal.Log // shared with the front ends

	cfg    Config
	f      *fsm.FSM
	engine *engine.Engine
	node   *node.Node

	start time.Time
	q     queue
	fence atomic.Uint64 // until this index is applied here, calls go to the leader instead of being denied locally
	slots freeSlots
	stats counters

	deciding sync.Mutex // guards the open round and the following three
	round    uint64     // counts rounds
	sched    scheduler
	async    asyncState
	open     atomic.Pointer[round] // changes only under deciding; nil: calls must queue
	pending  pendingTasks
	backlog  queue // asynchronous tasks that found deciding locked

	deadlines chore.Chore // of the tasks in q and pending

	docs     documents
	lastSeen lastSeen
	orphans  chan *Call // cancellations of holds that nobody else will settle
	waiters  waiters
	reports  reporter
	activity activity

	keyTraffic    traffic.Keys
	scriptTraffic traffic.Scripts
	walking       chan struct{} // a semaphore; see walk

	broker      *pubsub.Broker
	unsupported unsupportedCommands

	readVitals atomic.Pointer[func() Vitals]

	pace       pacer   // this and the next two belong to the goroutine of the rounds
	taken      []*task // memory of the tasks that it decides
	began      int64   // when it last began to decide queued tasks
	stop       chan struct{}
	roundsOver chan struct{}
	stopped    sync.WaitGroup
	remote     sync.Pool // *remoteTask
}

// New makes a limiter over the applied state of f and starts its rounds.
func New(cfg Config, f *fsm.FSM, p Proposer, r Router) *Limiter {
	l := &Limiter{cfg: cfg, f: f, node: node.Adapt(p, r), start: time.Now(), stop: make(chan struct{}), roundsOver: make(chan struct{})}
	l.broker, l.unsupported.counts = pubsub.New(func() (int64, bool) { return r.Touch() }), map[string]uint64{"other": 0}
	f.OnMessage(func(m *fsm.Effect, at int64) {
		if kind := pubsub.Kind(m.NS); kind == pubsub.Channel || kind == pubsub.Shard {
			l.broker.Publish(kind, m.Key, m.State, at)
		}
	})
	bounds := cfg.bounds()
	bounds.Subscribers, bounds.Unsupported = l.broker.Subscribers, l.noteUnsupported
	l.Refusals = refusal.NewLog(cfg.Log)
	bounds.Refusals = l.Refusals
	bounds.Observer = scriptObserver{l}
	l.walking = make(chan struct{}, 1)
	l.engine = engine.New(bounds, f, &l.docs)
	l.deadlines = chore.New()
	l.q.deadlines = l.deadlines
	l.pending.deadlines = l.deadlines
	l.q.init(cfg.MaxQueue, cfg.MaxQueueBytes)
	l.backlog.init(cfg.MaxQueue, cfg.MaxQueueBytes)
	l.waiters.lines, l.activity.policies = map[engine.Contested]map[engine.Obstacle]*line{}, map[string]*PolicyStats{}
	l.orphans = make(chan *Call, maxOrphans)
	l.stopped.Add(6)
	go l.watchHolds()
	go l.watchDocument()
	go l.runAbandons()
	go l.runRounds()
	go l.runBacklog()
	go l.runDeadlines()
	l.startReports()
	return l
}

// Close answers what waits with TryAgain and stops the rounds. It waits for the
// round in flight, and commits the calls that were answered early or admitted regionally.
// A voter first waits briefly for the reports of the non-voters.
func (l *Limiter) Close() {
	l.endReports()
	l.awaitNonVoters()
	l.q.close()
	l.backlog.close()
	close(l.stop)
	l.stopped.Wait()
}

// Broker delivers the messages of committed entries to the subscribers of this node.
func (l *Limiter) Broker() *pubsub.Broker { return l.broker }

// now is the limiter's own clock for deadlines, in ns since New. It is not cluster time.
func (l *Limiter) now() int64 { return int64(time.Since(l.start)) }

// Do answers all calls of a batch, in order. It returns within about the request timeout, unless it
// has to wait for a policy document to compile.
func (l *Limiter) Do(c *Chunk) {
	began := l.now()
	l.answer(c)
	if !c.retried() {
		l.count(c.Calls, began)
	}
}

// answer gives local answers where it can, and has the leader decide the other calls. A check that
// is still undecided then gets the answer that its policy names in on_error.
func (l *Limiter) answer(c *Chunk) {
	if c.Attempt != nil {
		c.Attempt.Decided = false // a call that waits is answered several times
	}
	n := 0
	if l.cfg.Loading != nil && l.cfg.Loading() {
		call.FailAll(c.Calls, Loading)
	} else {
		n = l.answerLocally(c)
		if n < len(c.Calls) {
			l.negotiate(c, c.Calls[n:])
		}
	}
	if c.Attempt != nil {
		c.Attempt.conclude(c.Calls)
	}
	c.Receipts.noteDoubts(c.Calls[n:])
	if !c.retried() {
		l.degrade(c.Calls)
	}
}

// answerLocally answers the first calls of a batch, until one needs a round, and returns their
// number. It answers none without a read lease.
func (l *Limiter) answerLocally(c *Chunk) int {
	if c.Attempt.resent() {
		return 0 // the first copy may have taken the very units that are missing now
	}
	// Early answers may have put the leader ahead of its applied state. Asynchronous calls are then
	// decided in the open round, which has those writes.
	ahead := l.async.ahead.Load()
	if ahead && l.engine.Asynchronous(c.Calls) {
		return 0
	}
	now, leased := l.node.Touch()
	if !leased {
		return 0
	}
	view := engine.View{Now: now, Leading: l.node.Leading()}
	if c.Attempt == nil { // a regional admission leaves no record, so a resend would be charged twice
		view.Backlog = l.reports.Backlog
	}
	view.Current = view.Leading && !ahead && l.node.ConfirmLeader(0)
	index := l.f.Applied()
	if !view.Current && l.fence.Load() > index {
		return 0 // a refund or reset through this node is not applied here yet, so a denial could be wrong
	}
	n := l.engine.AnswerLocally(&c.local, c.Calls, view)
	if c.Attempt != nil && n < len(c.Calls) { // the leader's record must have the answers of all calls
		for i := range n {
			call.TakeLocalDenial(&c.Calls[i])
		}
		return 0
	}
	c.Receipts.noteReports(c.Calls[:n])
	if l.cfg.Trace != nil && n > 0 {
		l.traceLocal(c.Calls[:n], now, index, l.f.Applied(), view.Leading)
	}
	return n
}
