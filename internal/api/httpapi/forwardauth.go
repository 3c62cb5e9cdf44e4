package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"limitd/internal/api/rateheader"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// A forward-auth request carries the end user's headers, and its answer may be relayed to
// them. So the proxy has its own headers, and Origin says nothing about who is calling.
// Other web sites are kept out because they cannot add the required X-Forwarded-For header
// without a CORS preflight, which fails.
const (
	proxyLogin   = "Limitd-Authorization"
	requestID    = "Limitd-Request-Id"
	requestIDTTL = 15 * time.Second // longer than a proxy retries

	refusalLogInterval = 10 * time.Second
)

// forwardAuth decides a request that a proxy describes.
//
// Each kind of proxy has its own route:
//
//   - /v1/auth/{policy} answers 200, or the status, headers and body to relay.
//   - /v1/auth/{policy}/nginx answers 200 or 403, with the real status in Limitd-Status and any
//     error in Limitd-Error.
//   - /v1/auth/{policy}/ingress-nginx does the same, and reads X-Original-Method and
//     X-Original-URL.
//   - /v1/auth/{policy}/envoy/{path} reads the check's own method, host, path and query. A denial
//     that would be 503 is 429.
func (s *Server) forwardAuth(kind proxyKind) http.Handler {
	stats := s.cfg.Service.Metrics.Command("http.auth")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := time.Now()
		if kind.nginx {
			w = nginxWriter{w}
		}
		u, delay, err := s.checkForwarded(w, r, kind)
		stats.Add(1, 1, time.Since(began))
		if delay > 0 {
			err = s.pace(w, r, u, delay)
		}
		if err != nil {
			stats.Errors.Add(1)
			// The end user may see this answer.
			w.Header().Del(rateheader.Flags)
			if kind.nginx { // for its access log, as it discards the body
				w.Header().Set("Limitd-Error", strconv.QuoteToASCII(fmt.Sprintf("%.200s", err)))
			}
			s.fail(w, s.forEndUser(r, problemOf(err)))
		}
	})
}

// forEndUser removes what only the operator should read from an error, and logs it instead.
// A fault in the proxy's setup becomes a 500, so that it does not look like the site's own 403 or 404.
func (s *Server) forEndUser(r *http.Request, p *problem) *problem {
	if p.Status == http.StatusServiceUnavailable {
		public := refuse(p.Status, p.Summary.Code, "the request could not be checked; try again")
		public.MayHaveCharged = p.MayHaveCharged
		return public
	}
	if p.Summary.Code == setupError {
		return p
	}
	public, sample := p, &s.badRequestLog
	if p.Status != http.StatusBadRequest {
		public, sample = refuse(http.StatusInternalServerError, p.Summary.Code, "the request could not be checked"), &s.badSetupLog
	}
	sample.Do(func() {
		s.cfg.Log.Warn("forward-auth request refused", "proxy", r.RemoteAddr, "code", p.Summary.Code, "error", fmt.Sprintf("%.200s", p.Detail))
	})
	return public
}

const setupError = "setup_error"

// blameSetup turns the error of a rule that cannot work at a gateway into a 500. Like a
// denial, that names the rule unless the policy hides it.
func (s *Server) blameSetup(r *http.Request, p *policy.Policy, err error) error {
	fault := p.ForwardAuthFault(err)
	if fault == "" {
		return err
	}
	s.badRuleLog.Do(func() {
		s.cfg.Log.Warn("forward-auth request refused", "proxy", r.RemoteAddr, "code", setupError, "policy", p.Name, "error", fault)
	})
	if p.Headers != policy.AllHeaders {
		fault = "the request could not be checked"
	}
	return refuse(http.StatusInternalServerError, setupError, fault)
}

// checkForwarded writes a denial, or only the headers of an admission.
func (s *Server) checkForwarded(w http.ResponseWriter, r *http.Request, kind proxyKind) (u *auth.User, delay time.Duration, err error) {
	if err := s.checkExposure(r); err != nil {
		return nil, 0, err
	}
	if peer := policy.HostAddr(r.RemoteAddr); !peer.IsLoopback() && !s.proxies().Contains(peer) {
		return nil, 0, refuse(http.StatusForbidden, "untrusted_proxy", "the proxy's address is not in http.trusted_proxies")
	}
	u = s.authenticate(w, r, proxyLogin)
	if u == nil { // 401 would ask the end user for a password
		return nil, 0, refuse(http.StatusForbidden, "unauthorized_proxy", "the proxy must send valid credentials in "+proxyLogin)
	}
	r.Header.Del(proxyLogin) // no policy may turn it into a key
	p, err := s.cfg.Service.GatewayPolicy(u, r.PathValue("policy"))
	if err != nil {
		return nil, 0, err
	}
	asked, err := kind.read(r)
	if err != nil {
		return nil, 0, err
	}
	chunk, call := service.NewCall(limiter.Check)
	defer service.Recycle(chunk)
	call.Body = chunk.NewCheck([]byte(p.Name))
	k := call.Body.Check
	item := k.AddItem(1)
	if item.Attrs, err = s.appendForwarded(item.Attrs, asked, r.Header, p); err != nil {
		return nil, 0, err
	}
	if kind.once {
		if call.ID = []byte(r.Header.Get(requestID)); len(call.ID) == 0 || len(r.Header[requestID]) > 1 {
			return nil, 0, errors.New("the proxy must send one " + requestID)
		}
		// A proxy may check one request against several policies.
		call.ID = append(append(call.ID, ' '), p.Name...)
		call.Body.IDTTL = int64(min(requestIDTTL, s.cfg.Service.MaxHold()))
	}
	err = s.cfg.Service.Decide(u, chunk, 0, nil)
	if err != nil {
		return nil, 0, s.blameSetup(r, p, err)
	}
	s.writeHeaders(w, &k.Result, k.Headers)
	if !k.Allowed {
		status := rateheader.Status(&k.Result)
		if kind.envoy && status == http.StatusServiceUnavailable {
			status = http.StatusTooManyRequests
		}
		writeEncoded(w, status, make(fields, 0, 512).raw("{").denial(&k.Result, status, p.Name, k.Headers).end("}\n"))
		return nil, 0, nil
	}
	// Even if it is empty, so that the proxy overwrites a header that the client has sent.
	w.Header().Set(rateheader.Flags, strings.Join(k.Flags(), ","))
	return u, time.Duration(k.Delay), nil
}

// pace waits out the delay of a leaky limit, which a proxy cannot do.
func (s *Server) pace(w http.ResponseWriter, r *http.Request, u *auth.User, delay time.Duration) error {
	if ctx, done, err := s.beginWait(w, r, u, delay); err == nil {
		defer done()
		if delay <= limiter.MaxWait {
			select {
			case <-time.After(delay):
				return nil
			case <-ctx.Done():
			}
		}
	}
	p := refuse(http.StatusServiceUnavailable, "busy", "the request could not wait for its turn")
	p.MayHaveCharged = true
	return p
}

// nginxWriter turns every refusal into a 403 with the real status in a header, because
// auth_request passes on no other. It drops the body, at which nginx would disconnect.
type nginxWriter struct{ http.ResponseWriter }

func (w nginxWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
func (w nginxWriter) Write(p []byte) (int, error) { return len(p), nil }

func (w nginxWriter) WriteHeader(status int) {
	w.Header().Del("Content-Type")
	w.Header().Set("Content-Length", "0")
	w.Header().Set("Limitd-Status", strconv.Itoa(status))
	w.ResponseWriter.WriteHeader(http.StatusForbidden)
}
