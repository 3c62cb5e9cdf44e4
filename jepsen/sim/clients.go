package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"limitd/algo"
	"limitd/limiter"
	"limitd/trace"
)

// key that clients ask about, always under one limit.
type key struct {
	name  string
	limit algo.Limit
}

// clients are those of the cluster: each asks one node after the other, and asks
// nothing twice but what has an ID. Some number and resend their batches instead, as limitd proxy does.
type clients struct {
	w       *world
	keys    []key
	tags    atomic.Uint64
	hurry   atomic.Bool // they think less
	calm    atomic.Bool // there has been no fault, so every call must be answered
	done    chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex
	served  time.Time     // the newest answer
	longest time.Duration // between two
}

const (
	clientCount  = 5
	asyncClients = 2                      // of those
	proxyClients = 2                      // in addition, of which one is asynchronous
	think        = 800 * time.Millisecond // on average, between two chunks of a client
)

// known are the keys that everybody asks about.
func (c *clients) known() []key {
	if c.keys == nil {
		for _, k := range []struct {
			name                 string
			burst, count, period int64
		}{{"hot", 4, 1, 1}, {"hot-slow", 9, 1, 7}, {"warm-1", 2, 3, 1}, {"warm-2", 19, 7, 3}, {"warm-3", 0, 1, 2}} {
			l, err := algo.NewThrottle(k.burst, k.count, k.period)
			if err != nil {
				panic(err)
			}
			c.keys = append(c.keys, key{k.name, l})
		}
	}
	return c.keys
}

func (c *clients) start(w *world) {
	c.w, c.done, c.served = w, make(chan struct{}), time.Now()
	for i := range clientCount {
		rng := rand.New(rand.NewPCG(w.seed, streamClients+uint64(i)))
		c.running.Go(func() { c.run(rng, i < asyncClients, false) })
	}
	for i := range proxyClients {
		rng := rand.New(rand.NewPCG(w.seed, streamClients+clientCount+uint64(i)))
		c.running.Go(func() { c.run(rng, i == 0, true) })
	}
}

// expectAnswers lets the clients hurry for a time without faults. Lost replies and late copies must cause no error.
func (c *clients) expectAnswers(d time.Duration) {
	c.calm.Store(true)
	c.hurry.Store(true)
	time.Sleep(d)
	c.hurry.Store(false)
	c.calm.Store(false)
}

func (c *clients) stop() {
	close(c.done)
	c.running.Wait()
}

func (c *clients) run(rng *rand.Rand, async, proxied bool) {
	var chunk limiter.Chunk
	var ids named
	var batch limiter.Attempt
	if proxied {
		batch.Slot = newSlot(rng)
	}
	for {
		pause := time.Duration(rng.ExpFloat64() * float64(think))
		if c.hurry.Load() || rng.IntN(3) == 0 {
			pause /= 12
		}
		select {
		case <-c.done:
			return
		case <-time.After(pause):
		}
		p := c.w.anyProcess(rng)
		if p == nil {
			continue
		}
		chunk.Reset()
		for range 1 + rng.IntN(4)/3*rng.IntN(4) {
			if rng.IntN(5) < 2 {
				c.drawLimited(rng, &chunk, chunk.Add(), &ids)
			} else {
				c.draw(rng, chunk.Add())
			}
		}
		for i := range chunk.Calls {
			chunk.Calls[i].Async = async
		}
		if proxied {
			batch.Number++
			c.askAsProxy(rng, batch, chunk.Calls)
			continue
		}
		c.ask(p, &chunk)
		c.again(p, &chunk)
	}
}

// draw makes a call.
func (c *clients) draw(rng *rand.Rand, call *limiter.Call) {
	k := c.keys[min(rng.IntN(len(c.keys)), rng.IntN(len(c.keys)))]
	name := k.name
	if rng.IntN(10) == 0 {
		name = fmt.Sprintf("cold-%d", rng.IntN(1000))
	}
	*call = limiter.Call{Op: limiter.Take, Key: []byte(name), Limit: k.limit, Cost: 1, Tag: c.tags.Add(1)}
	switch n := rng.IntN(100); {
	case n < 20:
		call.Cost = 1 + rng.Int64N(k.limit.Burst+1)
	case n < 28:
		call.Cost = 0
	case n < 34:
		call.Cost = -1 - rng.Int64N(3)
	case n < 37:
		call.Op, call.Limit = limiter.Reset, algo.Limit{}
		call.More = [][]byte{[]byte("cold-1")}
	case n < 41:
		call.Op, call.Limit = limiter.Exists, algo.Limit{}
	case n < 45:
		call.Op, call.Limit = limiter.TTL, algo.Limit{}
	}
}

