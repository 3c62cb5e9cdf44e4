// Package upstash translates Upstash's REST protocol to Redis commands.
package upstash

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"limitd/internal/auth"
	"limitd/resp"
)

const prefix = "/upstash"

// Owns reports whether a request is for this protocol.
func Owns(r *http.Request) bool {
	rest, ok := strings.CutPrefix(r.URL.EscapedPath(), prefix)
	return ok && (rest == "" || rest[0] == '/')
}

// Handler runs requests on the command table of a RESP server.
type Handler struct {
	RESP    *resp.Server
	MaxBody int64 // bytes
}

// Serve answers a request of an authenticated user. For watch, see [resp.Request].
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, u *auth.User, watch func(gone chan<- struct{}) (stop func())) {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !reads && r.Method != http.MethodPost && r.Method != http.MethodPut {
		w.Header().Set("Allow", "GET, HEAD, POST, PUT")
		Fail(w, http.StatusMethodNotAllowed, "ERR use POST")
		return
	}
	hold := h.RESP.Buffer()
	defer hold(0)
	body, err := readBody(http.MaxBytesReader(w, r.Body, h.MaxBody), hold)
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		h.refuse(w, r, http.StatusRequestEntityTooLarge, fmt.Sprintf("ERR the body is larger than %d bytes (http.max_upstash_body)", large.Limit))
		return
	}
	if err == errNoRoom {
		h.refuse(w, r, http.StatusServiceUnavailable, err.Error())
		return
	}
	var req request
	if err == nil {
		req, err = parse(r, body)
	}
	if err != nil {
		Fail(w, http.StatusBadRequest, "ERR "+err.Error())
		return
	}
	if reads && slices.ContainsFunc(req.commands, h.RESP.MayWrite) {
		w.Header().Set("Allow", "POST, PUT")
		Fail(w, http.StatusMethodNotAllowed, "ERR "+r.Method+" runs only read-only commands; use POST")
		return
	}
	run := resp.Request{User: u, Addr: r.RemoteAddr, Commands: req.commands, Atomic: req.atomic, Watch: watch}
	if err := h.RESP.Execute(run, func(replies []byte) { req.answer(w, replies) }); err != nil {
		h.refuse(w, r, http.StatusBadRequest, err.Error())
	}
}

func (h *Handler) refuse(w http.ResponseWriter, r *http.Request, status int, text string) {
	h.RESP.Refused(text, r.RemoteAddr)
	Fail(w, status, text)
}
