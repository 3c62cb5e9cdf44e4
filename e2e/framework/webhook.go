package framework

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// WebhookSecret signs the deliveries to a [Receiver]. Every node inherits it as WEBHOOK_SECRET.
const WebhookSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// Delivery is a webhook request whose signature the Standard Webhooks library has verified.
type Delivery struct {
	ID   string `json:"-"` // the header Webhook-Id
	Data struct {
		ID        int64
		Type, Key string
	}
}

// Receiver is a webhook endpoint that records the deliveries that it accepts.
type Receiver struct {
	T   *testing.T
	URL string

	mu       sync.Mutex
	accepted []Delivery
}

// NewReceiver starts a receiver. It accepts a request unless refuse, which may be nil, answers it and
// returns true.
func NewReceiver(t *testing.T, refuse func(http.ResponseWriter, *http.Request) bool) *Receiver {
	verifier, err := standardwebhooks.NewWebhook(WebhookSecret)
	if err != nil {
		t.Fatal(err)
	}
	rec := &Receiver{T: t}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil { // the sender was killed
			return
		}
		d := Delivery{ID: r.Header.Get("Webhook-Id")}
		if err := verifier.Verify(body, r.Header); err != nil || json.Unmarshal(body, &d) != nil {
			t.Errorf("%v %s: %v", r.Header, body, err)
		}
		if refuse == nil || !refuse(w, r) {
			rec.mu.Lock()
			defer rec.mu.Unlock()
			rec.accepted = append(rec.accepted, d)
		}
	}))
	t.Cleanup(server.Close)
	rec.URL = server.URL
	return rec
}

// Config returns the TOML table of a webhook that posts to the receiver.
func (rec *Receiver) Config(name string) string {
	return fmt.Sprintf("\n[[webhook]]\nname = %q\nurl = %q\nsecret_env = 'WEBHOOK_SECRET'\n", name, rec.URL)
}

// Await waits for an event on a key, and returns the deliveries so far without repeated IDs.
func (rec *Receiver) Await(key string) (once []Delivery) {
	rec.T.Helper()
	Eventually(rec.T, time.Minute, "an event on "+key, func() bool {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		once = nil
		for _, d := range rec.accepted {
			if !slices.Contains(once, d) {
				once = append(once, d)
			}
		}
		return slices.ContainsFunc(once, func(d Delivery) bool { return d.Data.Key == key })
	})
	return once
}

// Accepted returns the deliveries so far, including repeated ones.
func (rec *Receiver) Accepted() []Delivery {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return slices.Clone(rec.accepted)
}

func init() { os.Setenv("WEBHOOK_SECRET", WebhookSecret) }
