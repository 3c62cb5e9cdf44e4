package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

var (
	errStreamClosed = fmt.Errorf("limitd: the stream is closed: %w", context.Canceled)
	errUnread       = fmt.Errorf("limitd: the stream was not read for the ttl of its hold: %w", context.Canceled)
	errSecondStream = errors.New("limitd: the hold already has a stream")
)

// lostCloseTime is how long the source of a lost hold has to close. The time in which the cluster accepts its commit is running out.
const lostCloseTime = 2 * time.Second

// Stream ties the hold to source, such as the body of a model's response. The hold is renewed until
// the result is closed, so a reader can report what it has found in the last bytes. Then source is closed, and the hold is committed
// with the last [Hold.Report] or the estimate. It is cancelled only if source has failed before any data or report,
// and the hold is not the middleware's.
//
// The stream also ends with the context of [Client.Do] or [Client.Acquire], if the hold is lost, and if nobody reads
// it for the hold's ttl. Its source must allow Close during a Read, and is given a third of the ttl for that.
func (h *Hold) Stream(source io.ReadCloser) io.ReadCloser {
	s := &stream{h: h, source: source}
	s.patience, s.hurry = context.WithCancel(context.Background())
	h.mu.Lock()
	switch {
	case h.stream != nil:
		s.err = errSecondStream
	case h.state.ended():
		s.err = ErrHoldEnded
	default:
		h.stream = s
	}
	h.mu.Unlock()
	if s.err != nil {
		s.once.Do(func() { source.Close() })
		return s
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ctx = h.startRenewing(context.Background(), false)
	s.idle = time.AfterFunc(h.ttl, func() { s.end(errUnread) })
	context.AfterFunc(s.ctx, func() { s.end(context.Cause(s.ctx)) })
	h.c.settler.track(s, true)
	h.hurryIfLost()
	return s
}

func (h *Hold) hurryIfLost() {
	s := h.streamed()
	if s != nil && h.currentState().lost() {
		time.AfterFunc(lostCloseTime, s.hurry)
	}
}

func (h *Hold) streamed() *stream {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stream
}

func (q *settler) track(s *stream, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if open {
		q.streams[s] = true
	} else {
		delete(q.streams, s)
	}
}

// stream is the reader that Hold.Stream returns.
//
// The source of hold.Stream has a third of the ttl to close, and less if the hold is lost or the
// client is closing. An explicit Commit ends the stream too.
type stream struct {
	h      *Hold
	source io.ReadCloser
	ctx    context.Context

	patience context.Context // for a source that is slow to close
	hurry    func()

	once    sync.Once
	settled error

	mu    sync.Mutex
	idle  *time.Timer // runs between reads
	begun bool
	last  error // of the source, before the stream has ended
	err   error // why it has ended
}

func (s *stream) Read(p []byte) (int, error) {
	s.mu.Lock()
	ended := cmp.Or(s.err, s.last)
	if ended == nil {
		s.idle.Stop()
	}
	s.mu.Unlock()
	if ended != nil {
		return 0, ended
	}
	n, err := s.source.Read(p)
	if err != nil { // a source can report its cancellation as any error, or as its end
		if s.h.catchUp(); s.ctx.Err() != nil {
			s.end(context.Cause(s.ctx))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun = s.begun || n > 0
	if s.err == nil {
		s.last = err
		s.idle.Reset(s.h.ttl)
	} else if err != nil {
		err = s.err
	}
	return n, err
}

// Close returns an error if the cluster has refused the commit.
func (s *stream) Close() error {
	s.end(errStreamClosed)
	return s.settled
}

// end settles the hold once. If the source has ended first, that is the cause.
func (s *stream) end(cause error) {
	s.once.Do(func() {
		s.mu.Lock()
		ctx := s.ctx
		if s.last != nil {
			ctx, cause = context.Background(), s.last
		}
		s.err = cause
		s.idle.Stop()
		begun := s.begun
		s.mu.Unlock()
		go func() {
			defer s.hurry()
			s.source.Close() // before the permit is free; it may still report
		}()
		defer time.AfterFunc(s.h.ttl/3, s.hurry).Stop() // the renewals may have ended
		<-s.patience.Done()
		switch cause {
		case io.EOF:
			cause = nil
		case ErrClosed:
			cause = errStreamClosed
		}
		s.settled = s.h.finish(ctx, cause, begun)
		s.h.c.settler.track(s, false)
	})
}
