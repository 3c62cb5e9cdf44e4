package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// awake makes renewals wait in real time, so that they do not move the cluster's clock.
func (r *rig) awake() *rig {
	r.sleep = r.pause
	return r
}

// reporting is a source that reports when it is closed.
type reporting struct {
	*io.PipeReader
	hold *Hold
}

func (s reporting) Close() error { return errors.Join(s.hold.Report(Cost(7)), s.PipeReader.Close()) }

func TestAStreamSettlesHoweverItEnds(t *testing.T) {
	for ending, want := range map[string]error{"hang-up": context.Canceled, "unread": errUnread, "lost": ErrHoldLost, "client closed": ErrClosed} {
		t.Run(ending, func(t *testing.T) {
			r, q := newRig(t, Options{}).awake(), Request{Key: "k", Limit: "log:100/1h", Cost: 60}
			c := must(New(r.opts))
			defer c.Close()
			renew := make(chan struct{})
			c.sleep = func(ctx context.Context, _ time.Duration) error {
				select {
				case <-renew:
				case <-ctx.Done():
				}
				return ctx.Err()
			}
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			var s *stream
			is(t, c.Do(ctx, q, time.Hour, func(_ context.Context, h *Hold) error {
				source, _ := io.Pipe()
				s = h.Stream(reporting{source, h}).(*stream)
				equal(t, h.Cancel(ctx) != nil, true)
				return nil
			}), nil)
			r.expectLeft(q, 40)
			switch ending {
			case "hang-up":
				hangUp()
			case "unread":
				s.idle.Reset(0)
			case "lost":
				is(t, r.Reset(ctx, q), nil)
				close(renew)
			case "client closed":
				c.Close()
			}
			eventually(t, func() bool { return must(r.Peek(t.Context(), q)).Remaining == 93 })
			is(t, errorOf(s.Read(make([]byte, 1))), want)
			is(t, s.h.Report(Cost(1)), ErrHoldEnded)
		})
	}
}

type hangingSource struct {
	io.Reader
	until <-chan struct{}
}

func (s hangingSource) Close() error { <-s.until; return nil }

func TestASourceHasLimitedTimeToClose(t *testing.T) {
	r, q := newRig(t, Options{}).awake(), Request{Key: "k", Limit: "log:100/1h", Cost: 60}
	h := must(r.Reserve(t.Context(), q, 50*time.Millisecond))
	is(t, h.Report(Cost(7)), nil)
	h.Stream(hangingSource{until: t.Context().Done()})
	eventually(t, func() bool { return must(r.Peek(t.Context(), q)).Remaining == 93 })
}

func TestALostHoldDoesNotWaitLongForItsSource(t *testing.T) {
	r := newRig(t, Options{}).awake()
	for _, tied := range []string{"before", "after"} {
		q := Request{Key: tied, Limit: "log:100/1h", Cost: 60}
		h := must(r.Reserve(t.Context(), q, time.Hour))
		is(t, h.Report(Cost(7)), nil)
		is(t, r.Reset(t.Context(), q), nil)
		h.sent = h.sent.Add(-30 * time.Minute) // its renewal is due
		if tied == "after" {
			<-h.startRenewing(t.Context(), false).Done()
		}
		h.Stream(hangingSource{until: t.Context().Done()})
		eventually(t, func() bool { return must(r.Peek(t.Context(), q)).Remaining == 93 })
	}
}

func TestWorkThatOutlastsItsLostHoldIsCommittedInTime(t *testing.T) {
	r, q := newRig(t, Options{}), Request{Key: "k", Limit: "log:100/1h", Cost: 60}
	reported := make(chan struct{})
	r.sleep = func(ctx context.Context, d time.Duration) error {
		<-reported
		if d != lostWorkTime {
			d = time.Minute // the renewal comes too late
		}
		r.cluster.Advance(d)
		return ctx.Err()
	}
	is(t, r.Do(t.Context(), q, time.Minute, func(_ context.Context, h *Hold) error {
		is(t, h.Report(Cost(7)), nil)
		close(reported)
		eventually(t, func() bool { return must(r.Peek(t.Context(), q)).Remaining == 93 })
		r.cluster.Advance(10 * time.Minute)
		is(t, h.Report(Cost(9)), ErrHoldLost)
		is(t, h.Commit(t.Context(), Cost(9)), ErrHoldLost)
		return nil
	}), ErrHoldLost)
	r.expectLeft(q, 93)
	eventually(t, func() bool { return commitStats(r.Client) == Stats{} })
}

func TestTheLogHashesTextAttributes(t *testing.T) {
	q := Request{Policy: "p", Attrs: Attrs{"key": "abc", "tokens": "100"}}
	equal(t, q.subject(), "[cost 1 policy p key=sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad tokens=100]")
	q.Attrs["key"] = "4155550123"
	equal(t, strings.Contains(q.subject(), "4155550123"), false)
}

// Close waits for the source for a quarter of CloseTimeout, in real time. The commit has the rest.
func TestCloseCommitsAStreamWhoseSourceHangs(t *testing.T) {
	r, q := newRig(t, Options{CloseTimeout: 16 * time.Second}).awake(), Request{Key: "k", Limit: "log:100/1h", Cost: 60}
	c := must(New(r.opts))
	h := must(c.Reserve(t.Context(), q, time.Hour))
	h.Stream(hangingSource{until: t.Context().Done()})
	is(t, h.Report(Cost(7)), nil)
	c.Close()
	r.expectLeft(q, 93)
}

