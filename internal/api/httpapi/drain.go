package httpapi

import (
	"cmp"
	"net/http"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/limiter"
)

func (s *Server) drain(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Key   *string `json:"key"`
		Limit string  `json:"limit"`
		To    int64   `json:"to"`
		For   *string `json:"for"`
		DB    uint8   `json:"db"`
	}
	err := readJSON(w, r, &q)
	if err != nil {
		return err
	}
	p, badPart := s.part(keyLimit{Key: q.Key, Limit: q.Limit})
	body := &limiter.Body{}
	if q.For != nil {
		body.Pause, err = syntax.Duration("for", []byte(*q.For), s.cfg.Service.MaxHold())
	}
	err = cmp.Or(badPart, err)
	if err != nil {
		return err
	}
	r.Header.Del("Idempotency-Key") // a drain is safe to repeat without one
	chunk, call := service.NewCall(limiter.Drain)
	defer service.Recycle(chunk)
	call.NS, call.Key, call.Limit, call.Cost, call.Body = q.DB, p.Key, p.Limit, q.To, body
	return s.decide(w, r, u, chunk, &options{})
}
