package webhook

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"limitd/internal/base/osutil"
	"limitd/limiter"
)

// pageSize is how many events a worker reads at once. It keeps the leader's round short.
const pageSize = 100

// worker delivers the events of one webhook while this node leads.
type worker struct {
	*entry
	feed      *limiter.Limiter
	leading   func() bool
	pace      pace
	log       *slog.Logger
	transport *http.Transport

	after atomic.Int64 // the last event that was delivered, filtered out or missed
}

func (w *worker) run(ctx context.Context) {
	defer w.transport.CloseIdleConnections()
	defer w.counts.oldest.Store(0)
	for ctx.Err() == nil {
		if w.feed.LastEvent() <= w.after.Load() {
			w.counts.oldest.Store(0)
			osutil.Sleep(ctx, w.pace.poll)
			continue
		}
		page, err := w.feed.EventsAfter(w.after.Load(), pageSize)
		if err != nil {
			w.log.Debug("cannot read events for a webhook", "error", err)
			w.counts.oldest.CompareAndSwap(0, w.feed.Date().UnixNano())
			osutil.Sleep(ctx, w.pace.firstRetry)
			continue
		}
		w.deliverPage(ctx, page)
		if !page.More {
			osutil.Sleep(ctx, w.pace.poll) // a steady trickle of events is read in batches
		}
	}
}

// deliverPage returns when the worker has passed the page, or ctx has ended.
func (w *worker) deliverPage(ctx context.Context, page limiter.EventPage) {
	// The feed tells a reader at 0 nothing about dropped classes.
	mayMiss := w.after.Load() == 0 || slices.ContainsFunc(page.Missed, w.selectsClass)
	// IDs are consecutive and the page is unfiltered, so any other ID up to Next was dropped.
	missed := page.Next - w.after.Load() - int64(len(page.Events))
	if missed > 0 && mayMiss {
		w.counts.missed.Add(uint64(missed))
		w.log.Error("the feed dropped events before the webhook reached them", "events", missed, "after", w.after.Load(), "classes", page.Missed)
	}
	for i := range page.Events {
		e := &page.Events[i]
		w.after.Store(e.ID - 1)
		if w.selects(e) && !w.deliver(ctx, e) {
			return
		}
	}
	w.after.Store(page.Next)
}

// deliver posts an event until it is accepted. It reports false if ctx ends first.
func (w *worker) deliver(ctx context.Context, e *limiter.Event) bool {
	m, err := newMessage(w.Name, e)
	if err != nil {
		w.counts.missed.Add(1)
		w.log.Error("cannot encode an event for a webhook", "event", e.ID, "error", err)
		return true
	}
	w.counts.oldest.Store(e.Time.UnixNano())
	for failures := 0; ctx.Err() == nil; {
		if !w.leading() {
			osutil.Sleep(ctx, w.pace.poll)
			continue
		}
		retryAfter, err := w.post(ctx, m)
		if err == nil {
			w.counts.delivered.Add(1)
			if failures > 0 {
				w.log.Info("webhook delivered after failures", "event", e.ID, "failures", failures)
			}
			return true
		}
		if ctx.Err() != nil {
			break
		}
		failures++
		w.counts.failed.Add(1)
		wait := w.pace.backoff(failures, retryAfter)
		w.log.Warn("webhook delivery failed", "event", e.ID, "error", err, "failures", failures, "retry_in", wait.Round(time.Millisecond))
		osutil.Sleep(ctx, wait)
	}
	return false
}

// pace holds the timings, which tests shorten.
type pace struct {
	poll         time.Duration // between looks at this node's role and newest event
	save         time.Duration // between writes of the cursors
	attempt      time.Duration // from the dial to the response
	firstRetry   time.Duration
	longestRetry time.Duration
	quietStart   time.Duration // a new leader may need this long to learn the feature level
}

var defaultPace = pace{
	poll: 50 * time.Millisecond, save: time.Second, attempt: 15 * time.Second,
	firstRetry: 250 * time.Millisecond, longestRetry: time.Minute, quietStart: 2 * time.Second,
}

// backoff is the wait after that many failures in a row. It doubles, less up to a quarter at random.
func (p pace) backoff(failures int, retryAfter time.Duration) time.Duration {
	wait := min(p.firstRetry<<min(failures-1, 20), p.longestRetry)
	return min(max(wait-rand.N(wait/4), retryAfter), p.longestRetry)
}
