package integration

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"limitd/client"
	"limitd/client/internal/testserver"
	"limitd/examples/policies"
	"limitd/fsm"
	"limitd/internal/base/redisclient"
	"limitd/internal/service/admin"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/resp"
)

// rig is a client of the real limiter, whose clock moves only when the test advances it.
type rig struct {
	*client.Client
	net.Listener
	t       *testing.T
	opts    client.Options
	cluster *testnode.Cluster
	lose    atomic.Bool // break the connection instead of sending the next decision
}

type readyNode struct{ admin.Admin }

func (readyNode) Status() admin.Status { return admin.Status{Ready: true, WritesEntry: fsm.ReadsEntry} }

func (r *rig) Accept() (net.Conn, error) {
	conn, err := r.Listener.Accept()
	return testserver.LossyConn{Conn: conn, Lose: &r.lose}, err
}

func (r *rig) Close() error { return r.Listener.Close() }

func newRig(t *testing.T, o client.Options) *rig {
	t.Parallel()
	r := &rig{t: t, cluster: testnode.New(t, nil), Listener: must(net.Listen("tcp", "127.0.0.1:0"))}
	server := resp.NewServer(resp.Config{Logger: slog.New(slog.DiscardHandler)}, r.cluster.Leader, readyNode{})
	go server.Serve(r)
	o.Addrs = append(o.Addrs, r.Addr().String())
	o.Timeout, o.AttemptTimeout, o.FallbackTimeout = time.Minute, time.Minute, time.Minute
	o.CloseTimeout = 2 * time.Minute
	r.opts = o
	r.Client = must(client.New(o))
	t.Cleanup(func() { r.Client.Close(); server.Close() })
	r.setPolicies(policies.Document())
	return r
}

func (r *rig) setPolicies(document string) {
	r.t.Helper()
	raw := redisclient.New(redisclient.Options{Addr: r.Addr().String(), DialTimeout: time.Minute, ReadTimeout: time.Minute})
	defer raw.Close()
	if err := raw.Do(r.t.Context(), "RL.POLICY", "SET", document).Err(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) expectLeft(q client.Request, want int64) {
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

func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	testenv.Poller(time.Minute, 5*time.Millisecond)(t, "the condition", ok)
}

func commitStats(c *client.Client) client.Stats {
	s := c.Stats()
	return client.Stats{PendingCommits: s.PendingCommits, LostCommits: s.LostCommits}
}

// visit returns the status, Retry-After and RateLimit of one request through the middleware.
func visit(c *client.Client, q client.Request, o client.MiddlewareOptions, handler http.HandlerFunc) string {
	w := httptest.NewRecorder()
	o.OnError = func(*http.Request, error) {}
	c.Middleware(func(*http.Request) client.Request { return q }, o)(handler).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	return fmt.Sprint(w.Code, "|", w.Header().Get("Retry-After"), "|", w.Header().Get("RateLimit"))
}

func served(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }
