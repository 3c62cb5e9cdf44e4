package httpapi

import (
	"errors"
	"io"
	"net/http"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
)

// What the console's editor needs beyond the routes under /v1.

// consoleDocument returns the document in force, and where each policy is in it.
func (s *Server) consoleDocument(w http.ResponseWriter, _ *http.Request, u *auth.User) error {
	text, version, err := s.cfg.Service.PolicyDocument(u, service.AnyVersion)
	return answer(w, object{"version": version, "document": text, "sections": service.Sections([]byte(text))}, err)
}

// consoleValidate reports a draft's problems, or else its warnings.
func (s *Server) consoleValidate(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	if !service.AbilitiesOf(u).EditDocument {
		return auth.ErrCommand
	}
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, policy.MaxDocument))
	if err != nil {
		return err
	}
	review, err := s.cfg.Service.ReviewPolicies(u, text)
	problems, invalid := errors.AsType[policy.Problems](err)
	if invalid {
		err = nil
	}
	return answer(w, object{"problems": problems, "warnings": review.Warnings}, err)
}
