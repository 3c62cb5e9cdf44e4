package client

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Settlement is how the middleware ends the hold of a request.
//
// In all SDKs, the middleware counts these as a failure, whatever the status:
//
//   - A settle function that throws, or returns something other than "ok", "fail" or "free".
//   - A report that the SDK finds invalid, such as a negative cost. If the SDK accepts a report and
//     the cluster refuses it, the estimate is charged. A reported failure then still counts, but a
//     reported success does not trigger reset_on_success.
//   - A disconnect or broken response that the adapter notices. A client that hangs up before it is
//     admitted is not charged, if the server notices in time.
//   - In Hono, protect, Flask and Django, a streamed body that nobody reads for the hold's ttl. It
//     is cut off.
//   - A response whose hold was lost, unless the handler has reported an outcome.
//   - A hold that the handler commits itself without an outcome.
type Settlement string

// The results of MiddlewareOptions.Settle.
const (
	SettleOK   Settlement = "ok"   // charge, except under failure rules
	SettleFail Settlement = "fail" // charge
	SettleFree Settlement = "free" // charge nothing
)

const defaultSettleTTL = time.Minute

// ErrSetup means that the middleware cannot apply a rule or limit with its options. It answers 500.
var ErrSetup = errors.New("limitd: the middleware is set up wrongly")

// checkSetup refuses the plain limits that the cluster would refuse, so that they do not fall back in an outage.
func checkSetup(r *Request, holds bool) error {
	for _, l := range r.limits() {
		switch algorithm := algorithmOf(l.Limit); {
		case algorithm == "concurrent" && !holds:
			return fmt.Errorf("%w: the limit %.64q needs a hold; add MiddlewareOptions.Settle", ErrSetup, l.Limit)
		case algorithm == "leaky" && holds:
			return fmt.Errorf("%w: the limit %.64q takes no holds; use another algorithm, or remove Settle and PermitTTL", ErrSetup, l.Limit)
		}
	}
	return nil
}

// asSetupError marks the replies that say the same of a policy's rule.
func asSetupError(err error) error {
	e, replied := errors.AsType[*Error](err)
	if !replied || badInput(err) {
		return err
	}
	if strings.Contains(e.Message, "counts failures or concurrent calls, so the call needs HOLD") {
		return fmt.Errorf("%w: add MiddlewareOptions.Settle: %w", ErrSetup, err)
	}
	return err
}

// failIfLost counts a failure on all holds of the request, because the loss may have stopped the handler before its answer.
func (h *Hold) failIfLost() {
	if h.currentState().lost() && h.reported().outcome == "" {
		h.Report(Outcome(false))
	}
}

// settle ends the hold of a request whose handler has returned or panicked.
func (o *MiddlewareOptions) settle(h *Hold, res *watchedResponse, r *http.Request) {
	result := h.reported().outcome
	res.begin(http.StatusOK)
	if result == "" && res.returned && !res.cutOff() && !res.short(r.Method) {
		result = o.askSettle(res.status, r)
	}
	var commit []any
	if result != SettleFree {
		commit = h.commitWith(report{outcome: cmp.Or(result, SettleFail)}, false)
	}
	if err := h.settleQuietly(commit); err != nil {
		o.OnError(r, err)
	}
}

func (o *MiddlewareOptions) askSettle(status int, r *http.Request) (result Settlement) {
	defer func() {
		if cause := recover(); cause != nil {
			o.OnError(r, fmt.Errorf("limitd: Settle(%d) panicked, which counts as fail: %v", status, cause))
			result = SettleFail
		}
	}()
	result = o.Settle(status)
	if result != SettleOK && result != SettleFail && result != SettleFree {
		o.OnError(r, fmt.Errorf("limitd: Settle(%d) returned %.64q, which counts as fail; return ok, fail or free", status, result))
		return SettleFail
	}
	return result
}

// watchedResponse notes the status of a response, and whether it was sent to its end.
type watchedResponse struct {
	http.ResponseWriter
	request  context.Context
	status   int
	unsent   int64 // of Content-Length
	complete bool  // the client may now hang up, although the handler is still running
	broken   bool
	returned bool // the handler has not panicked
}

func (w *watchedResponse) cutOff() bool { return !w.complete && (w.broken || w.request.Err() != nil) }

// short reports whether the body lacks some of its Content-Length.
func (w *watchedResponse) short(method string) bool {
	return !w.complete && w.unsent > 0 && method != http.MethodHead
}

func (w *watchedResponse) begin(status int) {
	if w.status != 0 {
		return
	}
	length, err := strconv.ParseInt(w.Header().Get("Content-Length"), 10, 64)
	w.status, w.unsent = status, length
	bodiless := err == nil && length == 0 || status == http.StatusNoContent || status == http.StatusNotModified || status == http.StatusSwitchingProtocols
	w.complete = bodiless && !w.cutOff()
}

func (w *watchedResponse) WriteHeader(status int) {
	if status >= 200 || status == http.StatusSwitchingProtocols {
		w.begin(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *watchedResponse) Write(p []byte) (int, error) {
	w.begin(http.StatusOK)
	connected := !w.cutOff()
	n, err := w.ResponseWriter.Write(p)
	w.unsent -= int64(n)
	w.broken = w.broken || err != nil
	w.complete = w.complete || connected && n > 0 && w.unsent == 0
	return n, err
}

func (w *watchedResponse) Flush() { w.FlushError() }

func (w *watchedResponse) FlushError() error {
	w.begin(http.StatusOK)
	err := http.NewResponseController(w.ResponseWriter).Flush()
	w.broken = w.broken || err != nil && !errors.Is(err, http.ErrNotSupported)
	return err
}

func (w *watchedResponse) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.begin(http.StatusSwitchingProtocols)
	}
	return conn, buffered, err
}

// Unwrap is for [http.ResponseController].
func (w *watchedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }
