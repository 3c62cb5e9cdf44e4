package client

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// onBatch is called with each batch of several calls, before it is sent.
type onBatch func(context.Context, []redis.Cmder)

func (onBatch) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (onBatch) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (f onBatch) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		if _, ours := commands[0].(*redis.Cmd); ours && len(commands) > 1 {
			f(ctx, commands)
		}
		return next(ctx, commands)
	}
}

// inBatches makes rounds of 100 concurrent calls until five batches were sent. It returns the number of rounds.
func inBatches(t *testing.T, c *Client, before onBatch, call func(i int)) (rounds int64) {
	t.Helper()
	var batches atomic.Int64
	c.nodes[0].pool.Load().AddHook(onBatch(func(ctx context.Context, commands []redis.Cmder) {
		batches.Add(1)
		equal(t, len(commands) <= maxBatch, true)
		if before != nil {
			before(ctx, commands)
		}
	}))
	eventually(t, func() bool {
		var calls sync.WaitGroup
		for i := range 100 {
			calls.Go(func() { call(i) })
		}
		calls.Wait()
		rounds++
		return batches.Load() >= 5
	})
	return rounds
}

// quietRig is a rig without background calls, so that a hook can be added to it.
func quietRig(t *testing.T, change func(*Options)) (*rig, *Client) {
	r := newRig(t, Options{})
	o := r.opts
	if change != nil {
		change(&o)
	}
	c := must(New(o))
	c.refreshing.Store(true)
	t.Cleanup(func() { c.Close() })
	return r, c
}

func TestEachCallOfABatchGetsItsOwnReply(t *testing.T) {
	_, c := quietRig(t, nil)
	inBatches(t, c, nil, func(i int) {
		if i%3 == 0 {
			_, err := c.Take(t.Context(), Request{Key: "k", Limit: "nonsense"})
			_, refused := errors.AsType[*Error](err)
			equal(t, refused, true)
			return
		}
		d, err := c.Take(t.Context(), Request{Key: strconv.Itoa(i), Limit: strconv.Itoa(i) + "/1h"})
		equal(t, err, nil)
		equal(t, d.Limit, int64(i))
	})
}

func TestABatchWhoseAnswerIsLostIsChargedOnce(t *testing.T) {
	r, c := quietRig(t, nil)
	q := Request{Key: "k", Limit: "1000000/1000h"}
	lose := func(context.Context, []redis.Cmder) { r.lose.Store(true) }
	rounds := inBatches(t, c, lose, func(int) { equal(t, errorOf(c.Take(t.Context(), q)), nil) })
	r.expectLeft(q, 1_000_000-100*rounds)
}

func TestARefusedHandshakeReachesEveryCallOfABatch(t *testing.T) {
	_, c := quietRig(t, func(o *Options) { o.DB = 9999 })
	inBatches(t, c, nil, func(int) {
		_, err := c.Take(t.Context(), Request{Key: "k", Limit: "5/1h"})
		if _, refused := errors.AsType[*Error](err); !refused || errors.Is(err, ErrInDoubt) {
			t.Errorf("got %v, want the node's refusal", err)
		}
	})
}

func TestABatchThatWasNotSentIsNotInDoubt(t *testing.T) {
	t.Parallel()
	c := must(New(Options{Addrs: []string{"127.0.0.1:0"}, Timeout: time.Minute}))
	defer c.Close()
	c.retryFor.Store(int64(50 * time.Millisecond))
	c.nodes[0].pool.Load().AddHook(dialing{dial: func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		return ours, theirs.Close()
	}})
	inBatches(t, c, nil, func(int) {
		_, err := c.Take(t.Context(), Request{Key: "k", Limit: "5/1h"})
		is(t, err, ErrUnavailable)
		equal(t, errors.Is(err, ErrInDoubt), false)
	})
}

func TestOnlyLikeChargesShareABatch(t *testing.T) {
	r, c := quietRig(t, nil)
	must(r.do(t.Context(), false, "RL.POLICY", "SET", `policy.p.rule = { name = "r", by = "user", limits = "10/10h" }`))
	deadline := time.Now().Add(50 * time.Second)
	sooner, cancel := context.WithDeadline(t.Context(), deadline)
	defer cancel()
	check := func(ctx context.Context, commands []redis.Cmder) {
		subject := commands[0].Args()[1]
		for _, cmd := range commands {
			equal(t, cmd.Args()[1], subject)
		}
		ends, _ := ctx.Deadline()
		equal(t, subject == "plain" || subject == "sooner" || subject == "p", true)
		equal(t, ends.Equal(deadline), subject == "sooner")
	}
	calls := []func() error{
		func() error { return errorOf(c.Take(t.Context(), Request{Key: "plain", Limit: "5/1h"})) },
		func() error { return errorOf(c.Take(sooner, Request{Key: "sooner", Limit: "5/1h"})) },
		func() error { return errorOf(c.Take(t.Context(), Request{Policy: "p", Attrs: Attrs{"user": "ann"}})) },
		func() error { return errorOf(c.Peek(t.Context(), Request{Key: "peek", Limit: "5/1h"})) },
		func() error {
			return errorOf(c.Reserve(t.Context(), Request{Key: "hold", Limit: "1000000/1h"}, time.Minute))
		},
	}
	inBatches(t, c, check, func(i int) { equal(t, calls[i%len(calls)](), nil) })
}

func TestBatchesLeaveASilentLeader(t *testing.T) {
	c, a, b := ledBy(t, Options{})
	a.every.Lock()
	defer a.every.Unlock()
	wait := startTakes(t, c, 200)
	eventually(t, func() bool { return a.takes.Load() > 1 })
	b.sees("ours", "b", 6)
	equal(t, errors.Join(wait()...), nil)
	equal(t, b.takes.Load(), 200)
}

func TestCloseEndsBatches(t *testing.T) {
	c, a, _ := ledBy(t, Options{})
	a.calls.Lock()
	defer a.calls.Unlock()
	wait := startTakes(t, c, 200)
	eventually(t, func() bool { return a.takes.Load() > 1 })
	c.Close()
	for _, err := range wait() {
		is(t, err, ErrClosed)
	}
}

// Close ends the nodes' connections in turn. A call that is just beginning must not reach a later node meanwhile.
func TestNothingIsSentWhileConnectionsClose(t *testing.T) {
	c, a, b := ledBy(t, Options{})
	c.close()
	is(t, errorOf(c.Take(t.Context(), Request{Key: "k", Limit: "5/1m"})), ErrClosed)
	equal(t, a.takes.Load()+b.takes.Load(), 0)
}
