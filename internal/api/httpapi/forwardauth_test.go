package httpapi

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"limitd/internal/auth"
)

func TestForgedForwardedFor(t *testing.T) {
	a := newAPI(t, "")
	const chat = "GET /v1/auth/chat"
	a.peer = "10.0.0.1:1"
	a.send(chat, "", proxied("192.0.2.1", "/")...).want(500, "untrusted_proxy")
	a.cfg.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}
	for i, chain := range []string{"192.0.2.1", "198.51.100.1, 192.0.2.1", "junk,10.0.0.9,192.0.2.1:443, 10.0.0.2", "::ffff:192.0.2.1", ",,192.0.2.1"} {
		a.send(chat, "", proxied(chain, "/")...).want(200, fmt.Sprintf(";r=%d;", 4-i))
	}
	for _, forged := range []string{"X-Forwarded-For: 198.51.100.2", "X-Real-Ip: 198.51.100.2", "Forwarded: for=198.51.100.2", "X-Original-Uri: /assets/a", "User: bob"} {
		a.send(chat+"?cost=0&ip=198.51.100.2", "", proxied("192.0.2.1", "/?/../assets/a", forged)...).want(429, "Retry-After: 60\r", `"scope":"minute"`)
	}
	a.send(chat, "", proxied("192.0.2.1", `/assets/a%5Cb?c=\`)...).want(200, "!RateLimit")
	a.send(chat, "", proxied("198.51.100.3, unknown, 10.0.0.2", "/")...).want(400)
	a.send(chat, "", proxied("192.0.2.1", "/assets/a?"+strings.Repeat("q", 5000))...).want(200, "!RateLimit")
	for _, uri := range []string{"/assets/../api", "/api/..%2fassets/a", "/assets/%2e%2e;/api", `/assets/..\api`, `/login\#`, `/api\a?b#`, `/assets\a`, "/login%0A", "//u@h/login#", "//u@h/login?a#", "/%zz", "assets/a", strings.Repeat("/", 5000)} {
		a.send(chat, "", proxied("192.0.2.1", uri)...).want(400)
	}
}

const gatewayPolicies = `
[policy.untyped]
request_headers = { key = "Authorization", login = "Limitd-Authorization" }
rule = [{ name = "r", by = ["ip", "host", "method", "path", "key", "login"], missing = "shared", limits = "1/1h" }]
[policy.silent]
headers = "none"
rule = [{ name = "r", limits = "0/1h", reason = "quota" }]
[policy.unmapped]
rule = [{ name = "r", by = "user|org", limits = "1/1h" }]
[policy.mapped]
request_query = { org = "org" }
rule = [{ name = "r", by = "user|org", limits = "1/1h" }]
[policy.permits]
rule = [{ name = "slots", limits = "concurrent:1" }]
[policy.failures]
headers = "none"
rule = [{ name = "guesses", limits = "1/1h", charge = "failure" }]
[policy.paced]
rule = [{ name = "r", limits = "leaky:1/1m,queue=5" }]`

func TestForwardedSpellingsShareAKey(t *testing.T) {
	a := newAPI(t, gatewayPolicies)
	const route = "GET /v1/auth/untyped"
	a.send(route, "", proxied("2001:db8::1", "/login", "X-Forwarded-Host: app.example", "Authorization: Bearer k")...).want(200)
	a.send(route, "", "X-Forwarded-For: [2001:DB8::2]:1", "X-Forwarded-Uri: //./%6cogin/?a", "X-Forwarded-Method: get",
		"X-Forwarded-Host: APP.example.:443", "Authorization: bEARER   k", "Limitd-Authorization: Bearer pw").want(429)
	a.send(route, "", proxied("2001:db8::1", "/login", "Authorization: Bearer j", "Authorization: Bearer k")...).want(400, "twice")
	a.send(route, "", proxied("2001:db8::1", "/login", "X-Forwarded-Uri: /other")...).want(400)
}

func TestSetupErrorsGoToTheLog(t *testing.T) {
	a := newAPI(t, "")
	var log strings.Builder
	a.cfg.Log, a.badSetupLog.Interval = slog.New(slog.NewTextHandler(&log, nil)), time.Hour
	a.send("GET /v1/auth/chat", "", proxied("192.0.2.1", "/%zz")...).want(400)
	for range 3 {
		a.send("GET /v1/auth/misspelt", "", proxied("192.0.2.1", "/")...).want(500, "unknown_policy", "!misspelt")
	}
	if strings.Count(log.String(), "misspelt") != 1 || !strings.Contains(log.String(), "invalid_request") {
		t.Errorf("want each kind of error logged once, got:\n%s", &log)
	}
	a.Down.Store(true)
	a.send("GET /v1/auth/chat", "", proxied("192.0.2.1", "/")...).want(503, "clusterdown", "could not be checked", "Retry-After")
}

