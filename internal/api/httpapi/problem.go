package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// problem is the RFC 9457 body of an error.
type problem struct {
	Title          string          `json:"title"`
	Status         int             `json:"status"`
	Detail         string          `json:"detail"`
	MayHaveCharged bool            `json:"may_have_charged"`
	Summary        summary         `json:"error"`
	Problems       policy.Problems `json:"problems,omitzero"`
}

// summary is the part of a problem that programs branch on.
type summary struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (p *problem) Error() string { return p.Detail }

func refuse(status int, code, message string) *problem {
	return &problem{Title: http.StatusText(status), Status: status, Detail: message, Summary: summary{Code: code, Message: message}}
}

// callErrors lists the failures that are not 503 with their RESP prefix as the code.
var callErrors = map[limiter.Status]struct {
	status int
	code   string
}{
	limiter.NoPolicy:     {http.StatusNotFound, "unknown_policy"},
	limiter.HoldUnknown:  {http.StatusNotFound, "unknown_hold"},
	limiter.IDUnknown:    {http.StatusNotFound, "unknown_id"},
	limiter.Conflict:     {http.StatusConflict, "version_conflict"},
	limiter.IDTaken:      {http.StatusConflict, "id_conflict"},
	limiter.HoldTaken:    {http.StatusConflict, "hold_conflict"},
	limiter.Forbidden:    {http.StatusForbidden, "forbidden"},
	limiter.Upgrading:    {http.StatusServiceUnavailable, "upgrading"},
	limiter.NeedsUpgrade: {http.StatusServiceUnavailable, "upgrading"},
	limiter.Unsupported:  {http.StatusServiceUnavailable, "upgrading"},
}

// problemOf classifies an error. The service's errors without a type are about arguments.
func problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return refuse(http.StatusRequestEntityTooLarge, "too_large", fmt.Sprintf("the body is larger than %d bytes", large.Limit))
	}
	if err == auth.ErrCommand || err == auth.ErrKey || err == auth.ErrPolicy || err == auth.ErrRestricted {
		return refuse(http.StatusForbidden, "forbidden", err.Error())
	}
	status, code, message := http.StatusBadRequest, "invalid_request", err.Error()
	if failed, ok := errors.AsType[*service.CallError](err); ok {
		_, message, _ = strings.Cut(failed.Text, " ")
		if known, ok := callErrors[failed.Status]; ok {
			status, code = known.status, known.code
		} else if failed.Status.Code() != "err" {
			status, code = http.StatusServiceUnavailable, failed.Status.Code()
		}
	}
	p := refuse(status, code, message)
	p.MayHaveCharged = code == "indoubt"
	p.Problems, _ = errors.AsType[policy.Problems](err)
	return p
}

// fail answers with an error.
func (s *Server) fail(w http.ResponseWriter, err error) {
	p, prefix := problemOf(err), "ERR"
	switch p.Status {
	case http.StatusUnauthorized:
		prefix = "NOAUTH"
	case http.StatusForbidden:
		prefix = "NOPERM"
	case http.StatusServiceUnavailable:
		prefix = strings.ToUpper(p.Summary.Code)
		w.Header().Set("Retry-After", "1")
	}
	s.cfg.Service.Metrics.CountError([]byte(prefix))
	s.cfg.Service.Refusals.Note(p.Detail, "http")
	writeBody(w, p.Status, p)
}
