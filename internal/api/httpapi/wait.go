package httpapi

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"limitd/internal/auth"
	"limitd/limiter"
)

// waitedHeader tells a caller who asked to wait how long the call took.
const waitedHeader = "Limitd-Waited-Ms"

// await runs a call that may wait up to d, and closes cancel when it must stop waiting.
func (s *Server) await(w http.ResponseWriter, r *http.Request, u *auth.User, d time.Duration, call func(cancel <-chan struct{}) error) error {
	if d == 0 {
		return call(nil)
	}
	ctx, done, err := s.beginWait(w, r, u, d)
	if err != nil {
		return err
	}
	defer done()
	began := time.Now()
	err = call(ctx.Done())
	w.Header().Set(waitedHeader, strconv.FormatInt(time.Since(began).Milliseconds(), 10))
	return err
}

// beginWait lets a request take d longer. The context ends when the client leaves, the
// server drains, or another user gets the slot. Waiters get at most half of the connections, so that the commits which
// they wait for still get through.
func (s *Server) beginWait(w http.ResponseWriter, r *http.Request, u *auth.User, d time.Duration) (_ context.Context, done func(), _ error) {
	slot := s.waiters.Acquire(uint64(limiter.OwnerOf(u.Name)), int(s.cfg.MaxConns/2))
	if slot == nil {
		return nil, nil, refuse(http.StatusServiceUnavailable, "busy", "too many requests are waiting (half of http.max_clients); retry later")
	}
	deadline, rc := time.Now().Add(d+writeTimeout), http.NewResponseController(w)
	rc.SetReadDeadline(deadline)
	rc.SetWriteDeadline(deadline)
	ctx, cancel := context.WithCancel(r.Context())
	stop := context.AfterFunc(s.draining, cancel)
	revoked := context.AfterFunc(slot.Context(), cancel)
	return ctx, func() {
		stop()
		revoked()
		cancel()
		slot.Release()
	}, nil
}
