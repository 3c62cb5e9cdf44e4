package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxQueued   = 10_000 // settlements that wait for the cluster
	maxSettlers = 16     // goroutines that send them
	settlePause = 250 * time.Millisecond
)

var errQueueFull = fmt.Errorf("%d settlements are already waiting for the cluster", maxQueued)

// settlement is a commit or a cancel.
type settlement struct {
	args    []any
	instead []any     // what to send if the node calls args invalid; nil: nothing
	subject string    // for the log
	until   time.Time // when to give up; zero: never
	done    atomic.Bool
}

func (s *settlement) commits() bool { return s.args[0] == "RL.COMMIT" }

// settler retries the settlements that got no answer, and knows the streams that have yet to settle.
type settler struct {
	mu               sync.Mutex
	commits, cancels []*settlement
	senders          int
	open             int           // settlements that were begun and have not ended
	idle             chan struct{} // closed when open falls to 0
	streams          map[*stream]bool
	working          map[*Hold]bool // in Do or the middleware
	reserving        atomic.Int32   // calls that may yet add to working, or abandon a hold
	stats            Stats
}

func (q *settler) begin(s *settlement) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open++
	if q.open == 1 {
		q.idle = make(chan struct{})
	}
	if s.commits() {
		q.stats.PendingCommits++
	}
}

// end follows begin. lost is why the cluster has not taken the settlement, or nil.
func (q *settler) end(s *settlement, lost error) {
	if lost != nil && s.commits() {
		slog.Error("a commit is lost", "hold", s.args[1], "for", s.subject, "reported", fmt.Sprint(s.args[2:]), "error", lost)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if s.commits() {
		q.stats.PendingCommits--
	}
	if s.commits() && lost != nil {
		q.stats.LostCommits++
	}
	q.open--
	if q.open == 0 {
		close(q.idle)
	}
}

// unanswered reports whether a settlement that ended with err may succeed later.
func unanswered(err error) bool {
	e, replied := errors.AsType[*Error](err)
	return errors.Is(err, ErrUnavailable) || tlsRefusal(err) || replied && (e.Code == "WRONGPASS" || e.Code == "NOAUTH")
}

// invalid reports whether a node has refused the arguments of a settlement.
func invalid(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == "ERR" || e.Code == "OOM") && !strings.HasPrefix(e.Message, "unknown hold")
}

// settleLater takes over a settlement that was begun. Commits go first, and displace cancels.
func (c *Client) settleLater(s *settlement) {
	q := &c.settler
	q.mu.Lock()
	if s.commits() {
		q.commits = append(q.commits, s)
	} else {
		q.cancels = append(q.cancels, s)
	}
	var dropped *settlement
	switch {
	case len(q.commits) > maxQueued:
		dropped, q.commits = s, q.commits[:maxQueued]
	case len(q.commits)+len(q.cancels) > maxQueued:
		dropped, q.cancels = q.cancels[0], q.cancels[1:]
	}
	if q.senders < maxSettlers {
		q.senders++
		go c.sendSettlements()
	}
	q.mu.Unlock()
	if dropped != nil {
		q.end(dropped, errQueueFull)
	}
}

// next returns a settlement for a sender, or nil to end the sender.
func (q *settler) next() (s *settlement) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(q.commits) > 0:
		s, q.commits = q.commits[0], q.commits[1:]
	case len(q.cancels) > 0:
		s, q.cancels = q.cancels[0], q.cancels[1:]
	default:
		q.senders--
	}
	return s
}

func (c *Client) sendSettlements() {
	for s := c.settler.next(); s != nil; s = c.settler.next() {
		c.settler.end(s, c.sendUntilAnswered(s))
	}
}

func (c *Client) sendUntilAnswered(s *settlement) error {
	args, instead := s.args, s.instead
	for !s.done.Load() && (s.until.IsZero() || c.now().Before(s.until)) {
		if c.open.Err() != nil {
			return ErrClosed
		}
		_, err := c.do(c.open, true, args...)
		switch {
		case unanswered(err):
			c.pause(c.open, settlePause)
		case invalid(err) && instead != nil:
			if s.commits() {
				slog.Error("a report was refused, so the estimate is committed", "hold", s.args[1], "for", s.subject, "reported", fmt.Sprint(s.args[2:]), "error", err)
			}
			args, instead = instead, nil
		default:
			s.done.Store(err == nil)
			return err
		}
	}
	return nil
}

// abandon makes sure that a reserve whose answer the caller did not get holds nothing.
func (c *Client) abandon(name string) {
	s := &settlement{args: []any{"RL.CANCEL", name, "ABANDON"}, instead: []any{"RL.CANCEL", name}}
	c.settler.begin(s)
	c.settleLater(s)
}

// endWork waits for running work while patient lasts. It then settles them and the open streams.
func (q *settler) endWork(patient, ctx context.Context) {
	var ending sync.WaitGroup
	q.mu.Lock()
	for (q.reserving.Load() > 0 || len(q.working) > 0) && patient.Err() == nil {
		q.mu.Unlock()
		time.Sleep(5 * time.Millisecond)
		q.mu.Lock()
	}
	for h := range q.working {
		ending.Go(func() {
			if h.streamed() == nil {
				h.finish(ctx, context.Canceled, true)
			}
		})
	}
	for s := range q.streams {
		time.AfterFunc(s.h.c.opts.CloseTimeout/4, s.hurry)
		ending.Go(func() { s.end(ErrClosed) })
	}
	q.mu.Unlock()
	ended := make(chan struct{})
	go func() { ending.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// trackWork notes that the work of a hold has begun or ended.
func (q *settler) trackWork(h *Hold, running bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if running {
		q.working[h] = true
	} else {
		delete(q.working, h)
	}
}

func (q *settler) isWorking(h *Hold) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.working[h]
}

// wait returns when no settlement is open, or ctx ends.
func (q *settler) wait(ctx context.Context) {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle != nil {
		select {
		case <-idle:
		case <-ctx.Done():
		}
	}
}
