package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/testutil/nettest"
)

// failingNode answers every command of limitd with an error. With reply "", it answers
// nothing at all, like a process that is stopped.
func failingNode(t *testing.T, reply string) string {
	if reply == "" {
		ln := nettest.Listen(t)
		return ln.Addr().String()
	}
	return nettest.StartRESP(t, func(_ net.Conn, args []string) string {
		if strings.HasPrefix(args[0], "RL.") {
			return "-" + reply + "\r\n"
		}
		return "-ERR unknown command\r\n"
	})
}

func TestFailOpenCoversEveryUndecidedCall(t *testing.T) {
	for reply, undecided := range map[string]bool{
		"OOM the leader is at limits.max_memory": true, "BUSY queue": true, "LOADING state": true, "TRYAGAIN now": true,
		"CLUSTERDOWN no leader": true, "INDOUBT perhaps": true, "ERR max number of clients reached": true,
		"ERR unknown policy": false, "NOPERM no": false, "NOAUTH no": false, "WRONGTYPE no": false,
	} {
		t.Run(reply, func(t *testing.T) {
			t.Parallel()
			c := must(New(Options{
				Addrs: []string{failingNode(t, reply)}, AttemptTimeout: time.Minute, FallbackTimeout: time.Minute,
				CloseTimeout: time.Millisecond, // the node never accepts the cancel of a hold that is in doubt
			}))
			defer c.Close()
			giveUpSoon(c)
			status := map[bool]string{true: "204", false: "503"}[undecided]
			for _, q := range []Request{{Key: "k", Limit: "5/1m"}, {Policy: "p"}, {Key: "k", Limit: "5/1m", Lease: true}} {
				equal(t, visit(c, q, MiddlewareOptions{FailOpen: true}, served)[:3], status)
				equal(t, visit(c, q, MiddlewareOptions{FailOpen: true, PermitTTL: time.Hour}, served)[:3], status)
				equal(t, visit(c, q, MiddlewareOptions{}, served)[:3], "503")
				q.Fallback = NewLocalLimit(1, time.Hour)
				d, err := c.Take(t.Context(), q)
				equal(t, err == nil && d.Allowed && d.Reason == ReasonFallback, undecided)
			}
		})
	}
}

func TestTheCallersOwnDeadlineIsNoOutage(t *testing.T) {
	silent := nettest.Listen(t)
	c := must(New(Options{Addrs: []string{silent.Addr().String()}, Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Minute}))
	defer c.Close()
	for _, q := range []Request{{Key: "k", Limit: "5/1m"}, {Key: "k", Limit: "5/1m", Lease: true}} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		w := httptest.NewRecorder()
		c.Middleware(func(*http.Request) Request { return q }, MiddlewareOptions{FailOpen: true})(http.HandlerFunc(served)).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/", nil))
		cancel()
		equal(t, w.Code, http.StatusServiceUnavailable)

		ctx, cancel = context.WithTimeout(t.Context(), 20*time.Millisecond)
		q.Fallback = AdmitAll
		is(t, errorOf(c.Take(ctx, q)), context.DeadlineExceeded)
		cancel()
	}
}

func TestACallThatWasNotSentIsNotInDoubt(t *testing.T) {
	r, q := newRig(t, Options{}), Request{Key: "k", Limit: "5/1h"}
	dials := map[string]func(context.Context) (net.Conn, error){
		"dial timeout": func(ctx context.Context) (net.Conn, error) { return nil, context.DeadlineExceeded },
		"closed in the handshake": func(context.Context) (net.Conn, error) {
			ours, theirs := net.Pipe()
			return ours, theirs.Close()
		},
		"TLS handshake": func(context.Context) (net.Conn, error) { return nil, io.EOF },
	}
	for name, dial := range dials {
		c := must(New(Options{Addrs: []string{"127.0.0.1:0", r.Addr().String()}, DisableAutoID: true, Timeout: time.Minute, AttemptTimeout: time.Minute}))
		defer c.Close()
		c.nodes[0].pool.Load().AddHook(dialing{dial: dial})
		if d, err := c.Take(t.Context(), q); !d.Allowed {
			t.Errorf("%s: the next node was not asked: %v", name, err)
		}
	}
	r.expectLeft(q, 2)

	c := must(New(Options{Addrs: []string{failingNode(t, "")}, DisableAutoID: true, Timeout: 50 * time.Millisecond}))
	defer c.Close()
	if _, err := c.Take(t.Context(), q); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrInDoubt) {
		t.Errorf("a node that never answered the handshake: %v", err)
	}
}