// transact sends calls as one transaction, as MULTI and EXEC do.
func (c *clients) transact(p *process, chunk *limiter.Chunk) {
	calls := chunk.Calls
	exec := []limiter.Call{{Op: limiter.Exec, Async: calls[0].Async, Body: &limiter.Body{Calls: calls}}}
	p.limiter.Do(&limiter.Chunk{Calls: exec, Attempt: chunk.Attempt})
	c.w.count("transactions", 1)
	for i := 0; i < len(calls) && exec[0].Status != limiter.OK; i++ {
		calls[i].Status, calls[i].Detail = exec[0].Status, exec[0].Detail
	}
}

// slack is what an answer may take beyond the request timeout.
const slack = 100 * time.Millisecond

// ask has a chunk answered, and has the oracle judge what it is told.
func (c *clients) ask(p *process, chunk *limiter.Chunk) {
	begun, led := time.Now(), p.node.Leading()
	c.submit(p, chunk)
	early := time.Since(begun) < limiter.DefaultConfig().RequestTimeout && !led && !p.ending.Load()
	for i := range chunk.Calls {
		if call := &chunk.Calls[i]; early && call.Status == limiter.InDoubt && !c.w.oracle.decidedBy(p, call.Tag) {
			c.w.fail("%s leaves the forwarded call %d in doubt after only %s", p.name, call.Tag, time.Since(begun))
		}
	}
	c.tell(p, chunk.Calls)
}

// submit has a chunk answered.
func (c *clients) submit(p *process, chunk *limiter.Chunk) {
	begun := time.Now()
	if len(chunk.Calls) > 1 && chunk.Calls[0].Tag%2 == 0 {
		c.transact(p, chunk)
	} else {
		p.limiter.Do(chunk)
	}
	if took := time.Since(begun); took > limiter.DefaultConfig().RequestTimeout+slack && !p.ending.Load() {
		c.w.fail("%s took %s for an answer", p.name, took)
	}
}

// tell has the oracle judge the answers.
func (c *clients) tell(p *process, calls []limiter.Call) {
	served := false
	for i := range calls {
		call := &calls[i]
		if call.Status == limiter.InDoubt && call.Detail != "" || open(call.Status) && c.calm.Load() {
			c.w.fail("%s does not answer call %d, although it could: %v %s", p.name, call.Tag, call.Status, call.Detail)
		}
		a := toldOf(call)
		served = served || a.status == "ok"
		if p.ending.Load() { // whether the answer came out, nobody knows
			a.status = "info"
		}
		c.w.oracle.told(&a)
	}
	if served {
		c.mu.Lock()
		now := time.Now()
		if !c.served.IsZero() {
			c.longest = max(c.longest, now.Sub(c.served))
		}
		c.served = now
		c.mu.Unlock()
	}
}

func toldOf(call *limiter.Call) ask {
	a := ask{tag: call.Tag, async: call.Async, status: call.Status.Code(), text: call.Status.Error(), answer: trace.Call{N: call.N}}
	if call.Op == limiter.Take {
		v := &call.Verdict
		a.answer.Allowed, a.answer.Remaining, a.answer.Retry, a.answer.Reset, a.answer.Delay = v.Allowed, v.Remaining, v.RetryAfter, v.ResetAfter, v.Delay
	}
	if call.Op == limiter.List {
		a.list = listOf(call)
	}
	if call.Op == limiter.TakeAll {
		a.answer.Allowed, a.answer.Retry = call.Verdict.Allowed, call.Verdict.RetryAfter
		for i := range call.Parts {
			v := &call.Parts[i].Verdict
			a.answer.Parts = append(a.answer.Parts, trace.Part{Allowed: v.Allowed, Remaining: v.Remaining, Retry: v.RetryAfter, Reset: v.ResetAfter, Delay: v.Delay})
		}
	}
	return a
}

// probe asks a machine once about a key.
func (c *clients) probe(m *machine, k key) error {
	p := m.up()
	if p == nil {
		return errors.New("no process runs")
	}
	var chunk limiter.Chunk
	*chunk.Add() = limiter.Call{Op: limiter.Take, Key: []byte(k.name), Limit: k.limit, Cost: 1, Tag: c.tags.Add(1)}
	if c.w == nil {
		c.w = m.w
	}
	c.ask(p, &chunk)
	if s := chunk.Calls[0].Status; s != limiter.OK {
		return s
	}
	return nil
}