func TestWorkDoesNotBeginAfterItsCallerHasGivenUp(t *testing.T) {
	r := newRig(t, Options{}).awake()
	ctx, giveUp := context.WithCancel(t.Context())
	r.nodes[0].pool.Load().AddHook(afterCall(func(*redis.Cmd) { giveUp() }))
	q := Request{Key: "k", Limit: "log:100/1h", ID: "own"}
	is(t, r.Do(ctx, q, time.Second, func(context.Context, *Hold) error { return errors.New("it began") }), context.Canceled)
	r.cluster.Advance(2 * time.Second)
	r.expectLeft(Request{Key: q.Key, Limit: q.Limit}, 100)
}

func TestCommitsDisplaceCancelsFromAFullQueue(t *testing.T) {
	c := must(New(Options{Addrs: []string{"127.0.0.1:0"}, CloseTimeout: 1, AttemptTimeout: 1}))
	defer c.Close()
	c.settler.senders = maxSettlers // so that none starts
	c.abandon("cancelled")
	for range maxQueued + 1 {
		s := &settlement{args: []any{"RL.COMMIT", "h"}}
		c.settler.begin(s)
		c.settleLater(s)
	}
	equal(t, commitStats(c), Stats{PendingCommits: maxQueued, LostCommits: 1})
	equal(t, len(c.settler.cancels), 0)
}

// Under on_expiry = "charge", a cancel that arrives after the ttl still saves the estimate.
func TestACancelOutlastsTheTTLUnlessTheCallerNamedTheHold(t *testing.T) {
	r := newRig(t, Options{}).awake()
	for name, commits := range map[string]int64{"": 0, "own": 1} {
		h := must(r.Reserve(t.Context(), Request{Key: "k", Limit: "log:100/1h", ID: name}, time.Second))
		cancel, _ := h.settlementOf(nil)
		r.cluster.Advance(30 * time.Second)
		is(t, r.sendUntilAnswered(cancel), nil)
		equal(t, must(r.do(t.Context(), false, "RL.COMMIT", h.ID)), any(commits))
	}
}

func TestCloseCommitsWorkThatIsStillRunning(t *testing.T) {
	r, q := newRig(t, Options{}).awake(), Request{Key: "k", Limit: "log:100/1h", Cost: 60}
	c := must(New(r.opts))
	running, done := make(chan struct{}), make(chan error)
	go func() {
		done <- c.Do(t.Context(), q, time.Hour, func(ctx context.Context, h *Hold) error {
			h.Report(Cost(7))
			close(running)
			<-ctx.Done()
			return nil
		})
	}()
	<-running
	impatient, stop := context.WithCancel(t.Context())
	stop()
	c.settler.endWork(impatient, t.Context())
	is(t, errors.Join(<-done, c.Close()), nil)
	r.expectLeft(q, 93)
}

func TestAStreamGoesOnFromTheLastRenewal(t *testing.T) {
	r := newRig(t, Options{}).awake()
	h := must(r.Reserve(t.Context(), Request{Key: "k", Limit: "concurrent:1"}, time.Minute))
	is(t, h.Renew(t.Context(), time.Hour), nil)
	r.cluster.Advance(2 * time.Minute)
	equal(t, h.ttl, time.Hour)
	equal(t, string(must(io.ReadAll(h.Stream(io.NopCloser(strings.NewReader("all")))))), "all")
}

func TestTheMiddlewareRenewsPastAHangUpAndChargesARefusedReport(t *testing.T) {
	r, q := newRig(t, Options{}), Request{Key: "k", Limit: "log:100/1h", Cost: 60}
	asleep := make(chan context.Context, 1)
	r.sleep = func(ctx context.Context, d time.Duration) error {
		if d > 0 {
			asleep <- ctx
		}
		return r.pause(ctx, d)
	}
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	options := MiddlewareOptions{PermitTTL: time.Minute, OnError: func(*http.Request, error) {}}
	r.Middleware(func(*http.Request) Request { return q }, options)(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		hangUp()
		is(t, (<-asleep).Err(), nil)
		permit, _ := PermitFrom(req.Context())
		permit.Report(Cost(-1))
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	r.cluster.Advance(5 * time.Minute)
	r.expectLeft(q, 40)
}

// staleLogin answers renewals as a node does that refuses the login, while left is positive.
type staleLogin struct {
	afterCall
	left *atomic.Int64
}

func (r staleLogin) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if name, ok := cmd.Args()[0].(*commandName); ok && name.name == "RL.RENEW" && r.left.Add(-1) >= 0 {
			return &Error{"WRONGPASS", "no"}
		}
		return next(ctx, cmd)
	}
}

func TestARefusedRenewalIsRepeatedUntilTheTTLHasPassed(t *testing.T) {
	r := newRig(t, Options{}).awake()
	var left atomic.Int64
	r.nodes[0].pool.Load().AddHook(staleLogin{left: &left})
	due := func(key string, in time.Duration) context.Context {
		h := must(r.Reserve(t.Context(), Request{Key: key, Limit: "concurrent:1"}, time.Hour))
		h.sent = h.sent.Add(in - time.Hour)
		return h.startRenewing(t.Context(), true)
	}
	left.Store(2)
	work := due("soon accepted", 30*time.Minute)
	eventually(t, func() bool { return left.Load() < 0 || work.Err() != nil })
	is(t, work.Err(), nil)

	left.Store(1 << 30)
	work = due("never accepted", time.Minute)
	eventually(t, func() bool { return left.Load() < 1<<30 })
	r.cluster.Advance(2 * time.Minute)
	eventually(t, func() bool { return work.Err() != nil })
	is(t, context.Cause(work), ErrHoldLost)
}
