package client

import (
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

// Stream ties the hold to source, such as the body of a model's response. The hold is renewed until
// the result has been read to its end, fails or is closed. Then source is closed, and the hold is committed with
// the last [Hold.Report] or the estimate. It is cancelled only if source fails before any data or report.
//
// The stream also ends with the context of [Client.Do] or [Client.Acquire], if the hold is lost, and if nobody reads
// it for the hold's ttl. Its source must allow Close during a Read.
func (h *Hold) Stream(source io.ReadCloser) io.ReadCloser {
	s := &stream{h: h, source: source}
	h.mu.Lock()
	switch {
	case h.stream != nil:
		s.err = errSecondStream
	case h.first != nil:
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
	return s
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

type stream struct {
	h      *Hold
	source io.ReadCloser
	ctx    context.Context

	once    sync.Once
	settled error

	mu    sync.Mutex
	idle  *time.Timer // runs between reads
	begun bool
	err   error // why it has ended
}

func (s *stream) Read(p []byte) (int, error) {
	s.mu.Lock()
	ended := s.err
	if ended == nil {
		s.idle.Stop()
	}
	s.mu.Unlock()
	if ended != nil {
		return 0, ended
	}
	n, err := s.source.Read(p)
	s.mu.Lock()
	s.begun = s.begun || n > 0
	if err == nil && s.err == nil {
		s.idle.Reset(s.h.ttl)
	}
	s.mu.Unlock()
	if err == nil {
		return n, nil
	}
	ended = s.end(err)
	if ended == io.EOF && s.settled != nil {
		return n, s.settled
	}
	return n, ended
}

// Close returns an error if the cluster has refused the commit.
func (s *stream) Close() error {
	s.end(errStreamClosed)
	return s.settled
}

// end settles the hold once, and returns the first cause.
func (s *stream) end(cause error) error {
	s.once.Do(func() {
		s.mu.Lock()
		s.err = cause
		s.idle.Stop()
		begun := s.begun
		s.mu.Unlock()
		s.source.Close() // before the permit is free; it may still report
		switch cause {
		case io.EOF:
			cause = nil
		case ErrClosed:
			cause = errStreamClosed
		}
		s.settled = s.h.finish(s.ctx, cause, begun)
		s.h.c.settler.track(s, false)
	})
	return s.err
}
