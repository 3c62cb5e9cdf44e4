package webhook

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/osutil"
	"limitd/limiter"
)

// Sender runs a node's webhooks. It is safe for concurrent use.
//
//   - Events arrive in order, at least once. The leader sends an event when it is committed and the
//     previous one has been accepted, so it delivers at most one per round trip. The position in
//     the feed is replicated once a second and at a clean stop, so a new leader may repeat the last
//     events.
//   - Webhook-Id is the same in every attempt. After a restore, new events reuse values of data.id,
//     but never a Webhook-Id.
//   - Failures are retried without end. Any status but 2xx is a failure, including 410 and
//     redirects. The wait doubles from 250 ms to 1 minute, and Retry-After can lengthen it up to
//     that minute. A slow receiver delays neither decisions nor other webhooks.
type Sender struct {
	feed    *limiter.Limiter
	leading func() bool
	log     *slog.Logger
	pace    pace

	hooks atomic.Pointer[hookSet]

	mu     sync.Mutex // orders Configure and Close
	stop   func()     // ends the present run, and waits for it
	closed bool
}

// hookSet is one configuration. It does not change.
type hookSet struct {
	entries []*entry
	digest  uint64
}

type entry struct {
	Hook
	counts *counts
}

// counts belongs to a webhook's name, and survives a change of its settings.
type counts struct {
	loaded                    time.Time // when this node first had the webhook
	delivered, failed, missed atomic.Uint64
	oldest                    atomic.Int64 // the date of the event that waits, in Unix ns; 0: none
}

// New returns a sender without webhooks. leading reports whether this node leads.
func New(feed *limiter.Limiter, leading func() bool, log *slog.Logger) *Sender {
	s := &Sender{feed: feed, leading: leading, log: log, pace: defaultPace, stop: func() {}}
	s.hooks.Store(&hookSet{})
	return s
}

// Configure replaces the webhooks. If they differ, it interrupts the deliveries in progress, and
// all start again from their cursors.
func (s *Sender) Configure(hooks []Hook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, next := s.hooks.Load(), &hookSet{digest: digest(hooks)}
	if s.closed || next.digest == before.digest {
		return
	}
	for _, h := range hooks {
		e := &entry{Hook: h, counts: &counts{loaded: time.Now()}}
		i := slices.IndexFunc(before.entries, func(old *entry) bool { return old.Name == h.Name })
		if i >= 0 {
			e.counts = before.entries[i].counts
		}
		next.entries = append(next.entries, e)
	}
	s.stop()
	s.hooks.Store(next)

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for len(next.entries) > 0 && osutil.Sleep(ctx, s.pace.poll) {
			if s.leading() {
				s.lead(ctx, next.entries)
			}
		}
	})
	s.stop = func() {
		cancel()
		running.Wait()
	}
}

// Close interrupts the deliveries in progress and stores the cursors. Call it while the node
// still leads, so that its successor repeats as little as possible.
func (s *Sender) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.stop()
}

// lead runs the workers until ctx or the leadership ends.
func (s *Sender) lead(ctx context.Context, entries []*entry) {
	stored := s.awaitCursors(ctx, entries)
	if stored == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var workers []*worker
	for i, e := range entries {
		w := &worker{entry: e, feed: s.feed, leading: s.leading, pace: s.pace, log: s.log.With("webhook", e.Name), transport: newTransport()}
		w.after.Store(stored[i].After)
		w.log.Info("webhook started", "after", stored[i].After)
		s.warnOfUnknownPolicies(w)
		workers = append(workers, w)
		running.Go(func() { w.run(ctx) })
	}
	for saved := time.Now(); osutil.Sleep(ctx, s.pace.poll) && s.leading(); {
		if time.Since(saved) >= s.pace.save {
			stored, saved = s.save(workers, stored), time.Now()
		}
	}
	cancel()
	running.Wait()
	s.save(workers, stored)
}

// awaitCursors returns a cursor for each entry, or nil if ctx or the leadership ends first.
func (s *Sender) awaitCursors(ctx context.Context, entries []*entry) []limiter.WebhookCursor {
	var starts []limiter.WebhookStart
	for _, e := range entries {
		starts = append(starts, limiter.WebhookStart{Name: e.Name, Loaded: e.counts.loaded})
		e.counts.oldest.Store(s.feed.Date().UnixNano()) // the wait counts as lag
		defer e.counts.oldest.Store(0)
	}
	began, warned := time.Now(), false
	for {
		cursors, err := s.feed.OpenCursors(starts)
		if err == nil {
			return cursors
		}
		if !warned && time.Since(began) >= s.pace.quietStart {
			warned = true
			if errors.Is(err, limiter.NeedsUpgrade) {
				s.log.Warn("webhooks wait for the upgrade of all members to feature level 5")
			} else {
				s.log.Warn("webhooks wait for their cursors", "error", err)
			}
		}
		if !osutil.Sleep(ctx, s.pace.firstRetry) || !s.leading() {
			return nil
		}
	}
}

// save writes the workers' positions if any has moved, and returns what is stored then.
func (s *Sender) save(workers []*worker, stored []limiter.WebhookCursor) []limiter.WebhookCursor {
	var cursors []limiter.WebhookCursor
	for _, w := range workers {
		cursors = append(cursors, limiter.WebhookCursor{Name: w.Name, After: w.after.Load()})
	}
	if slices.Equal(cursors, stored) {
		return stored
	}
	if err := s.feed.SaveCursors(cursors); err != nil {
		s.log.Warn("cannot store the cursors of webhooks; the next leader may repeat deliveries", "error", err)
		return stored
	}
	return cursors
}

// warnOfUnknownPolicies catches a misspelled filter. A cluster without policies is still being set up.
func (s *Sender) warnOfUnknownPolicies(w *worker) {
	doc, _ := s.feed.Policies()
	for _, name := range w.Policies {
		if len(doc.Policies) > 0 && doc.Policies[name] == nil {
			w.log.Warn("webhook selects a policy that does not exist", "policy", name)
		}
	}
}

// Stats describes one webhook on this node.
type Stats struct {
	Name              string
	Delivered, Failed uint64        // attempts
	Missed            uint64        // events that the feed dropped first, and that may have been selected
	Lag               time.Duration // the age of the event that waits; 0 unless this node leads
}

// Stats returns the state of each webhook, and a number that is equal on nodes with the same webhooks.
func (s *Sender) Stats() (all []Stats, digest uint64) {
	set := s.hooks.Load()
	for _, e := range set.entries {
		st := Stats{Name: e.Name, Delivered: e.counts.delivered.Load(), Failed: e.counts.failed.Load(), Missed: e.counts.missed.Load()}
		oldest := e.counts.oldest.Load()
		if oldest != 0 {
			st.Lag = max(0, s.feed.Date().Sub(time.Unix(0, oldest)))
		}
		all = append(all, st)
	}
	return all, set.digest
}
