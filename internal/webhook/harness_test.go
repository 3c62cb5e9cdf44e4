package webhook

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// cluster is the real limiter with senders that a test makes lead.
type cluster struct {
	*testnode.Cluster
	t *testing.T

	mu  sync.Mutex
	log bytes.Buffer
}

func newCluster(t *testing.T, configure func(*limiter.Config)) *cluster {
	t.Parallel()
	c := &cluster{Cluster: testnode.New(t, configure), t: t}
	c.run(limiter.CommandPolicySet, `
policy.api.rule = [{name = "r", by = "user", limits = "fixed:1/day", notify = [100]}]
policy.sms.rule = [{name = "r", by = "user", limits = "1/1h"}]`, "", "")
	c.Advance(time.Hour)
	return c
}

func (c *cluster) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(p)
}

func (c *cluster) logged(text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Contains(c.log.String(), text)
}

func command(args ...string) limiter.Call {
	return limiter.Call{Op: limiter.Command, Body: &limiter.Body{Args: bytes.Split([]byte(strings.Join(args, "\x00")), []byte{0})}}
}

func (c *cluster) do(calls ...limiter.Call) {
	c.t.Helper()
	c.Leader.Do(&limiter.Chunk{Calls: calls})
	for i := range calls {
		if calls[i].Status != limiter.OK {
			c.t.Fatal(calls[i].ErrorText())
		}
	}
}

func (c *cluster) run(args ...string) { c.t.Helper(); c.do(command(args...)) }

// ban raises one event for each user.
func (c *cluster) ban(policy string, users ...string) {
	c.t.Helper()
	var calls []limiter.Call
	for _, user := range users {
		calls = append(calls, command(limiter.CommandBan, policy, "", "", "user="+user))
	}
	c.do(calls...)
}

type node struct {
	*Sender
	leads atomic.Bool
}

// start returns a node that has loaded the hooks, and does not lead yet.
func (c *cluster) start(hooks ...Hook) *node {
	n := &node{}
	n.Sender = New(c.Leader, n.leads.Load, slog.New(slog.NewTextHandler(c, nil)))
	n.pace = pace{poll: time.Millisecond, save: 5 * time.Millisecond, attempt: time.Minute, firstRetry: time.Millisecond, longestRetry: 4 * time.Millisecond}
	n.Configure(hooks)
	c.t.Cleanup(n.Close)
	return n
}

func (c *cluster) lead(hooks ...Hook) *node {
	n := c.start(hooks...)
	n.leads.Store(true)
	return n
}

func (n *node) stats(i int) Stats {
	all, _ := n.Stats()
	return all[i]
}

// awaitStored waits until the cursor of a webhook that has started is at the newest event.
func (c *cluster) awaitStored(name string) {
	c.t.Helper()
	eventually(c.t, "the start of "+name, func() bool { return c.logged(`started" webhook=` + name + " ") })
	eventually(c.t, "the cursor of "+name, func() bool {
		cursors, err := c.Leader.OpenCursors([]limiter.WebhookStart{{Name: name}})
		return err == nil && cursors[0].After == c.Leader.LastEvent()
	})
}

// receiver verifies every request with the specification's library.
type receiver struct {
	t   *testing.T
	url string

	mu       sync.Mutex
	requests []request
}

type request struct {
	header http.Header
	body   []byte
	event  limiter.Event
}

// newReceiver lets answer respond to the n-th request, counted from 0. Without it, the status is 200.
func newReceiver(t *testing.T, answer func(n int, w http.ResponseWriter, r *http.Request)) *receiver {
	rec := &receiver{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		n := rec.record(request{header: r.Header, body: body})
		if answer != nil {
			answer(n, w, r)
		}
	}))
	t.Cleanup(server.Close)
	rec.url = server.URL
	return rec
}

func (rec *receiver) record(r request) int {
	var p struct {
		Type      string
		Timestamp time.Time
		Data      limiter.Event
	}
	if err := json.Unmarshal(r.body, &p); err != nil || p.Type != p.Data.Type || !p.Timestamp.Equal(p.Data.Time) || p.Timestamp.IsZero() {
		rec.t.Errorf("payload %s: %v", r.body, err)
	}
	if err := r.verify(secret); err != nil {
		rec.t.Errorf("%v: %v", r.header, err)
	}
	r.event = p.Data
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.requests = append(rec.requests, r)
	return len(rec.requests) - 1
}

func (r request) verify(secret string) error {
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		return err
	}
	return verifier.Verify(r.body, r.header)
}

func (rec *receiver) hook(name string) Hook {
	keys, _ := ParseSecrets(secret)
	return Hook{Name: name, URL: rec.url, Keys: keys}
}

func (rec *receiver) all() []request {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return slices.Clone(rec.requests)
}

// await waits for as many requests as there are words, and compares them with their events'
// users, or the types of events without one.
func (rec *receiver) await(want string) []request {
	rec.t.Helper()
	eventually(rec.t, "the requests "+want, func() bool { return len(rec.all()) >= len(strings.Fields(want)) })
	var got []string
	for _, r := range rec.all() {
		user, ok := strings.CutPrefix(r.event.Key, "user=")
		if !ok {
			user = r.event.Type
		}
		got = append(got, user)
	}
	if strings.Join(got, " ") != want {
		rec.t.Fatalf("got %v, want %s", got, want)
	}
	return rec.all()
}

var eventually = testenv.Poller(30*time.Second, time.Millisecond)

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}
