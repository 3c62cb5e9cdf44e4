package e2e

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

const webhookSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// delivery is a request whose signature the specification's library has verified.
type delivery struct {
	id   string
	Data struct {
		ID        int64
		Type, Key string
	}
}

// receiver records the deliveries that it accepts.
type receiver struct {
	t   *testing.T
	url string

	mu       sync.Mutex
	accepted []delivery
}

// newReceiver accepts a request unless refuse, which may be nil, has answered it.
func newReceiver(t *testing.T, refuse func(http.ResponseWriter, *http.Request) bool) *receiver {
	verifier, err := standardwebhooks.NewWebhook(webhookSecret)
	if err != nil {
		t.Fatal(err)
	}
	rec := &receiver{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil { // the sender was killed
			return
		}
		d := delivery{id: r.Header.Get("Webhook-Id")}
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
	rec.url = server.URL
	return rec
}

func (rec *receiver) table(name string) string {
	return fmt.Sprintf("\n[[webhook]]\nname = %q\nurl = %q\nsecret_env = 'WEBHOOK_SECRET'\n", name, rec.url)
}

// await waits for an event on a key, and returns the deliveries so far without repeated IDs.
func (rec *receiver) await(key string) (once []delivery) {
	rec.t.Helper()
	eventually(rec.t, time.Minute, "an event on "+key, func() bool {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		once = nil
		for _, d := range rec.accepted {
			if !slices.Contains(once, d) {
				once = append(once, d)
			}
		}
		return slices.ContainsFunc(once, func(d delivery) bool { return d.Data.Key == key })
	})
	return once
}

func init() { os.Setenv("WEBHOOK_SECRET", webhookSecret) }
