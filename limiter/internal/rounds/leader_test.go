package rounds

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/node"
)

// leader runs a loop without Raft, in a synctest bubble. The tests of whole requests are in package limiter.
type leader struct {
	node.Router // nil: a loop does not forward

	t       *testing.T
	l       *Loop
	f       *fsm.FSM
	close   func()
	hangs   atomic.Bool // entries stay in flight until the test ends
	deposed atomic.Bool
	news    chan struct{}

	chargeTime time.Duration // of a call that needs room
	commitTime time.Duration
}

// noPolicies is the compiler of a state without a policy document.
type noPolicies struct{ document.Compiler }

func (noPolicies) Current() *policy.Compiled { return nil }

func withLeader(t *testing.T, test func(*testing.T, *leader)) {
	synctest.Test(t, func(t *testing.T) {
		g := &leader{t: t, f: fsm.New(nil), news: make(chan struct{})}
		cfg := Config{
			RequestTimeout: time.Second, RoundTime: 5 * time.Millisecond, MaxAsyncLag: 100 * time.Millisecond,
			AsyncFlush: 10 * time.Millisecond, MaxQueue: 100, MaxQueueBytes: 1 << 20,
		}
		var deciding engine.Config
		deciding.DiskLow = func() bool {
			time.Sleep(g.chargeTime)
			return false
		}
		g.l = New(cfg, engine.New(deciding, g.f, noPolicies{}), node.Adapt(g, g), node.Clock{Start: time.Now()})
		g.close = sync.OnceFunc(func() {
			g.l.Close()
			g.l.Wait()
		})
		t.Cleanup(g.close)
		test(t, g)
	})
}

func (g *leader) Leading() bool        { return !g.deposed.Load() }
func (g *leader) Touch() (int64, bool) { return time.Now().UnixNano(), true }
func (g *leader) Abort()               {}

func (g *leader) LeaderNews() <-chan struct{} { return g.news }

func (g *leader) Begin() (fsm.Turn, error) {
	return fsm.Turn{Base: g.f.State().Last, Term: 1, At: time.Now().UnixNano(), Version: fsm.ReadsEntry}, nil
}

func (g *leader) Commit(entry []byte) (uint64, fsm.Outcome) {
	if g.hangs.Load() {
		<-g.t.Context().Done()
		return 0, fsm.Unknown
	}
	time.Sleep(g.commitTime)
	index := g.f.Applied() + 1
	return index, g.f.Apply(&raft.Log{Index: index, Term: 1, Data: entry}).(fsm.Result).Outcome
}

// take returns a batch that charges one of 10,000 units.
func (g *leader) take(async bool) []call.Call {
	limit, err := algo.Parse("fixed:10000/h")
	if err != nil {
		g.t.Error(err)
	}
	return []call.Call{{Op: call.Take, Key: []byte("k"), Limit: limit, Cost: 1, Async: async}}
}

// decide returns the status of a batch of one call.
func (g *leader) decide(calls []call.Call) call.Status {
	n, _, s := g.l.Decide(new(Task), &call.BatchID{}, calls, g.l.clock.After(time.Second))
	if n != 1 {
		g.t.Errorf("the call came back undecided, with %v", s)
	}
	return calls[0].Status
}
