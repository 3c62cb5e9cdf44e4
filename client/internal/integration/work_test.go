package integration

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"limitd/client"
)

// A permit must not be lost just because no rule had anything to hold.
func TestHoldOfNothingRenews(t *testing.T) {
	r := newRig(t, client.Options{})
	for _, q := range []client.Request{
		{Policy: "otp", Attrs: client.Attrs{"phone": "01712345678", "ip": "10.0.0.1"}}, // exempt
		{Policy: "search", Attrs: client.Attrs{"user": "ann"}},
		{Policy: "bots", Attrs: client.Attrs{"ip": "::1"}},
	} {
		h := must(r.Reserve(t.Context(), q, time.Minute))
		is(t, h.Renew(t.Context(), time.Minute), nil)
		is(t, h.Commit(t.Context()), nil)
	}
}

func TestDoSettles(t *testing.T) {
	failed := errors.New("failed")
	for name, c := range map[string]struct {
		work func(*client.Hold, context.CancelFunc) error
		left int64
		err  string
	}{
		"a report outlasts an error": {func(h *client.Hold, _ context.CancelFunc) error { h.Report(client.Cost(7)); return failed }, 93, "failed"},
		"a hang-up":                  {func(_ *client.Hold, hangUp context.CancelFunc) error { hangUp(); return failed }, 40, "failed"},
		"a deadline of its own":      {func(*client.Hold, context.CancelFunc) error { return context.DeadlineExceeded }, 40, "deadline"},
		"a panic":                    {func(*client.Hold, context.CancelFunc) error { panic("on purpose") }, 100, ""},
		"an invalid report":          {func(h *client.Hold, _ context.CancelFunc) error { return h.Report(client.Cost(-1)) }, 40, "ERR"},
		"its own commit": {func(h *client.Hold, _ context.CancelFunc) error {
			return h.Commit(context.Background(), client.Cost(9))
		}, 91, ""},
		"its own cancel": {func(h *client.Hold, _ context.CancelFunc) error { return h.Cancel(context.Background()) }, 100, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r, q := newRig(t, client.Options{}), client.Request{Key: "k", Limit: "log:100/1h", Cost: 60}
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			var err error
			func() {
				defer func() { recover() }()
				err = r.Do(ctx, q, time.Hour, func(_ context.Context, h *client.Hold) error { return c.work(h, hangUp) })
			}()
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("got the error %v, want %q", err, c.err)
			}
			r.cluster.Advance(time.Minute)
			r.expectLeft(q, c.left)
			equal(t, commitStats(r.Client), client.Stats{})
		})
	}
}

func TestAReaderReportsWhatItFoundInTheLastBytes(t *testing.T) {
	r := newRig(t, client.Options{})
	for _, end := range []error{io.EOF, io.ErrUnexpectedEOF} {
		q := client.Request{Key: end.Error(), Limit: "log:100/1h", Cost: 60}
		h := must(r.Reserve(t.Context(), q, time.Hour))
		s := h.Stream(io.NopCloser(iotest.DataErrReader(io.MultiReader(strings.NewReader("usage"), iotest.ErrReader(end)))))
		text, err := io.ReadAll(s)
		equal(t, err == nil, end == io.EOF)
		is(t, h.Report(client.Cost(int64(len(text)))), nil)
		is(t, s.Close(), nil)
		r.expectLeft(q, 95)
	}
}

type readerFunc func([]byte) (int, error)

func (fn readerFunc) Read(p []byte) (int, error) { return fn(p) }

func TestACancelledSourceIsChargedWhateverItsError(t *testing.T) {
	r, q := newRig(t, client.Options{}), client.Request{Key: "k", Limit: "log:100/1h"}
	for range 50 { // the read races with the end of the context
		ctx, stop := context.WithCancelCause(t.Context())
		var s io.ReadCloser
		is(t, r.Do(ctx, q, time.Hour, func(_ context.Context, h *client.Hold) error {
			s = h.Stream(io.NopCloser(readerFunc(func([]byte) (int, error) {
				stop(errors.New("the user has left"))
				return 0, io.ErrClosedPipe
			})))
			return nil
		}), nil)
		equal(t, errorOf(s.Read(make([]byte, 1))) != nil, true)
		is(t, s.Close(), nil)
	}
	r.expectLeft(q, 50)
}

// lateContext has ended, but has not told its children yet.
type lateContext struct {
	context.Context
	ended *atomic.Bool
}

func (c lateContext) Err() error {
	if c.ended.Load() {
		return context.Canceled
	}
	return nil
}

func TestWorkThatSeesItsCallersEndFirstIsCancelled(t *testing.T) {
	r, q := newRig(t, client.Options{}), client.Request{Key: "k", Limit: "log:100/1h"}
	ctx, gone := lateContext{context.Background(), new(atomic.Bool)}, errors.New("gone")
	is(t, r.Do(ctx, q, time.Hour, func(context.Context, *client.Hold) error { ctx.ended.Store(true); return gone }), gone)
	r.expectLeft(q, 99)

	ctx.ended.Store(false)
	is(t, r.Do(ctx, q, time.Hour, func(_ context.Context, h *client.Hold) error {
		return errorOf(io.ReadAll(h.Stream(io.NopCloser(readerFunc(func([]byte) (int, error) { ctx.ended.Store(true); return 0, io.EOF })))))
	}), context.Canceled)
	r.expectLeft(q, 98)
}

// dueContext reaches its deadline when it is told to, before its timer has fired.
type dueContext struct {
	context.Context
	due *atomic.Bool
}

func (c dueContext) Deadline() (time.Time, bool) { return time.Unix(1, 0), c.due.Load() }

func TestWorkThatEndsAtItsDeadlineIsCancelled(t *testing.T) {
	r, q := newRig(t, client.Options{}), client.Request{Key: "k", Limit: "log:100/1h"}
	ctx := dueContext{context.Background(), new(atomic.Bool)}
	is(t, r.Do(ctx, q, time.Hour, func(context.Context, *client.Hold) error { ctx.due.Store(true); return os.ErrDeadlineExceeded }), os.ErrDeadlineExceeded)
	r.expectLeft(q, 99)
}

func TestACommitOfAForgottenHoldIsLost(t *testing.T) {
	r := newRig(t, client.Options{})
	h := must(r.Reserve(t.Context(), client.Request{Key: "k", Limit: "log:100/1h"}, time.Second))
	r.cluster.Advance(time.Hour)
	equal(t, h.Commit(t.Context()) != nil, true)
	equal(t, commitStats(r.Client), client.Stats{LostCommits: 1})
}

func TestCloseLeavesNoHoldAndLosesNoCharge(t *testing.T) {
	r := newRig(t, client.Options{})
	c := must(client.New(r.opts))
	q := client.Request{Limits: []client.Limit{{Key: "n", Limit: "log:100000/1h"}, {Key: "k", Limit: "concurrent:4"}}, MaxWait: time.Hour}
	var begun atomic.Int64
	var workers sync.WaitGroup
	for range 8 {
		workers.Go(func() {
			var err error
			for err == nil {
				err = c.Do(t.Context(), q, time.Hour, func(context.Context, *client.Hold) error { begun.Add(1); return nil })
			}
			is(t, err, client.ErrClosed)
		})
	}
	eventually(t, func() bool { return begun.Load() > 50 })
	is(t, c.Close(), nil)
	workers.Wait()
	r.expectLeft(client.Request{Key: "k", Limit: "concurrent:4"}, 4)
	r.expectLeft(client.Request{Key: "n", Limit: "log:100000/1h"}, 100000-begun.Load())
}
