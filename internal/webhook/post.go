package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"limitd/limiter"
)

// Bounds on what a receiver can make a node read. The body is read only to reuse the connection.
const (
	maxResponse = 64 << 10 // bytes of the headers, and of the body
	bodyTimeout = 250 * time.Millisecond
)

// message is an event as it is posted.
type message struct {
	id   string
	body []byte
}

// payload has the structure that the specification recommends.
type payload struct {
	Type      string         `json:"type"`
	Timestamp time.Time      `json:"timestamp"`
	Data      *limiter.Event `json:"data"`
}

// newMessage derives the delivery's ID from the event. It is therefore the same on every leader,
// and in a cluster that is restored with that event. A later event that reuses the event's ID
// has another time. Nodes of different releases must agree on this.
func newMessage(hook string, e *limiter.Event) (message, error) {
	hash := sha256.Sum256(fmt.Appendf(nil, "%s\x00%d\x00%s\x00%s\x00%s\x00%d\x00%s", hook, e.Time.UnixMilli(), e.Type, e.Policy, e.Rule, e.Value, e.Key))
	body, err := json.Marshal(payload{Type: e.Type, Timestamp: e.Time, Data: e})
	return message{id: fmt.Sprintf("msg_%d_%x", e.ID, hash[:12]), body: body}, err
}

// sign returns the header webhook-signature.
func (m message) sign(keys [][]byte, timestamp string) string {
	var signatures []string
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s", m.id, timestamp, m.body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return strings.Join(signatures, " ")
}

// newTransport is used without an http.Client, which would follow redirects and quote the URL
// in its errors.
func newTransport() *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.MaxResponseHeaderBytes, t.DisableCompression = maxResponse, true
	t.HTTP2 = &http.HTTP2Config{SendPingTimeout: 15 * time.Second} // a timeout alone would keep a dead connection
	return t
}

// post makes one attempt. After a failure, it also returns the wait that the receiver asks for.
//
//   - The receiver's certificate is verified against the system's CAs, or SSL_CERT_FILE.
//     HTTPS_PROXY, HTTP_PROXY and NO_PROXY apply.
//   - A user and password in the URL are sent as Basic authentication. The log shows only the host
//     and port.
//   - An attempt may take 15 s. limitd reads at most 64 KiB each of the response's headers and
//     body.
func (w *worker) post(ctx context.Context, m message) (retryAfter time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, w.pace.attempt)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL, bytes.NewReader(m.body))
	if err != nil {
		return 0, errors.New("the URL is not valid")
	}
	if user := req.URL.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "limitd")
	req.Header.Set("Webhook-Id", m.id)
	req.Header.Set("Webhook-Timestamp", timestamp)
	req.Header.Set("Webhook-Signature", m.sign(w.Keys, timestamp))

	res, err := w.transport.RoundTrip(req)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return 0, fmt.Errorf("no response within %v", w.pace.attempt)
	case err != nil:
		return 0, fmt.Errorf("%.256s", err) // it may quote a malformed response
	}
	defer res.Body.Close()
	defer time.AfterFunc(bodyTimeout, cancel).Stop()
	io.CopyN(io.Discard, res.Body, maxResponse) // the status has decided
	switch res.StatusCode / 100 {
	case 2:
		return 0, nil
	case 3:
		return 0, fmt.Errorf("status %d: redirects are not followed, so configure the final URL", res.StatusCode)
	}
	return parseRetryAfter(res.Header.Get("Retry-After")), fmt.Errorf("status %d", res.StatusCode)
}

// parseRetryAfter reads seconds or a date. It returns 0 for anything else.
func parseRetryAfter(header string) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if date, err := http.ParseTime(header); err == nil {
		return time.Until(date)
	}
	return 0
}
