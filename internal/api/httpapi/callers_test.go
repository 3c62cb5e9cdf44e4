package httpapi

import (
	"context"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/internal/auth"
)

const paidPolicy = `
[policy.paid]
attributes = { token = "secret", ip = "ip" }
rule = [
  { name = "quota", by = "token", missing = "skip", limits = "fixed:10/month", reason = "quota", notify = [80] },
  { name = "pair", by = ["customer", "ip"], missing = "skip", limits = ["9/1h", "concurrent:1"] },
]`

// field returns the first string with a name in the response.
func (x exchange) field(name string) string {
	x.t.Helper()
	m := regexp.MustCompile(`"` + name + `":"([^"]*)"`).FindStringSubmatch(x.text)
	if m == nil {
		x.t.Fatalf("%s\nhas no %s: %s", x.request, name, x.text)
	}
	return m[1]
}

// supportOperations is the part of TestEveryOperation that needs paidPolicy.
func supportOperations(a *apiFixture) {
	const token, quota = `{"attributes":{"token":"hunter2"}`, `{"rule":"quota","attributes":{"token":"hunter2"}`
	a.send("/v1/bans", token+`,"policy":"paid","note":"abuse"}`).want(200, `"key":"token=sha256:`, `"expires_in_ms":-1`, "!hunter2")
	a.send("/v1/check/paid", token+`}`).want(403, `"reason":"banned"`, `"code":"banned"`, "!Retry-After")
	a.send("/v1/bans", `{"key":"ip=192.0.2.0/24","policy":"paid","ttl":"1h"}`).want(200)
	a.send("GET /v1/auth/paid", "", proxied("192.0.2.7", "/")...).want(403, "Retry-After: 3600")
	a.send("GET /v1/bans?policy=paid", "").want(200, `"note":"abuse"`, "192.0.2.0/24", `"cursor":"0"`)
	a.send("/v1/lookup", `{"key":"customer=c ip=192.0.2.7"}`).want(200, `"key":"ip=192.0.2.0/24"`, `"rule":"pair"`, "!abuse")
	a.send("/v1/bans/delete", token+`,"policy":"paid"}`).want(200, `"deleted":1`)

	a.send("/v1/check/paid", token+`,"cost":10}`).want(200)
	a.send("/v1/policies/paid/usage", `{"state":"exhausted"}`).want(200, `"used":10`, `"state":"exhausted"`)
	a.send("/v1/policies/paid/credits", quota+`,"units":5,"id":"order-1","ttl":"90d"}`).want(200, `"granted":true`)
	a.send("/v1/policies/paid/credits", quota+`,"units":5,"ttl":"90d"}`, "Idempotency-Key: order-1").want(200, `"granted":false`)
	a.send("/v1/check/paid", token+`,"cost":2}`).want(200, `"remaining":3`)
	a.send("/v1/policies/paid/usage", `{"state":"exhausted"}`).want(200, `"usage":[]`)
	a.send("/v1/policies/paid/credits/list", quota+`}`).want(200, `"id":"order-1"`, `"remaining":3`)
	a.send("/v1/policies/paid/credits/revoke", quota+`,"id":"order-1"}`).want(200, `"revoked":3`)
	a.send("/v1/check/paid", token+`}`).want(402)
	a.send("/v1/policies/paid/reset", quota+`,"note":"goodwill"}`).want(200, `"reset":1`)
	a.send("/v1/events", token+`}`).want(200, `"type":"ban"`, `"type":"threshold"`, `"note":"goodwill"`, "!192.0.2.0", "!hunter2")
	a.send("/v1/events", token+`,"last":true,"count":1}`).want(200, `"type":"reset"`, `!"type":"ban"`)

	const call, pair = `{"attributes":{"customer":"c","ip":"198.51.100.1"}`, `{"rule":"pair","key":"customer=c ip=198.51.100.1"`
	a.send("/v1/check/paid", call+`,"hold":"leak","ttl":"1h"}`).want(200)
	a.send("/v1/check/paid", call+`,"hold":"next","ttl":"1h"}`).want(429)
	id := a.send("/v1/policies/paid/holds/list", pair+`}`).field("id")
	a.send("/v1/policies/paid/holds/cancel", pair+`,"id":"`+id+`"}`).want(200, `"cancelled":true`)
	a.send("/v1/check/paid", call+`,"hold":"next","ttl":"1h"}`).want(200)
	a.send("/v1/take", `{"key":"job","db":2,"limit":"1/1h","hold":"lost","ttl":"1h"}`).want(200)
	id = a.send("/v1/holds/list", `{"key":"job","db":2}`).field("id")
	a.send("/v1/holds/cancel", `{"key":"job","db":2,"id":"`+id+`"}`).want(200, `"cancelled":true`)
	a.send("/v1/holds/list", `{"key":"job","db":2}`).want(200, `"holds":[]`)

	a.send("/v1/policies/paid/overrides", pair+`,"limits":["99/1h"],"ttl":"1d"}`).want(200, `"warning":"the override drops concurrent:1`)
	a.send("/v1/policies/paid/overrides", pair+`,"limits":["unlimited"],"ttl":"forever","note":"partner"}`).want(200)
	a.send("/v1/policies/paid/overrides", pair+`,"limits":[""],"ttl":"forever"}`).want(400)
	a.send("GET /v1/overrides", "").want(200, `"policy":"paid"`, `"expires_in_ms":-1`, `"note":"partner"`)
}

