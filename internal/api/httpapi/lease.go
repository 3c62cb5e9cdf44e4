package httpapi

import (
	"cmp"
	"net/http"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/limiter"
)

func (s *Server) lease(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Key   *string `json:"key"`
		Limit string  `json:"limit"`
		Max   int64   `json:"max"`
		Min   *int64  `json:"min"`
		ID    *string `json:"id"`
		TTL   string  `json:"ttl"`
		DB    uint8   `json:"db"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	p, badPart := s.part(keyLimit{Key: q.Key, Limit: q.Limit})
	ttl, badTTL := duration("ttl", q.TTL, s.cfg.Service.MaxHold())
	if err := cmp.Or(badPart, badTTL); err != nil {
		return err
	}
	chunk, call := service.NewCall(limiter.Lease)
	defer service.Recycle(chunk)
	call.NS, call.Key, call.Limit, call.Cost = q.DB, p.Key, p.Limit, 1
	if q.Min != nil {
		call.Cost = *q.Min
	}
	call.Body = &limiter.Body{Lease: limiter.LeaseTerms{Max: q.Max, TTL: ttl}}
	return s.decide(w, r, u, chunk, &options{ID: q.ID})
}
