package httpapi

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/policy"
)

// userHandler handles a request of an authenticated user.
type userHandler func(http.ResponseWriter, *http.Request, *auth.User)

var (
	errExposed   = refuse(http.StatusForbidden, "password_required", "this listener is reachable from other machines and the node has no password: set requirepass, or listen on a loopback address")
	errHost      = refuse(http.StatusForbidden, "host_not_allowed", "without a password, the Host header must be localhost, an IP address or a name in http.allowed_hosts")
	errCrossSite = refuse(http.StatusForbidden, "cross_site", "requests from other web sites are not allowed")
)

// require passes on the requests of users who have one of the permissions in need, or of
// any user if that is 0.
func (s *Server) require(need auth.Permission, next userHandler) http.Handler {
	return s.protect(s.login(need, next))
}

// protect keeps other web sites out, and other machines too while there is no password.
func (s *Server) protect(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Scrapers on other machines keep working without a password, unless they ask for keys.
		public := r.URL.Path == "/metrics" && !r.URL.Query().Has("keys")
		err := s.checkExposure(r)
		if err != nil && (err != errExposed || !public) {
			s.fail(w, err)
		} else if crossSite(r) {
			s.fail(w, errCrossSite)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// checkExposure applies while there is no password. A page that has pointed its own name at
// this machine (DNS rebinding) counts as the same origin, but it sends that name as Host.
func (s *Server) checkExposure(r *http.Request) error {
	if !s.cfg.Service.Users.Open() {
		return nil
	}
	if s.cfg.Exposed {
		return errExposed
	}
	host := policy.NormalHost(r.Host)
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" || host == "" ||
		slices.ContainsFunc(s.cfg.AllowedHosts, func(name string) bool { return policy.NormalHost(name) == host }) {
		return nil
	}
	return errHost
}

// crossSite reports whether a page of another origin caused the request. Such a page may
// only link to the console.
func crossSite(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return false
	case "":
		origin := r.Header.Get("Origin")
		_, host, _ := strings.Cut(origin, "://")
		return origin != "" && !strings.EqualFold(host, r.Host)
	}
	return r.Method != http.MethodGet || r.URL.Path != "/" || r.Header.Get("Sec-Fetch-Dest") != "document"
}

func (s *Server) login(need auth.Permission, next userHandler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u := s.authenticate(w, r, "Authorization")
		if u == nil {
			w.Header().Set("WWW-Authenticate", `Basic realm="limitd", charset="UTF-8"`)
			s.fail(w, refuse(http.StatusUnauthorized, "unauthorized", "a valid user name and password are required"))
		} else if err := u.Authorize(need); err != nil {
			s.fail(w, err)
		} else {
			next(w, r, u)
		}
	})
}

// authenticate returns the user of a header's Basic or Bearer credentials, or nil. Wrong
// credentials cost the same delay as over RESP.
func (s *Server) authenticate(w http.ResponseWriter, r *http.Request, header string) *auth.User {
	users := s.cfg.Service.Users
	u, tried := users.AuthenticateHeader(r.Header.Get(header))
	if u == nil && tried && !users.Failures.Wait(policy.HostAddr(r.RemoteAddr)) {
		w.Header().Set("Connection", "close")
	}
	return u
}
