package httpapi

import (
	"fmt"
	"net/http"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

var outcomes = map[string]limiter.Outcome{"": limiter.NoOutcome, "ok": limiter.Success, "fail": limiter.Failure}

func (s *Server) commit(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Cost       *int64            `json:"cost"`
		Costs      []*int64          `json:"costs"`
		Attributes map[string]*int64 `json:"attributes"`
		Outcome    string            `json:"outcome"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	outcome, ok := outcomes[q.Outcome]
	if !ok {
		return fmt.Errorf("outcome must be ok or fail, not %.32q", q.Outcome)
	}
	h := limiter.Hold{Outcome: outcome}
	if q.Cost != nil {
		h.Costs = append(h.Costs, limiter.ActualCost{For: limiter.CostOfCall, Units: *q.Cost})
	}
	for i, n := range q.Costs {
		if n == nil {
			return fmt.Errorf("costs.%d must be a whole number", i)
		}
		h.Costs = append(h.Costs, limiter.ActualCost{For: limiter.CostOfNext, Units: *n})
	}
	for name, n := range q.Attributes {
		if n == nil || !policy.ValidName(name) {
			return fmt.Errorf("attributes: %.64q must be the name of a cost attribute, with a whole number", name)
		}
		h.Costs = append(h.Costs, limiter.ActualCost{For: name, Units: *n})
	}
	return s.count(w, u, "committed", settle(r, h))
}

func (s *Server) cancel(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Abandon bool `json:"abandon"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	h := limiter.Hold{Action: limiter.Cancel}
	if q.Abandon {
		h.Action = limiter.Abandon
	}
	return s.count(w, u, "cancelled", settle(r, h))
}

func (s *Server) renew(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		TTL string `json:"ttl"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	ttl, err := duration("ttl", q.TTL, s.cfg.Service.MaxHold())
	if err != nil {
		return err
	}
	return s.count(w, u, "renewed", settle(r, limiter.Hold{Action: limiter.Renew, TTL: ttl}))
}

func settle(r *http.Request, h limiter.Hold) limiter.Call {
	h.Name = []byte(r.PathValue("hold"))
	return limiter.Call{Op: limiter.Settle, Body: &limiter.Body{Hold: h}}
}
