package httpapi

import (
	"cmp"
	"net/http"
	"net/netip"
	"strings"

	"limitd/internal/auth"
)

// userHandler handles a request of an authenticated user.
type userHandler func(http.ResponseWriter, *http.Request, *auth.User)

// require passes on the requests of users who have one of the permissions in need.
func (s *Server) require(need auth.Permission, next userHandler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u := s.authenticate(w, r)
		if u == nil {
			w.Header().Set("WWW-Authenticate", `Basic realm="limitd", charset="UTF-8"`)
			http.Error(w, "a valid user name and password are required", http.StatusUnauthorized)
		} else if err := u.Authorize(need); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
		} else {
			next(w, r, u)
		}
	})
}

// authenticate returns the user of the request's Basic or Bearer credentials, or nil. Wrong
// credentials cost the same delay as over RESP.
func (s *Server) authenticate(w http.ResponseWriter, r *http.Request) *auth.User {
	users := s.cfg.Service.Users
	if users.Open() {
		return auth.Anyone
	}
	var u *auth.User
	if name, password, ok := r.BasicAuth(); ok {
		u = users.Authenticate([]byte(cmp.Or(name, auth.DefaultUser)), []byte(password))
	} else if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		u = users.AuthenticateToken(token)
	} else {
		return nil
	}
	if u == nil {
		from, _ := netip.ParseAddrPort(r.RemoteAddr)
		if !users.Failures.Wait(from.Addr().Unmap()) {
			w.Header().Set("Connection", "close")
		}
	}
	return u
}
