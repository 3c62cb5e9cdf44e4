package httpapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/testutil/nettest"
	"limitd/limiter"
)

func TestEveryOperation(t *testing.T) {
	a := newAPI(t, `policy.f.rule = [{ name = "a", limits = "0/1s", mode = "flag" }, { name = "b", limits = "0/1s", mode = "flag" }]`+paidPolicy+billedPolicy)
	a.send("/v1/check/f", "").want(200, `"flags":["a","b"]`)
	const k, ann = `{"key":"k","limit":"10/100s"`, `{"attributes":{"user":"ann"}`
	a.send("/v1/take", k+`,"cost":4,"id":"a","id_ttl":"1h"}`).want(200, `"remaining":6`, `RateLimit: "default";r=6;t=10`)
	a.send("/v1/take", k+`,"cost":7,"peek":true}`).want(429, "Retry-After: 10\r")
	a.send("/v1/take", k+`,"cost":11}`).want(429, "Retry-After: 100\r", `"retry_after_ms":-1`)
	a.send("/v1/take", k+`,"db":1}`).want(200, `"remaining":9`)
	a.send("/v1/lease", k+`,"db":1,"max":20}`).want(200, `"granted":9`)
	a.send("/v1/refund", k+`,"cost":9}`).want(200, `"refunded":4`)
	a.Advance(30 * time.Minute)
	a.send("/v1/take", k+`,"cost":4,"id":"a"}`).want(200, `"at_ms":1803902400000`)
	a.send("/v1/take", k+`,"id":"a"}`).want(409, "id_conflict")
	a.send("/v1/take", k+`,"cost":12,"force":true}`).want(200, ";r=0;t=30")
	a.send("/v1/take", `{"key":"k","limits":[{"limit":"5/1h"},{"limit":"10/100s"}]}`).want(429, `"denied_by":1`, "Retry-After: 30\r")
	a.send("/v1/take", `{"cost":2,"limits":[{"key":"j","limit":"9/1h"},{"key":"k","limit":"5/1h"}]}`).want(200, ";r=3;")
	a.send("/v1/reset", `{"key":"k"}`).want(200, `"reset":1`)

	a.send("/v1/take", k+`,"cost":8,"hold":"a/b c","ttl":"1s"}`).want(200, `"remaining":2`, ";r=2;t=1")
	a.send("/v1/holds/a%2Fb%20c/renew", `{"ttl":"1m"}`).want(200, `"renewed":true`)
	a.send("/v1/holds/a%2Fb%20c/commit", `{"costs":[3]}`).want(200, `"committed":true`)
	a.send("/v1/holds/a%2Fb%20c/cancel", "").want(200, `"cancelled":false`)
	a.send("/v1/holds/late/cancel", `{"abandon":true}`).want(200, `"cancelled":false`)
	a.send("/v1/take", `{"key":"k","limit":"concurrent:1","hold":"late","ttl":"1m"}`).want(409, "hold name is in use")
	a.send("/v1/holds/other/commit", "").want(404, "unknown_hold")
	a.send("/v1/take", k+`}`).want(200, `"remaining":6`)
	a.send("/v1/drain", k+`,"to":2}`).want(200, `"remaining":2`)

	a.send("/v1/policies/chat/overrides", ann+`,"rule":"minute","limits":["1/1h"],"ttl":"1d"}`).want(200)
	a.send("GET /v1/policies/chat/overrides?cursor=0", "").want(200, "user=ann")
	a.send("/v1/check/chat", `{"attributes":{"user":"ann","ip":null,"n":1,"b":true}}`).want(200, `"minute";r=0;t=3600`)
	a.send("/v1/check/chat", ann+`}`).want(429, `"code":"rate_limit_exceeded"`, `"retry_after":3600,"policy":"chat","scope":"minute"`, "no-store")
	a.send("GET /v1/top?policy=chat&count=1", "").want(200, "user=ann")
	a.send("/v1/policies/chat/explain", ann+`}`).want(200, `"result":"deny"`)
	a.send("/v1/policies/chat/reset", ann+`}`).want(200, `"reset":2`)
	a.send("/v1/policies/chat/overrides/delete", ann+`,"rule":"minute"}`).want(200, `"deleted":1`)
	a.send("/v1/signals/database", `{"load":1.5,"errors":1e-7}`).want(200)
	a.send("/v1/check/database", `{"attributes":{"tenant":7,"kind":"search"},"peek":true}`).want(503, "overloaded")
	a.send("GET /v1/budgets", "").want(200, `"budget":"sms"`)
	a.send("GET /v1/cluster", "").want(200, `"leader":"n1"`)

	supportOperations(a)
	corrections(a)

	a.send("PUT /v1/policies/document", "[policy]\nx = 1").want(400, `"line":2`)
	a.send("/v1/policies/review", "[policy]").want(200, "would remove the policies")
	a.send("PUT /v1/policies/document?if_version=7", "[policy]").want(409, "version_conflict")
	a.send("PUT /v1/policies/document?if_version=1&message=Start+over", "[policy]").want(200, `"version":2`)
	a.send("GET /v1/policies", "").want(200, `"policies":[]`)
	a.send("/v1/check/chat", ann+`}`).want(404, "unknown_policy")
	a.send("/v1/policies/rollback", `{"version":1}`).want(200, `"version":3`)
	a.send("GET /v1/policies/history", "").want(200, `"rollback_of":1`, `"message":"Start over"`)
	a.send("GET /v1/policies/document?version=2", "").want(200, `"document":"[policy]"`)
	for _, suffix := range []string{"", "/once", "/nginx", "/nginx/once", "/ingress-nginx", "/envoy/"} {
		a.send("GET /v1/auth/chat"+suffix, "", proxied("192.0.2.1", "/", "Limitd-Request-Id: 1", "X-Original-Method: GET", "X-Original-URL: http://a/")...).want(200)
	}
	a.send("GET /v1/openapi.yaml", "").want(200, "openapi: 3")

	if err := a.spec.Validate(t.Context()); err != nil {
		t.Error(err)
	}
	for _, item := range a.spec.Paths.Map() {
		for _, op := range item.Operations() {
			if !a.served[op.OperationID] {
				t.Errorf("operation %s was not served", op.OperationID)
			}
		}
	}
	for _, e := range a.endpoints() {
		method, path, _ := strings.Cut(e.pattern, " ")
		if item := a.spec.Paths.Value(path); item == nil || item.GetOperation(method) == nil {
			t.Errorf("openapi.yaml lacks %s", e.pattern)
		}
	}
}