func TestBadActionsChangeNothing(t *testing.T) {
	a := newAPI(t, paidPolicy)
	const quota = `{"rule":"quota","attributes":{"token":"hunter2"}`
	for _, c := range [][3]string{
		{"bans", `{"key":"customer=c"}`, "policy is required"},
		{"bans", `{"policy":"paid"}`, "exactly one"},
		{"bans", `{"policy":"paid","key":"customer=c ip=192.0.2.1"}`, "exactly one"},
		{"bans", `{"policy":"paid","key":"customer=c","ttl":"soon"}`, ""},
		{"bans", `{"policy":"paid","key":"customer=c","note":"` + strings.Repeat("n", 257) + `"}`, "256"},
		{"policies/paid/overrides", quota + `,"limits":["unlimited"]}`, "ttl are required"},
		{"policies/paid/credits", quota + `}`, ""},
		{"policies/paid/credits", quota + `,"units":-1}`, ""},
		{"policies/paid/usage", `{"cursor":"x"}`, "cursor"},
		{"policies/paid/usage", `{"count":10001}`, "10000"},
		{"holds/list", `{}`, "key is required"},
		{"holds/cancel", `{"key":"k","db":16,"id":"x"}`, ""},
		{"lookup", `{}`, "at least one"},
		{"events", `{"wait":"9d"}`, "wait"},
		{"events", `{"after":-1}`, ""},
	} {
		a.send("/v1/"+c[0], c[1]).want(400, c[2], "!hunter2")
	}
	a.send("/v1/events", `{"after":1}`).want(200, `"events":[]`)
}

func TestSupportActsOnCallersOnly(t *testing.T) {
	a := newAPI(t, paidPolicy)
	a.addUsers(auth.User{Name: "sam", May: auth.MaySupport | auth.MayRead}, auth.User{Name: "viewer", May: auth.MayRead})
	const sam, viewer, who = "Authorization: Bearer sam:pw", "Authorization: Bearer viewer:pw", `{"key":"token=t"`
	for route, body := range map[string]string{
		"bans":                    `,"policy":"*"}`,
		"policies/paid/credits":   `,"rule":"quota","units":1}`,
		"policies/paid/overrides": `,"rule":"quota","limits":["fixed:20/month"],"ttl":"1d"}`,
		"policies/paid/reset":     `}`,
	} {
		a.send("/v1/"+route, who+body, viewer).want(403, "forbidden")
		a.send("/v1/"+route, who+body, sam).want(200)
	}
	a.send("/v1/lookup", who+`}`, viewer).want(200, `"user":"sam"`)
	a.send("PUT /v1/policies/document", "[policy]", sam).want(403)
	a.send("/v1/policies/rollback", `{"version":1}`, sam).want(403)
}

func TestWaitingForEventsEnds(t *testing.T) {
	for cause, want := range map[string]string{"event": `"type":"ban"`, "client": `"events":[]`, "drain": `"events":[]`} {
		t.Run(cause, func(t *testing.T) {
			a := newAPI(t, paidPolicy)
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			w, done := httptest.NewRecorder(), make(chan struct{})
			r := httptest.NewRequestWithContext(ctx, "POST", "http://localhost/v1/events", strings.NewReader(`{"after":1,"wait":"1m"}`))
			go func() {
				defer close(done)
				a.http.Handler.ServeHTTP(w, r)
			}()
			select {
			case <-done:
				t.Fatalf("the request did not wait: %s", w.Body)
			case <-time.After(100 * time.Millisecond):
			}
			switch cause {
			case "event":
				a.send("/v1/bans", `{"policy":"paid","key":"customer=c"}`).want(200)
			case "client":
				leave()
			case "drain":
				a.Server.Drain(0)
			}
			select {
			case <-done:
			case <-time.After(20 * time.Second):
				t.Fatal("the request still waits")
			}
			if !strings.Contains(w.Body.String(), want) || w.Header().Get(waitedHeader) == "" {
				t.Errorf("got %v %s, want %s", w.Header(), w.Body, want)
			}
		})
	}
}
