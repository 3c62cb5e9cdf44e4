package client

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/client/internal/testserver"
)

// rig is a client of the real limiter, which runs in a child process. Sleeping moves the clock of both.
type rig struct {
	*Client
	net.Listener
	t       *testing.T
	cluster *testserver.Cluster
	lose    atomic.Bool // break the connection instead of sending the next decision
}

func (r *rig) Accept() (net.Conn, error) {
	conn, err := r.Listener.Accept()
	return testserver.LossyConn{Conn: conn, Lose: &r.lose}, err
}

func (r *rig) Close() error { return r.Listener.Close() }

func newRig(t *testing.T, o Options) *rig { return newRigWith(t, o, testserver.Config{}) }

func newRigWith(t *testing.T, o Options, config testserver.Config) *rig {
	t.Parallel()
	is(t, testserver.WatchSources(), nil)
	cluster := must(must(testserver.Shared()).NewCluster(config))
	r := &rig{t: t, cluster: cluster, Listener: must(net.Listen("tcp", "127.0.0.1:0"))}
	go cluster.Serve(r)
	o.Addrs, o.Timeout, o.AttemptTimeout = append(o.Addrs, r.Addr().String()), time.Minute, time.Minute
	o.FallbackTimeout = time.Minute
	o.CloseTimeout = cmp.Or(o.CloseTimeout, time.Minute)
	r.Client = must(New(o))
	r.now = cluster.Now
	r.sleep = func(ctx context.Context, d time.Duration) error {
		r.cluster.Advance(d)
		return ctx.Err()
	}
	t.Cleanup(func() {
		r.Client.Close()
		r.Listener.Close()
		is(t, cluster.Close(), nil)
	})
	must(r.do(t.Context(), false, "RL.POLICY", "SET", cluster.Policies))
	return r
}

// impatient returns a second client, which gives up soon on a cluster that is down.
func (r *rig) impatient() *Client {
	c := must(New(r.opts))
	c.now = r.now
	giveUpSoon(c)
	r.t.Cleanup(func() { c.Close() })
	return c
}

// giveUpSoon stops retries early but lets each attempt finish, so that a slow machine
// neither looks like an outage nor runs an abandoned call later.
func giveUpSoon(c *Client) {
	c.retryFor.Store(int64(20 * time.Millisecond))
	c.nodes[0].pool.Load().AddHook(wholeAttempts{})
}

type wholeAttempts struct{ afterCall }

func (wholeAttempts) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return next(context.WithoutCancel(ctx), cmd) }
}

func (wholeAttempts) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error { return next(context.WithoutCancel(ctx), cmds) }
}

func (r *rig) elapsed() time.Duration { return r.cluster.Elapsed() }

func (r *rig) expectLeft(q Request, want int64) {
	r.t.Helper()
	equal(r.t, must(r.Peek(r.t.Context(), q)).Remaining, want)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errorOf[T any](_ T, err error) error { return err }

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got the error %v, want %v", err, want)
	}
}

func denial(t *testing.T, err error) Decision {
	t.Helper()
	denied, ok := errors.AsType[*DeniedError](err)
	if !ok {
		t.Fatalf("got %v, want a denial", err)
	}
	return denied.Decision
}

func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the condition never held")
		}
	}
}

func commitStats(c *Client) Stats {
	s := c.Stats()
	return Stats{PendingCommits: s.PendingCommits, LostCommits: s.LostCommits}
}
