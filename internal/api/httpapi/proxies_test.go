package httpapi

import (
	"net/netip"
	"slices"
	"testing"
)

const proxyPolicies = `
[policy.site]
attributes = { ip = "ip/56", path = "path" }
exempt = [{ path = "/assets/*" }, { method = "OPTIONS" }]
rule = [
  { name = "login", when = { method = "POST", host = "app.example", path = "/login" }, by = "ip", limits = "1/1h" },
  { name = "spent", when = { path = "/sms" }, limits = "0/1h", budget = "none-left" },
]
[policy.watched]
rule = [
  { name = "fast", mode = "flag", limits = "1/1h" },
  { name = "faster", mode = "flag", limits = "2/1h" },
  { name = "trial", mode = "shadow", limits = "0/1h" },
  { name = "all", limits = "3/1h" },
]
[policy.keyed]
request_query = { key = "api_key" }
rule = [{ name = "r", by = "key", missing = "skip", limits = "1/1h" }]`

// The headers of all proxies, as a client would send them to be exempt or someone else.
var (
	asForwarded = []string{"X-Forwarded-Method: OPTIONS", "X-Forwarded-Uri: /assets/a", "X-Forwarded-Host: other"}
	asIngress   = []string{"X-Original-Method: OPTIONS", "X-Original-URL: http://other/assets/a"}
	asOthers    = []string{"X-Original-URI: /assets/a", "X-Real-IP: 192.0.2.9", "X-Envoy-External-Address: 192.0.2.9", "X-Envoy-Original-Path: /assets/a"}
)

func TestEachRouteReadsOnlyItsProxysHeaders(t *testing.T) {
	a := newAPI(t, proxyPolicies)
	a.cfg.AllowedHosts = []string{"app.example"}
	ingress := func(url string) exchange {
		own := []string{"X-Forwarded-For: 2001:db8:0:1::1", "X-Original-Method: POST", "X-Original-URL: " + url}
		return a.send("GET /v1/auth/site/ingress-nginx", "", slices.Concat(own, asForwarded, asOthers)...)
	}
	envoy := func(method, uri string) exchange {
		own := []string{"X-Forwarded-For: 192.0.2.8, 2001:db8:0:2::1", "Host: App.example:443"}
		return a.send(method+" /v1/auth/site/envoy"+uri, "", slices.Concat(own, asForwarded, asIngress, asOthers)...)
	}
	ingress("https://app.example:443/login?next=http://other/assets/a").want(200, `"login";r=0`)
	ingress("http://app.example//login").want(403, "Limitd-Status: 429")
	ingress("http://app.example/assets/a").want(200, "!RateLimit")
	for _, url := range []string{"http://app.example?/login", "http://app.example?a=/assets/a", "http://app.example#/login", "http://a@b/login", "/login", "http://a/assets/../login"} {
		ingress(url).want(403, "Limitd-Status: 400")
	}
	a.send("GET /v1/auth/site/ingress-nginx", "", proxied("192.0.2.1", "/")...).want(403, "Limitd-Status: 400", "X-Original-URL")

	for _, uri := range []string{"/login", "//login/", "/./%6cogin?/assets/a"} {
		envoy("POST", uri).want(429, `"scope":"login"`)
	}
	for _, uri := range []string{"/", "/login", "/once", "/v1/auth/watched/envoy/"} {
		envoy("GET", uri).want(200, "!RateLimit")
	}
	envoy("GET", "/../../watched/envoy/").want(400)
	envoy("GET", "/sms").want(429, `"status":429`, "budget_exhausted")
	a.send("GET /v1/auth/site/envoy/", "").want(400, "X-Forwarded-For")

	own := []string{"X-Forwarded-For: [2001:db8:0:ff::1]:1", "X-Forwarded-Method: POST", "X-Forwarded-Uri: /login", "X-Forwarded-Host: app.example"}
	a.send("GET /v1/auth/site", "", slices.Concat(own, asIngress, asOthers)...).want(429)

	a.peer = "10.0.0.1:1"
	envoy("GET", "/").want(500, "untrusted_proxy")
	a.cfg.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}
	a.send("GET /v1/auth/site", "", proxied(", 10.0.0.2", "/")...).want(200)
}

func TestForwardAuthNamesFlags(t *testing.T) {
	a := newAPI(t, proxyPolicies)
	ask := func() exchange {
		return a.send("GET /v1/auth/watched", "", proxied("192.0.2.1", "/", "Limitd-Flags: forged")...)
	}
	ask().want(200, "Limitd-Flags: \r")
	ask().want(200, "Limitd-Flags: fast\r")
	ask().want(200, "Limitd-Flags: fast,faster\r")
	ask().want(429, "!Limitd-Flags")
}

func TestMappedQueryParameter(t *testing.T) {
	a := newAPI(t, proxyPolicies)
	ask := func(query string) exchange {
		return a.send("GET /v1/auth/keyed", "", proxied("192.0.2.1", "/?"+query)...)
	}
	ask("api_key=a+b").want(200, ";r=0;")
	for _, same := range []string{"api_key=a%20b", "x=1;y=%zz&api%5Fkey=%61+b&key=c", "x=1&x=2&api_key=a+b&"} {
		ask(same).want(429)
	}
	ask("api_key=a%2Bb").want(200, ";r=0;")
	for _, absent := range []string{"", "key=a+b", "api_key=", "my_api_key=a+b", "x=api_key=a+b"} {
		ask(absent).want(200, "!RateLimit")
	}
	for _, ambiguous := range []string{
		"api_key=1&api_key=a+b", "api_key=&api%5fkey=a+b", "API_KEY=a+b", "api.key=a+b", "api[key=a+b", "+api_key=a+b", "api_key[]=a+b",
		"[api_key]=a+b", "api_key%00x=a+b", "x=1;api_key=a+b", "api_key=a+b;1", "api_key=a+b#1", "api_key=%zz",
	} {
		ask(ambiguous).want(400, "query parameter api_key")
	}
}
