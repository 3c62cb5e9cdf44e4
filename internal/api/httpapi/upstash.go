package httpapi

import (
	"context"
	"net/http"
	"strings"

	"limitd/internal/api/upstash"
	"limitd/internal/auth"
	"limitd/limiter"
)

// withUpstash serves /upstash ahead of the mux, which would redirect a path with an empty
// argument. The checks are those of require, with errors in Upstash's format.
func (s *Server) withUpstash(next http.Handler) http.Handler {
	if s.cfg.Upstash == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !upstash.Owns(r) {
			next.ServeHTTP(w, r)
		} else if u := s.upstashUser(w, r); u != nil {
			s.cfg.Upstash.Serve(w, r, u, func(gone chan<- struct{}) func() { return s.watchWait(w, r, u, gone) })
		}
	})
}

// upstashUser returns the user of a request, or answers it and returns nil.
func (s *Server) upstashUser(w http.ResponseWriter, r *http.Request) *auth.User {
	fail := func(status int, prefix, text string) *auth.User {
		if status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Bearer realm="limitd"`)
		}
		s.cfg.Service.Metrics.CountError([]byte(prefix))
		upstash.Fail(w, status, prefix+" "+text)
		return nil
	}
	if err := s.checkExposure(r); err != nil {
		return fail(http.StatusForbidden, "NOPERM", err.Error())
	}
	if crossSite(r) {
		return fail(http.StatusForbidden, "NOPERM", errCrossSite.Error())
	}
	// No link or form can send this header, whereas a browser adds Basic credentials by itself.
	if scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " "); !strings.EqualFold(scheme, "Bearer") {
		return fail(http.StatusUnauthorized, "NOAUTH", "send the header Authorization: Bearer TOKEN; a node without passwords accepts any token")
	}
	u := s.authenticate(w, r, "Authorization")
	if u == nil {
		return fail(http.StatusUnauthorized, "WRONGPASS", "the token must be user:password, or the default user's password")
	}
	return u
}

// watchWait closes gone when a waiting command must stop, which is at once if too many wait.
func (s *Server) watchWait(w http.ResponseWriter, r *http.Request, u *auth.User, gone chan<- struct{}) (stop func()) {
	ctx, done, err := s.beginWait(w, r, u, limiter.MaxWait)
	if err != nil {
		close(gone)
		return func() {}
	}
	context.AfterFunc(ctx, func() { close(gone) })
	return done
}
