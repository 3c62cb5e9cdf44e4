package httpapi

import (
	_ "embed"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"limitd/internal/auth"
)

//go:embed openapi.yaml
var openAPI []byte

// endpoint is a route of the JSON API. The service checks the user's permissions.
type endpoint struct {
	pattern string
	name    string // in metrics
	serve   func(http.ResponseWriter, *http.Request, *auth.User) error
	query   []string
}

func (s *Server) endpoints() []endpoint {
	return []endpoint{
		{"POST /v1/take", "take", s.take, nil},
		{"POST /v1/lease", "lease", s.lease, nil},
		{"POST /v1/drain", "drain", s.drain, nil},
		{"POST /v1/refund", "refund", s.refund, nil},
		{"POST /v1/reset", "reset", s.resetKey, nil},
		{"POST /v1/check/{policy}", "check", s.check, nil},
		{"POST /v1/check/{policy}/refund", "refund", s.refundCheck, nil},
		{"POST /v1/holds/{hold}/commit", "commit", s.commit, nil},
		{"POST /v1/holds/{hold}/cancel", "cancel", s.cancel, nil},
		{"POST /v1/holds/{hold}/renew", "renew", s.renew, nil},
		{"GET /v1/policies", "policy", s.listPolicies, nil},
		{"GET /v1/policies/document", "policy", s.getDocument, []string{"version"}},
		{"PUT /v1/policies/document", "policy", s.putDocument, []string{"if_version", "message"}},
		{"POST /v1/policies/review", "policy", s.review, []string{"version"}},
		{"GET /v1/policies/history", "policy", s.history, nil},
		{"POST /v1/policies/rollback", "policy", s.rollback, nil},
		{"POST /v1/policies/{policy}/explain", "explain", s.explain, nil},
		{"POST /v1/policies/{policy}/reset", "policy", s.resetCaller, nil},
		{"GET /v1/policies/{policy}/overrides", "policy", s.listOverrides, []string{"cursor"}},
		{"POST /v1/policies/{policy}/overrides", "policy", s.setOverride, nil},
		{"POST /v1/policies/{policy}/overrides/delete", "policy", s.deleteOverride, nil},
		{"GET /v1/overrides", "policy", s.listOverrides, []string{"cursor"}},
		{"GET /v1/bans", "ban", s.listBans, []string{"policy", "cursor"}},
		{"POST /v1/bans", "ban", s.ban, nil},
		{"POST /v1/bans/delete", "ban", s.unban, nil},
		{"POST /v1/policies/{policy}/credits", "credit", s.addCredit, nil},
		{"POST /v1/policies/{policy}/credits/list", "credit", s.listCredits, nil},
		{"POST /v1/policies/{policy}/credits/revoke", "credit", s.revokeCredit, nil},
		{"POST /v1/policies/{policy}/usage", "usage", s.usage, nil},
		{"POST /v1/policies/{policy}/adjust", "adjust", s.adjust, nil},
		{"POST /v1/policies/{policy}/purge", "purge", s.purge, nil},
		{"POST /v1/policies/{policy}/holds/list", "holds", s.holdsOfRule, nil},
		{"POST /v1/policies/{policy}/holds/cancel", "holds", s.cancelHoldOfRule, nil},
		{"POST /v1/holds/list", "holds", s.holdsOfKey, nil},
		{"POST /v1/holds/cancel", "holds", s.cancelHoldOfKey, nil},
		{"POST /v1/lookup", "lookup", s.lookUp, nil},
		{"POST /v1/events", "events", s.events, nil},
		{"POST /v1/signals/{signal}", "signal", s.signal, nil},
		{"GET /v1/top", "top", s.top, []string{"policy", "count", "db"}},
		{"GET /v1/budgets", "budgets", s.budgets, nil},
		{"GET /v1/cluster", "cluster", s.cluster, nil},
	}
}

// apiRoutes registers everything under /v1.
func (s *Server) apiRoutes(mux *http.ServeMux) {
	methods := map[string][]string{}
	for _, e := range s.endpoints() {
		mux.Handle(e.pattern, s.require(0, s.handler(e)))
		method, path, _ := strings.Cut(e.pattern, " ")
		methods[path] = append(methods[path], method)
	}
	for path, list := range methods {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Allow", strings.Join(list, ", "))
			s.fail(w, refuse(http.StatusMethodNotAllowed, "method_not_allowed", "use "+strings.Join(list, " or ")))
		})
	}
	s.forwardAuthRoutes(mux)
	mux.HandleFunc("GET /v1/openapi.yaml", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/yaml")
		w.Write(openAPI)
	})
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, _ *http.Request) {
		s.fail(w, refuse(http.StatusNotFound, "unknown_route", "there is no such route; /v1/openapi.yaml lists them"))
	})
}

func (s *Server) handler(e endpoint) userHandler {
	stats := s.cfg.Service.Metrics.Command("http." + e.name)
	return func(w http.ResponseWriter, r *http.Request, u *auth.User) {
		began := time.Now()
		if err := e.checked(w, r, u); err != nil {
			stats.Errors.Add(1)
			s.fail(w, err)
		}
		if w.Header()[waitedHeader] == nil { // waiting is not latency
			stats.Add(1, 1, time.Since(began))
		}
	}
}

// checked serves a request whose query is valid.
func (e *endpoint) checked(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	if err := e.checkQuery(r.URL.RawQuery); err != nil {
		return err
	}
	return e.serve(w, r, u)
}

// checkQuery refuses unknown parameters, so that ?peek=true does not charge.
func (e *endpoint) checkQuery(raw string) error {
	if raw == "" {
		return nil
	}
	query, err := url.ParseQuery(raw)
	for name, values := range query {
		if len(values) > 1 || !slices.Contains(e.query, name) {
			return fmt.Errorf("unknown or repeated query parameter %.64q", name)
		}
	}
	return err
}