func TestForwardAuthAnswers(t *testing.T) {
	a := newAPI(t, gatewayPolicies)
	a.addUsers(auth.User{Name: "proxy", May: auth.MayLimit})
	a.send("GET /v1/auth/chat", "", proxied("192.0.2.1", "/", "Authorization: Bearer proxy:pw")...).want(500, "unauthorized_proxy", "!Www-Authenticate")
	ask := func(route string, headers ...string) exchange {
		t.Helper()
		headers = append(headers, "Limitd-Authorization: Bearer proxy:pw", "Authorization: Bearer user", "Origin: https://app.example")
		return a.send("GET /v1/auth/"+route, "", proxied("192.0.2.1", "/", headers...)...)
	}
	ask("chat/once", "Limitd-Request-Id: 1").want(200, ";r=4;")
	ask("chat/once", "Limitd-Request-Id: 1").want(200, ";r=4;")
	ask("chat", "Limitd-Request-Id: 1").want(200, ";r=3;")
	ask("chat/once").want(400)
	ask("public/once", "Limitd-Request-Id: 1", "X-Internal-Token: forged").want(200, ";r=299;t=1")
	ask("public", "X-Internal-Token: change-me").want(200, "!RateLimit")
	for range 3 {
		ask("signup").want(200, "!RateLimit")
	}
	ask("signup").want(429, "Retry-After", "!RateLimit", "!device", "!signup", "!remaining")
	ask("signup/nginx").want(403, "Limitd-Status: 429", "Retry-After")
	ask("silent").want(402, "!etry")
	ask("silent/nginx").want(403, "Limitd-Status: 402")
	ask("otp/nginx").want(403, "Limitd-Status: 500")
	ask("unmapped").want(500, `"setup_error"`, "rule r needs the attribute user or org")
	ask("mapped/nginx").want(403, "Limitd-Status: 400", "user or org is missing")
	ask("permits/nginx").want(403, "Limitd-Status: 500", "rule slots counts failures or concurrent calls, which a gateway")
	ask("failures").want(500, `"setup_error"`, "!guesses")
	ask("none/nginx").want(403, "Limitd-Status: 500", "unknown policy")
	a.endWaits()
	ask("paced").want(200)
	ask("paced").want(503, `"may_have_charged":true`)
	a.Down.Store(true)
	ask("chat/nginx").want(403, "Limitd-Status: 503", "Retry-After")
	ask("public/nginx").want(200)
}

func TestForwardAuthHonoursBansOnIgnoredAttributes(t *testing.T) {
	a := newAPI(t, gatewayPolicies+`
[policy.keyed]
request_headers = { k = "K" }
rule = [{ name = "r", by = "k", limits = "100/1h" }]
[policy.typed]
attributes = { ip = "ip", path = "path" }
rule = []`)
	for _, key := range []string{"ip=203.0.113.0/24", "ip=2001:db8::/32", "host=bad.example", "method=TRACE", "path=/admin"} {
		a.send("/v1/bans", `{"policy":"*","key":"`+key+`"}`).want(200)
	}
	a.send("/v1/bans", `{"policy":"*","key":"path=/a/*"}`).want(200, `"warning":"the value of path is literal`)
	ask := func(route, ip, method, host, uri, id string) exchange {
		t.Helper()
		return a.send("GET /v1/auth/"+route, "", "K: k", "Limitd-Request-Id: "+id, "X-Forwarded-For: "+ip, "X-Forwarded-Method: "+method,
			"X-Forwarded-Host: "+host, "X-Forwarded-Uri: "+uri, "X-Original-Method: "+method, "X-Original-Url: http://"+host+uri)
	}
	for _, route := range []string{"keyed", "keyed/once", "keyed/nginx", "keyed/nginx/once", "keyed/ingress-nginx", "typed", "untyped"} {
		ask(route, "203.0.113.4", "GET", "app", "/", "1").want(403)
		ask(route, "2001:db8::1", "GET", "app", "/", "1").want(403)
		ask(route, "192.0.2.1", "trace", "app", "/", "1").want(403)
		ask(route, "192.0.2.1", "GET", "BAD.example:443", "/", "1").want(403)
		ask(route, "192.0.2.1", "GET", "app", "//%61dmin/?a", "1").want(403)
	}
	a.send("GET /v1/auth/keyed/envoy/", "", "K: k", "X-Forwarded-For: 203.0.113.4").want(403, "banned")
	ask("keyed", "192.0.2.1", "GET", "app", "/a/../admin", "1").want(403, "banned")
	ask("keyed", "192.0.2.1", "GET", "app", `/admin\#`, "1").want(403, "banned")
	// What the policy ignores neither fails a request nor tells it from its retry.
	long := strings.Repeat("x", 5000)
	for _, uri := range []string{"/", "/%zz", "/a/../b", "/admin%3F", "/" + long} {
		ask("keyed/once", "192.0.2.1", "GET", long, uri, "2").want(200, ";r=99;")
	}
	ask("keyed/nginx/once", "192.0.2.1", "POST", "app", "/", "2").want(200, ";r=99;")
}