func TestBadRequestsChargeNothing(t *testing.T) {
	a := newAPI(t, "")
	const k = `{"key":"k","limit":"1/1h"`
	for body, text := range map[string]string{
		``:                             "key and limit are required",
		`{"key":"","limit":"1/1h"}`:    "key and limit are required",
		`[]`:                           "the body must be an object",
		`{"key":"` + "\xff" + `"}`:     "UTF-8",
		`{"key":"k","limit":"1/1x"}`:   "limit ",
		`{"limits":[{"kye":"k"}]}`:     `unknown field \"limits.0.kye\"`,
		`{"limits":[]}`:                "1 to 32",
		k:                              "invalid JSON",
		k + `}{}`:                      "invalid JSON",
		k + `,"key":"j"}`:              "duplicate",
		k + `,"Cost":1}`:               `unknown field \"Cost\"`,
		k + `,"cost":1.5}`:             `\"cost\" must be a whole number`,
		k + `,"cost":-1}`:              "cost must be 0 or more",
		k + `,"db":16}`:                "0 to 15",
		k + `,"id":""}`:                "1 to 128",
		k + `,"hold":"h"}`:             "hold and ttl",
		k + `,"hold":"","ttl":"1s"}`:   "1 to 128",
		k + `,"hold":"..","ttl":"1s"}`: "URL",
		k + `,"wait":"1h"}`:            "wait ",
	} {
		a.send("/v1/take", body).want(400, text, `"may_have_charged":false`)
	}
	a.send("/v1/take?peek=true", k+"}").want(400, "peek")
	a.send("/v1/take", k+strings.Repeat(" ", maxJSONBytes)+"}").want(413)
	a.send("GET /v1/take", k+"}").want(405, "Allow: POST")
	a.send("/v1/tkae", k+"}").want(404, "unknown_route")
	a.send("/v1/check/chat", `{"attributes":{"user":["a"]}}`).want(400, "attributes.user")
	a.send("/v1/check/chat", `{"attributes":{"ip":"nowhere"}}`).want(400, "attribute ip")
	a.send("/v1/holds/h/commit", `{"costs":[null]}`).want(400, "costs.0")
	a.send("/v1/take", "\uFEFF"+k+"}").want(200)
}

