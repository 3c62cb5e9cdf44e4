package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/limiter"
)

// The routes that take back a check, correct a total, and erase a caller.

// refundCheck takes the body of the check.
func (s *Server) refundCheck(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	chunk, call := service.NewCall(limiter.Check)
	defer service.Recycle(chunk)
	o, err := readCheck(w, r, chunk)
	switch {
	case err != nil:
		return err
	case o.ID == nil && o.Hold == nil:
		return errors.New("a refund needs the hold or the id of the check in its body")
	case o.Peek || o.NewID:
		return errors.New("a refund cannot be used with peek or new_id")
	}
	r.Header.Del("Idempotency-Key") // some clients send a new one with every POST
	if _, err := s.applyOptions(r, call, &o); err != nil {
		return err
	}
	refund, err := s.cfg.Service.Refund(u, call)
	return answer(w, refund, err)
}

func (s *Server) adjust(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		action
		noEmptyFields
		Units  int64   `json:"units"`
		ID     *string `json:"id"`
		Period string  `json:"period"`
	}
	who, err := q.who(w, r, &q)
	id, badID := idOf(r, q.ID)
	if err := cmp.Or(err, badID); err != nil {
		return err
	}
	adjustment, err := s.cfg.Service.Adjust(u, who, q.Units, string(id), q.Period, q.Note)
	return answer(w, adjustment, err)
}

func (s *Server) purge(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		action
		noEmptyFields
		Before  string `json:"before"`
		Confirm bool   `json:"confirm"`
		Cursor  string `json:"cursor"`
	}
	attrs, err := q.readEach(w, r, &q)
	cursor, badCursor := parseCursor(q.Cursor)
	if err := cmp.Or(err, badCursor); err != nil {
		return err
	}
	// The key of a global rule must not stand for all callers.
	if len(attrs) == 0 && q.Printed != "" && q.Rule == "" {
		return errors.New("the key names no caller; to purge all callers, leave it out")
	}
	who := service.Caller{Policy: r.PathValue("policy"), Rule: q.Rule, Attrs: attrs}
	purged, err := s.cfg.Service.Purge(u, service.PurgeRequest{Caller: who, Before: q.Before, Note: q.Note, Confirm: q.Confirm, Cursor: cursor})
	return answer(w, struct {
		limiter.Purged
		Cursor string `json:"cursor"` // see parseCursor
	}{purged, strconv.FormatUint(purged.Cursor, 10)}, err)
}
