package limiter

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
)

// gatedCluster is a leader whose entries stay in flight until the test ends them. It runs in a
// synctest bubble.
type gatedCluster struct {
	*fakeCluster
	t         *testing.T
	l         *Limiter
	exclusive atomic.Bool
	log       bytes.Buffer
	receipts  Receipts

	inFlight atomic.Pointer[func() uint64] // applies the entry
	outcomes chan fsm.Outcome
}

func newGated(t *testing.T, change func(*Config)) *gatedCluster {
	g := &gatedCluster{fakeCluster: newFake(), t: t, outcomes: make(chan fsm.Outcome)}
	g.version.Store(fsm.VersionAsync)
	g.exclusive.Store(true)
	g.commit = func(apply func() uint64) (uint64, fsm.Outcome) {
		var index uint64
		once := func() uint64 {
			if index == 0 {
				index = apply()
			}
			return index
		}
		g.inFlight.Store(&once)
		outcome := <-g.outcomes
		g.inFlight.Store(nil)
		if outcome != fsm.Applied {
			return 0, outcome
		}
		return once(), outcome
	}
	cfg := patientConfig()
	cfg.RoundTime, cfg.Log = ServerRoundTime, slog.New(slog.NewTextHandler(&g.log, nil))
	if change != nil {
		change(&cfg)
	}
	g.l = New(cfg, g.f, g, g)
	t.Cleanup(g.close)
	return g
}

func (g *gatedCluster) close() {
	if g.l != nil {
		close(g.outcomes) // fsm.Applied from now on
		g.l.Close()
		g.l = nil
	}
}

func (g *gatedCluster) CommitAndContinue(entry []byte) (uint64, fsm.Outcome, fsm.Turn) {
	index, outcome := g.Commit(entry)
	g.turn.Lock()
	if outcome != fsm.Applied {
		return index, outcome, fsm.Turn{}
	}
	return index, outcome, fsm.Turn{Base: index, Term: 1, At: g.clock.Load(), Version: uint8(g.version.Load())}
}

func (g *gatedCluster) ConfirmLeader(time.Duration) bool { return g.exclusive.Load() }
func (g *gatedCluster) FailingOver() bool                { return false }

func (g *gatedCluster) ForwardExcept(string, []byte, time.Duration) ([]byte, string, fsm.Outcome) {
	return nil, "", fsm.Refused
}

// flush lets the open round be proposed, unless an entry is in flight.
func (g *gatedCluster) flush() {
	time.Sleep(DefaultConfig().AsyncFlush)
	synctest.Wait()
}

// end gives the entry in flight an outcome, and reports whether there was one.
func (g *gatedCluster) end(o fsm.Outcome) bool {
	if synctest.Wait(); g.inFlight.Load() == nil {
		return false
	}
	g.outcomes <- o
	synctest.Wait()
	return true
}

// drain commits everything.
func (g *gatedCluster) drain() {
	for g.flush(); g.end(fsm.Applied); {
		g.flush()
	}
}

// send starts a pipeline. Its answers arrive on the channel.
func (g *gatedCluster) send(calls ...Call) chan []Call { return g.sendFor(nil, calls) }

func (g *gatedCluster) sendFor(receipts *Receipts, calls []Call) chan []Call {
	answers := make(chan []Call, 1)
	go func() {
		g.l.Do(&Chunk{Calls: calls, Receipts: receipts})
		answers <- calls
	}()
	synctest.Wait()
	return answers
}

// do answers calls, committing entries only if they need it, and reports whether they did not.
func (g *gatedCluster) do(calls ...Call) (_ Call, early bool) {
	answers := g.sendFor(&g.receipts, calls)
	early = len(answers) > 0
	for len(answers) == 0 {
		if !g.end(fsm.Applied) {
			g.flush()
		}
	}
	return (<-answers)[len(calls)-1], early
}

// expect checks whether calls succeed before or after a commit.
func (g *gatedCluster) expect(what string, early bool, calls ...Call) Call {
	g.t.Helper()
	c, got := g.do(calls...)
	if got != early || c.Status != OK {
		g.t.Fatalf("%s: status %v, answered early: %v", what, c.Status, got)
	}
	return c
}

func (g *gatedCluster) confirm() bool {
	result := make(chan bool, 1)
	go func() { result <- g.l.Confirm(&g.receipts, time.Minute) }()
	g.drain()
	return <-result
}

func (g *gatedCluster) take(key, limit string, cost int64) Call {
	return Call{Op: Take, Key: []byte(key), Limit: expr(g.t, limit), Cost: cost, Async: true}
}

func (g *gatedCluster) apply(document string) {
	g.t.Helper()
	if c, _ := g.do(commandCall(CommandPolicySet, document, "test", "")); c.Status != OK || c.Body.Reply.Type != ReplyInt {
		g.t.Fatalf("apply: %v %+v", c.Status, c.Body.Reply)
	}
}

func asyncCommand(args ...any) Call {
	c := commandCall(args...)
	c.Async = true
	return c
}

func checkOf(policy string, async bool) Call {
	var chunk Chunk
	c := Call{Op: Check, Body: chunk.NewCheck([]byte(policy)), Async: async}
	c.Body.Check.Items = append(c.Body.Check.Items, Item{Cost: 1})
	return c
}

func synchronous(c Call) Call {
	c.Async = false
	return c
}

func inBubble(t *testing.T, change func(*Config), test func(*testing.T, *gatedCluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, newGated(t, change)) })
}