func TestIdempotencyKeyHeader(t *testing.T) {
	a := newAPI(t, "")
	const k, header = `{"key":"k","limit":"9/1h"`, "Idempotency-Key: a"
	a.send("/v1/take", k+"}", header).want(200, ";r=8;")
	a.send("/v1/take", k+"}", `Idempotency-Key: "a"`).want(200, ";r=8;")
	a.send("/v1/take", k+`,"new_id":true}`, header).want(200, ";r=8;")
	a.send("/v1/take", k+`,"new_id":true}`).want(400, "new_id needs an id")
	a.send("/v1/take", k+`,"id":"a"}`).want(200, ";r=8;")
	a.send("/v1/take", k+`,"id":"b"}`, header).want(400, "two different")
	a.send("/v1/refund", k+"}", header).want(400, "id of the charge")
	a.send("/v1/refund", k+`,"id":"a"}`, "Idempotency-Key: b").want(200, `"refunded":1`)
	for range 2 {
		a.send("/v1/take", k+`,"hold":"h","ttl":"1m"}`, header).want(200, ";r=8;")
		a.send("/v1/check/chat", `{"attributes":{"user":"ann"}}`, "Idempotency-Key: c").want(200, ";r=4;")
	}
}

func TestStatusesOfTheExamplePolicies(t *testing.T) {
	a := newAPI(t, "")
	const otp = `{"attributes":{"phone":"01712345678","ip":"192.0.2.1"}}`
	a.send("/v1/check/otp", otp).want(200, "!RateLimit", "!Retry-After")
	a.Advance(59500 * time.Millisecond)
	a.send("/v1/check/otp", otp).want(429, "Retry-After: 1\r", "!RateLimit")
	a.Advance(time.Second)
	a.send("/v1/policies/otp/overrides", `{"rule":"sms","limits":["fixed:1/day"],"ttl":"1d"}`).want(200)
	a.send("/v1/check/otp", otp).want(503, "budget_exhausted", "Retry-After", "!RateLimit")

	const free = `{"attributes":{"key":"k1","plan":"free"},"cost":10,"hold":"%d","ttl":"1s"}`
	for i := range 100 {
		a.send("/v1/check/api", fmt.Sprintf(free, i)).want(200)
		if i == 0 {
			a.send("/v1/check/api", fmt.Sprintf(free, -1)).want(429, `"scope":"rate"`)
		}
		a.Advance(10 * time.Second)
	}
	a.send("/v1/check/api", fmt.Sprintf(free, -1)).want(402, "quota_exceeded", `"quota";q=1000;w=86400`)

	const login = `{"attributes":{"user":"ann","ip":"192.0.2.1"},"hold":"l%d","ttl":"1s"}`
	for i := range 5 {
		a.send("/v1/check/login", fmt.Sprintf(login, i)).want(200)
		a.send(fmt.Sprintf("/v1/holds/l%d/commit", i), `{"outcome":"fail"}`).want(200)
	}
	a.send("/v1/check/login", fmt.Sprintf(login, 5)).want(429, "Retry-After: 1800\r", "blocked", "!RateLimit")

	a.Down.Store(true)
	a.send("/v1/check/otp", otp).want(503, "clusterdown", "Retry-After: 1\r", `"may_have_charged":false`)
	a.send("/v1/check/search", otp).want(200, "degraded", "!RateLimit")
	if p := problemOf(&service.CallError{Status: limiter.InDoubt}); p.Status != 503 || !p.MayHaveCharged {
		t.Errorf("a call in doubt gives %+v", p)
	}
}

