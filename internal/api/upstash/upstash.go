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
//
// Every request needs the header Authorization: Bearer TOKEN. Commands, including limitd's own, run
// in database 0.
//
//   - POST /upstash takes one command, such as ["INCR", "hits"], and answers {"result":1}.
//   - POST /upstash/set/name?EX=60 takes its arguments from the path, then the body, then the
//     query.
//   - POST /upstash/pipeline and /upstash/multi-exec take an array of commands, and answer with a
//     result or error for each.
//
// Bytes of a reply that are not UTF-8 become U+FFFD, unless you send Upstash-Encoding: base64 or,
// except to /multi-exec, Upstash-Response-Format: resp2.
//
// A request that fails as a whole gets {"error":"PREFIX text"}, with a Redis error prefix. The
// status is 400, even for CLUSTERDOWN and INDOUBT, except in these cases:
//
//   - 401: the token is missing or wrong.
//   - 403: the request fails the access checks.
//   - 405: a command that writes was not sent with POST or PUT.
//   - 413: the body exceeds http.max_upstash_body (10 MiB).
//   - 503: requests in progress have filled resp.max_buffers, and nothing was run. A request takes
//     four times the size of its body from that budget, and 96 bytes more for each argument.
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