// The test would time out if any of these waited for Timeout.
func TestFallbacksDoNotWaitForASilentCluster(t *testing.T) {
	t.Parallel()
	c := must(New(Options{Addrs: []string{failingNode(t, "")}, Timeout: time.Hour, AttemptTimeout: time.Hour}))
	defer c.Close()
	equal(t, c.opts.FallbackTimeout, 200*time.Millisecond)
	q := Request{Key: "k", Limit: "5/1m"}
	equal(t, visit(c, q, MiddlewareOptions{FailOpen: true, PermitTTL: time.Hour}, served), "204||")
	q.Fallback = AdmitAll
	equal(t, must(c.Take(t.Context(), q)).Reason, ReasonFallback)
}

type countingLogger struct{ lines atomic.Int64 }

func (l *countingLogger) Printf(context.Context, string, ...any) { l.lines.Add(1) }
func (l *countingLogger) Write(p []byte) (int, error)            { l.lines.Add(1); return len(p), nil }

// go-redis has one logger, which must be set before any goroutine uses it.
var logged = &countingLogger{}

func init() { redis.SetLogger(logged) }

func TestAnOutageIsLoggedOnce(t *testing.T) {
	defer log.SetOutput(log.Writer())
	log.SetOutput(logged)
	before := logged.lines.Load()
	c := must(New(Options{Addrs: []string{"127.0.0.1:0"}, FallbackTimeout: 10 * time.Millisecond}))
	defer c.Close()
	c.now = func() time.Time { return time.Time{} }
	handler := c.Middleware(func(*http.Request) Request { return Request{Key: "k", Limit: "5/1m"} }, MiddlewareOptions{FailOpen: true})(http.HandlerFunc(served))
	for range 20 {
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
	}
	equal(t, logged.lines.Load()-before, 1)
}

// dialing replaces a node's dialer.
type dialing struct {
	wholeAttempts
	dial func(context.Context) (net.Conn, error)
}

func (d dialing) DialHook(redis.DialHook) redis.DialHook {
	return func(ctx context.Context, _, _ string) (net.Conn, error) { return d.dial(ctx) }
}

// silentTakes refuses each RL.LEASE, and after the first leaves each RL.TAKE unanswered.
type silentTakes struct {
	afterCall
	fetched *atomic.Bool
}

func (s silentTakes) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		switch name := fmt.Sprint(cmd.Args()[0]); {
		case name == "RL.LEASE":
			s.fetched.Store(true)
			cmd.Args()[2] = "no limit"
		case name == "RL.TAKE" && s.fetched.Load():
			<-ctx.Done()
			return ctx.Err()
		}
		return next(ctx, cmd)
	}
}

func TestALeasedCallFallsBackAfterAnAnsweredFetch(t *testing.T) {
	o := newRig(t, Options{}).opts
	o.FallbackTimeout = 200 * time.Millisecond
	c, hook := must(New(o)), silentTakes{fetched: new(atomic.Bool)}
	defer c.Close()
	c.nodes[0].pool.Load().AddHook(hook)
	eventually(t, func() bool { // the first calls on a key fetch nothing
		d, err := c.Take(t.Context(), Request{Key: "k", Limit: "100000/1s", Lease: true, Fallback: AdmitAll})
		is(t, err, nil)
		return hook.fetched.Load() && d.Reason == ReasonFallback
	})
}