func TestEveryRouteIsGuarded(t *testing.T) {
	a := newAPI(t, "")
	each := func(status int, code string, headers ...string) {
		t.Helper()
		for _, e := range a.endpoints() {
			a.send(strings.ReplaceAll(e.pattern, "{policy}", "chat"), "", headers...).want(status, code)
		}
	}
	each(403, "cross_site", "Origin: https://other.example")
	each(403, "cross_site", "Origin: http://localhost:3000")
	each(403, "cross_site", "Origin: null")
	each(403, "cross_site", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document")
	each(403, "cross_site", "Sec-Fetch-Site: same-site")
	each(403, "host_not_allowed", "Host: localhost.other.example", "Origin: http://localhost.other.example")
	a.send("GET /metrics", "", "Host: other.example").want(403)
	a.send("GET /v1/auth/chat", "", proxied("192.0.2.1", "/", "Host: other.example")...).want(500, "host_not_allowed")
	a.send("GET /v1/auth/chat", "", "Sec-Fetch-Site: cross-site").want(400)
	a.send("OPTIONS /v1/auth/chat", "", "Origin: https://other.example").want(400, "!Access-Control")
	a.cfg.AllowedHosts = []string{"Mine.example"}
	for _, host := range []string{"[::1]:1", "127.0.0.1", "mine.example:1"} {
		a.send("GET /v1/policies", "", "Host: "+host, "Origin: http://"+host).want(200)
	}

	a.cfg.Exposed = true
	each(403, "password_required")
	a.send("GET /v1/auth/chat", "", proxied("192.0.2.1", "/")...).want(500, "password_required")
	a.send("GET /metrics", "", "Host: n1.example").want(200)
	a.send("GET /metrics?keys=5", "", "Host: n1.example").want(403)
	a.send("GET /healthz", "", "Host: n1.example").want(200)

	const app = "Authorization: Bearer app:pw"
	a.addUsers(auth.User{Name: "app", May: auth.MayLimit, Keys: []string{"app:*"}, Policies: []string{"chat"}})
	each(401, "unauthorized")
	each(403, "cross_site", app, "Origin: https://other.example")
	a.send("/v1/take", `{"key":"app:1","limit":"1/1s"}`, app, "Host: n1.example").want(200)
	a.send("/v1/take", `{"key":"other","limit":"1/1s"}`, app).want(403, "forbidden")
	for _, route := range []string{"/v1/check/otp", "/v1/policies/chat/reset", "PUT /v1/policies/document", "GET /v1/policies/document", "GET /v1/top", "GET /v1/budgets", "GET /v1/cluster"} {
		a.send(route, "", app).want(403, "forbidden")
	}
}

func TestWait(t *testing.T) {
	a := newAPI(t, "")
	a.http.WriteTimeout, a.cfg.MaxConns = time.Nanosecond, 3 // only an extended deadline lets a reply out
	ln := nettest.Listen(t)
	go a.Serve(ln)
	const take = `{"key":"k","limit":"1/1h","wait":"5m"}`
	awaitWaiters := func(n int) {
		t.Helper()
		for end := time.Now().Add(time.Minute); a.Follower.Stats().Waiters != n || a.waiters.Len() != n; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("there are not %d waiters", n)
			}
		}
	}
	waitUntil := func(ctx context.Context, event func(), want int) {
		t.Helper()
		status := make(chan int)
		go func() {
			defer close(status)
			r, _ := http.NewRequestWithContext(ctx, "POST", "http://"+ln.Addr().String()+"/v1/take", strings.NewReader(take))
			if res, err := http.DefaultClient.Do(r); err == nil {
				res.Body.Close()
				status <- res.StatusCode
			}
		}()
		awaitWaiters(1)
		a.send("/v1/take", take).want(503, "busy")
		event()
		if got := <-status; got != want {
			t.Errorf("got status %d, want %d", got, want)
		}
		awaitWaiters(0)
	}
	a.send("/v1/take", take).want(200)
	waitUntil(t.Context(), func() { a.Advance(time.Hour) }, 200)
	ctx, disconnect := context.WithCancel(t.Context())
	waitUntil(ctx, disconnect, 0)
	waitUntil(t.Context(), func() { a.Drain(time.Minute) }, 429)
}

func TestStickyReadiness(t *testing.T) {
	a, problem := newAPI(t, ""), error(nil)
	a.cfg.Ready = func() error { return problem }
	for _, step := range []struct {
		problem       error
		sticky, plain int
	}{{io.EOF, 503, 503}, {nil, 200, 200}, {io.EOF, 200, 503}} {
		problem = step.problem
		a.send("GET /readyz?sticky", "").want(step.sticky)
		a.send("GET /readyz", "").want(step.plain)
	}
}

func TestDecisionsSayWhetherTheNodeLeads(t *testing.T) {
	a, leads := newAPI(t, ""), false
	a.cfg.Leading = func() bool { return leads }
	a.send("/v1/take", `{"key":"k","limit":"1/1h"}`).want(200, "Limitd-Leader: false")
	a.send("GET /healthz", "").want(200, "Limitd-Leader: false")
	leads = true
	a.send("/v1/take", `{"key":"k","limit":"1/1h"}`).want(429, "Limitd-Leader: true")
	a.send("/v1/check/chat", `{"attributes":{"user":"ann"}}`).want(200, "Limitd-Leader: true")
	a.send("GET /healthz", "").want(200, "Limitd-Leader: true")
}
