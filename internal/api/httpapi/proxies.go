package httpapi

import (
	"errors"
	"net/http"
	"strings"
)

// original is the end user's request, as a proxy describes it.
type original struct{ method, host, uri string }

// proxyKind is how a proxy asks. The route selects it, never a header: a proxy overwrites
// its own headers, and passes on those of other proxies as the client wrote them.
type proxyKind struct {
	read  func(*http.Request) (original, error)
	nginx bool // it relays no refusal but 403
	envoy bool // it takes a 5xx for a failed check, and may then admit the request
	once  bool // it names each request, so that repeating the check does not charge again
}

func (s *Server) forwardAuthRoutes(mux *http.ServeMux) {
	for suffix, kind := range map[string]proxyKind{
		"":               {read: fromForwarded},
		"/once":          {read: fromForwarded, once: true},
		"/nginx":         {read: fromForwarded, nginx: true},
		"/nginx/once":    {read: fromForwarded, nginx: true, once: true},
		"/ingress-nginx": {read: fromIngress, nginx: true},
	} {
		mux.Handle("/v1/auth/{policy}"+suffix, s.forwardAuth(kind))
	}
}

// withExtAuthz serves /v1/auth/{policy}/envoy, to which Envoy appends the end user's path. A
// ServeMux would answer a path such as //login with a redirect.
func (s *Server) withExtAuthz(next http.Handler) http.Handler {
	check := s.forwardAuth(proxyKind{read: fromEnvoy, envoy: true})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		policy, _, ok := cutEnvoyPrefix(r.RequestURI)
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		r.Pattern = "/v1/auth/{policy}/envoy/{path}"
		r.SetPathValue("policy", policy)
		check.ServeHTTP(w, r)
	})
}

func cutEnvoyPrefix(target string) (policy, uri string, ok bool) {
	rest, isAuth := strings.CutPrefix(target, "/v1/auth/")
	policy, rest, _ = strings.Cut(rest, "/")
	uri, isEnvoy := strings.CutPrefix(rest, "envoy")
	return policy, uri, isAuth && isEnvoy && strings.HasPrefix(uri, "/")
}

func fromEnvoy(r *http.Request) (original, error) {
	_, uri, _ := cutEnvoyPrefix(r.RequestURI)
	return original{r.Method, r.Host, uri}, nil
}

func fromForwarded(r *http.Request) (original, error) {
	h := r.Header
	if len(h["X-Forwarded-Method"]) != 1 || len(h["X-Forwarded-Uri"]) != 1 || len(h["X-Forwarded-Host"]) > 1 {
		return original{}, errors.New("the proxy must send X-Forwarded-Method, X-Forwarded-Host and X-Forwarded-Uri once each")
	}
	return original{h.Get("X-Forwarded-Method"), h.Get("X-Forwarded-Host"), h.Get("X-Forwarded-Uri")}, nil
}

// fromIngress splits X-Original-URL by hand. It holds the client's Host header as sent, in which
// a URL parser would find the start of a query or a user name.
func fromIngress(r *http.Request) (original, error) {
	h := r.Header
	if len(h["X-Original-Method"]) != 1 || len(h["X-Original-Url"]) != 1 {
		return original{}, errors.New("the proxy must send X-Original-Method and X-Original-URL once each")
	}
	_, rest, absolute := strings.Cut(h.Get("X-Original-Url"), "://")
	host, uri, _ := strings.Cut(rest, "/")
	if !absolute || strings.ContainsAny(host, `?#@\`) {
		return original{}, errors.New("the request's URL is malformed")
	}
	return original{h.Get("X-Original-Method"), host, "/" + uri}, nil
}
