package mirror

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"limitd/internal/base/switches"
)

// The bounds of the queue. A call that would exceed one is dropped.
const (
	maxQueuedBytes = 32 << 20
	maxQueuedTime  = 5 * time.Second
	// MaxLanes is also the most connections that the queue opens to a store.
	MaxLanes = 64
)

const (
	mirrorTimeout = 4 * time.Second // with maxQueuedTime, less than board.Gone
	laneIdle      = time.Minute
	redialAfter   = 250 * time.Millisecond
)

// call is a command or a transaction that the first store has run.
type call struct {
	commands []*command
	memory   int
	first    summary
	queued   time.Time
}

func (c *call) add(cmd *command) *call {
	c.commands = append(c.commands, cmd)
	c.memory += cmd.memory()
	return c
}

// results returns, for each command, a reply that says whether it has run. That is the call's own reply,
// unless only some commands of a transaction have failed.
func (c *call) results(r *reply) []*reply {
	all := slices.Repeat([]*reply{r}, len(c.commands))
	if r.err == "" || r.failed() {
		return all
	}
	_, items, _ := bytes.Cut(r.raw, []byte("\r\n"))
	in := bufio.NewReader(bytes.NewReader(items))
	for i := 1; i < len(all)-1; i++ { // between MULTI and EXEC
		if item, err := readReply(in); err == nil {
			all[i] = item
		}
	}
	return all
}

// row names the call in the report. A transaction is named by its first different commands.
func (c *call) row() string {
	var names []string
	for _, cmd := range c.commands {
		name := cmd.row()
		if len(names) < 6 && name != "EXEC" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

// key returns the call's first key, or nil.
func (c *call) key() []byte {
	for _, cmd := range c.commands {
		switch {
		case cmd.runsScript():
			if len(cmd.args) > 3 && string(cmd.args[2]) != "0" {
				return cmd.args[3]
			}
		case len(cmd.args) > 1 && !strings.Contains(cmd.name, " "):
			return cmd.args[1]
		}
	}
	return nil
}

// route says which lane a call takes.
type route struct {
	store switches.Store
	login
}

// queue holds the calls that the second store has not answered.
type queue struct {
	m *Mirror

	mu           sync.Mutex
	lanes        map[route]*lane
	calls, bytes int
}

type lane struct {
	route
	waiting []*call // guarded by queue.mu
	wake    chan struct{}
	conn    *conn
	first   *conn // to the first store, for copyTTLs
}

func (q *queue) add(to route, c *call) {
	c.queued = time.Now()
	if !q.tryAdd(to, c) {
		q.count(to, c, nil)
	}
}

func (q *queue) tryAdd(to route, c *call) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := q.lanes[to]
	if l == nil && len(q.lanes) < MaxLanes {
		l = &lane{route: to, wake: make(chan struct{}, 1)}
		q.lanes[to] = l
		go q.run(l)
	}
	if l == nil || q.bytes+c.memory > maxQueuedBytes {
		return false
	}
	q.calls++
	q.bytes += c.memory
	l.waiting = append(l.waiting, c)
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return true
}

// count counts a call. second is nil for a drop.
func (q *queue) count(to route, c *call, second *summary) {
	q.m.stats.add(to, c, second)
	missed := second == nil || (second.err != "" && c.first.err == "")
	if missed && to.store == switches.Redis {
		q.m.missedUnder.Store(q.m.gate.position().Number)
	}
}

// finish counts a call and removes it.
func (q *queue) finish(l *lane, c *call, second *summary) {
	q.count(l.route, c, second)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls--
	q.bytes -= c.memory
}

func (q *queue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.calls
}

func (q *queue) drain(timeout time.Duration) {
	for end := time.Now().Add(timeout); q.length() > 0 && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
}

// run sends a lane's calls until it has been idle for some time.
func (q *queue) run(l *lane) {
	ctx, disconnect := context.WithCancel(context.Background())
	defer disconnect()
	for calls := q.next(l); calls != nil; calls = q.next(l) {
		for part := range slices.Chunk(calls, batchCommands) {
			q.send(ctx, l, part)
			clear(part)
		}
	}
}

// next waits for calls. If none come, it removes the lane and returns nil.
func (q *queue) next(l *lane) (calls []*call) {
	for idle := false; calls == nil && !idle; {
		select {
		case <-l.wake:
		case <-time.After(laneIdle):
			idle = true
		}
		q.mu.Lock()
		calls, l.waiting = l.waiting, nil
		if calls == nil && idle {
			delete(q.lanes, l.route)
		}
		q.mu.Unlock()
	}
	return calls
}

// send gives calls to the second store, at most once.
func (q *queue) send(ctx context.Context, l *lane, calls []*call) {
	var refusal *summary
	for {
		for len(calls) > 0 && (refusal != nil || time.Since(calls[0].queued) > maxQueuedTime) {
			q.finish(l, calls[0], refusal)
			calls = calls[1:]
		}
		if len(calls) == 0 {
			return
		}
		if l.conn.isOpen() {
			break
		}
		refusal = q.connect(ctx, l)
	}
	var commands []*command
	for _, c := range calls {
		commands = append(commands, c.commands...)
	}
	l.conn.loadScripts(commands)
	replies, _ := l.conn.exchange(commands) // the calls without replies are drops
	results := make([]*summary, len(calls))
	var counters []string
	for i, c := range calls {
		n := min(len(c.commands), len(replies))
		results[i] = q.result(l, c, replies[:n])
		replies = replies[n:]
		counters = append(counters, c.newCounters(results[i])...)
	}
	q.copyTTLs(ctx, l, counters) // before a pause can be confirmed
	for i, c := range calls {
		q.finish(l, c, results[i])
	}
}

// connect makes one attempt. It returns the store's error if that refuses the login.
func (q *queue) connect(ctx context.Context, l *lane) *summary {
	var err error
	l.conn, err = q.m.connect(ctx, l.store, l.login, mirrorTimeout)
	if err == nil {
		q.m.scripts.distrust(l.store)
		return nil
	}
	time.Sleep(redialAfter)
	if refused, ok := errors.AsType[loginError](err); ok {
		return &summary{err: string(refused)}
	}
	return nil
}

// result sums up the second store's replies to a call, or returns nil if one is missing.
func (q *queue) result(l *lane, c *call, replies []*reply) *summary {
	if len(replies) < len(c.commands) {
		return nil
	}
	r := replies[len(replies)-1]
	if i := slices.IndexFunc(replies, (*reply).failed); i >= 0 { // it says more than EXECABORT
		r = replies[i]
	}
	for i, result := range c.results(r) {
		q.m.scripts.note(l.store, c.commands[i], result)
	}
	if r.hasError("READONLY") { // Redis has failed over, and its name now leads elsewhere
		l.conn.close()
	}
	return &r.summary
}
