package httpapi

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const trialPolicy = `
[policy.trial]
attributes = { key = "secret", path = "path" }
request_headers = { tenant = "Tenant" }
rule = [
  { name = "r", by = ["key", "user"], missing = "skip", limits = "9/1h" },
  { name = "new", by = ["path", "tenant"], limits = "0/1h", mode = "shadow" },
]`

func TestRoutesAcceptPrintedKeys(t *testing.T) {
	a := newAPI(t, trialPolicy)
	const call, ban = `{"attributes":{"key":"hunter2","user":"a b"}}`, `,"limits":["0/1d"],"ttl":"1d"}`
	hash := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("hunter2")))
	for _, key := range []string{`{"key":"key=` + hash + ` user=\"a b\""`, `{"attributes":{"key":"` + hash + `","user":"a b"}`} {
		a.send("/v1/check/trial", call).want(200)
		a.send("/v1/policies/trial/overrides", key+`,"rule":"r"`+ban).want(200, "!warning")
		a.send("/v1/check/trial", call).want(429)
		a.send("/v1/policies/trial/explain", key+`}`).want(200, `"result":"deny"`)
		a.send("/v1/policies/trial/reset", key+`}`).want(200, `"reset":1`)
		a.send("/v1/policies/trial/overrides/delete", key+`,"rule":"r"}`).want(200, `"deleted":1`)
	}
	a.send("/v1/policies/trial/reset", `{"key":"hunter2"}`).want(400, "!hunter2")
	a.send("/v1/policies/trial/overrides", `{"rule":"new","key":"path=/ tenant=t"`+ban).want(200, `"warning":"the override has no effect while rule new is in shadow mode"`)
}

func TestShadowRulesRefuseNoProxiedRequest(t *testing.T) {
	a := newAPI(t, trialPolicy)
	for _, uri := range []string{"/%zz", "/a/../b", strings.Repeat("/a", 3000)} {
		a.send("GET /v1/auth/trial", "", proxied("192.0.2.1", uri, "Tenant: a", "Tenant: b")...).want(200)
	}
}

const literalPolicy = `
[policy.lit]
attributes = { path = "path", token = "secret", mail = "lower" }
rule = [
  { name = "name", by = "name", missing = "skip", limits = ["fixed:10/month", "concurrent:9"] },
  { name = "path", by = "path", missing = "skip", limits = ["fixed:10/month", "concurrent:9"] },
  { name = "token", by = "token", missing = "skip", limits = ["fixed:10/month", "concurrent:9"] },
  { name = "mail", by = "mail", missing = "skip", limits = ["fixed:10/month", "concurrent:9"] },
  { name = "pair", by = ["name", "org"], missing = "skip", limits = "9/1h" },
  { name = "page", by = ["path", "org"], missing = "skip", limits = "9/1h" },
]`

// Each value looks like the printed form of another caller, who must not be affected.
func TestAttributesAreLiteral(t *testing.T) {
	long := strings.Repeat("x", 200)
	sum := sha256.Sum256([]byte(long))
	shortened := fmt.Sprintf("%s#%x", long[:96], sum[:16])
	for _, c := range []struct{ attribute, value, other string }{
		{"name", `"Ann Lee"`, "Ann Lee"},
		{"name", `""`, `"`},
		{"name", "ann org=acme", "ann"},
		{"name", shortened, long},
		{"name", "\x00ann", "ann"},
		{"mail", `"Ann Lee"`, "Ann Lee"},
		{"token", `"a b"`, "a b"},
		{"path", "/x/../a org=acme", "/a"},
	} {
		t.Run(fmt.Sprintf("%s=%.20q", c.attribute, c.value), func(t *testing.T) {
			a := newAPI(t, literalPolicy)
			body := func(value string) string {
				b, _ := json.Marshal(map[string]string{c.attribute: value})
				return `{"attributes":` + string(b)
			}
			const routes, hold = "/v1/policies/lit/", `,"ttl":"1h","hold":`
			who, other := body(c.value), body(c.other)
			ofRule := who + `,"rule":"` + c.attribute + `"`
			a.send("/v1/check/lit", who+`,"cost":3`+hold+`"h1"}`).want(200)
			a.send("/v1/check/lit", other+`,"cost":7`+hold+`"h2"}`).want(200)
			a.send(routes+"usage", ofRule+`}`).want(200, `"used":3`, `!"used":7`)
			a.send("/v1/lookup", who+`}`).want(200, `"used":3`, `!"used":7`)
			a.send(routes+"explain", who+`}`).want(200, `"remaining":7`, `!"remaining":3`)
			holds := a.send(routes+"holds/list", ofRule+`}`)
			holds.want(200, `"name":"h1"`, `!"name":"h2"`)
			a.send(routes+"holds/cancel", ofRule+`,"id":"`+holds.field("id")+`"}`).want(200, `"cancelled":true`)

			a.send(routes+"credits", ofRule+`,"units":5,"id":"g"}`).want(200)
			a.send(routes+"credits/list", ofRule+`}`).want(200, `"id":"g"`)
			a.send(routes+"overrides", ofRule+`,"limits":["fixed:20/month"],"ttl":"1d"}`).want(200)
			a.send(routes+"reset", ofRule+`}`).want(200, `"reset":1`)
			a.send("/v1/check/lit", who+`,"peek":true,"cost":25}`).want(200)
			a.send("/v1/check/lit", other+`,"peek":true,"cost":4}`).want(429)
			a.send(routes+"credits/revoke", ofRule+`,"id":"g"}`).want(200, `"revoked":5`)
			a.send(routes+"overrides/delete", ofRule+`}`).want(200, `"deleted":1`)

			a.send("/v1/bans", who+`,"policy":"lit"}`).want(200)
			a.send("/v1/check/lit", who+`,"peek":true}`).want(403)
			a.send("/v1/check/lit", other+`,"peek":true}`).want(200)
			a.send(routes+"explain", who+`}`).want(200, `"reason":"banned"`)
			a.send("/v1/events", who+`}`).want(200, `"type":"ban"`, `"type":"credit"`)
			a.send("/v1/events", other+`}`).want(200, `"events":[]`)
			a.send("/v1/bans/delete", other+`,"policy":"lit"}`).want(200, `"deleted":0`)
			a.send("/v1/bans/delete", who+`,"policy":"lit"}`).want(200, `"deleted":1`)

			a.send("/v1/check/lit", who+hold+`"h3"}`).want(200)
			a.send(routes+"purge", who+`,"confirm":true}`).want(200, `"counters":1`)
			a.send(routes+"usage", other+`}`).want(200, `"used":7`)
		})
	}
}

func TestConsoleFormTakesPrintedValues(t *testing.T) {
	a := newAPI(t, literalPolicy)
	a.send("/v1/check/lit", `{"attributes":{"name":"Ann Lee"},"cost":3,"hold":"h","ttl":"1h"}`).want(200)
	const form = `{"policy":"lit","rule":"name","attributes":{"name":"\"Ann Lee\""}}`
	a.send("/console/api/lookup", form).want(200, `"remaining":7`)
	a.send("/console/api/reset", form).want(200, `"reset":1`)
}

func TestChangesOfTheDocumentWarn(t *testing.T) {
	a := newAPI(t, paidPolicy)
	a.send("/v1/policies/paid/credits", `{"rule":"quota","attributes":{"token":"t"},"units":5,"ttl":"Forever"}`).want(200, `"expires_in_ms":-1`)
	renamed := strings.Replace(paidPolicy, `"quota", by`, `"plan", cost = 0, by`, 1)
	for _, route := range []string{"/v1/policies/review", "/console/api/validate"} {
		a.send(route, renamed).want(200, "would strand 5 credits of 1 caller", `"type":"document","message":"line 5: `)
	}
	a.send("/v1/policies/review", "[policy]\nx = 1").want(400, `"line":2`)
	a.send("/v1/policies/review?version=1", renamed).want(400, "not both")
	a.send("PUT /v1/policies/document", renamed).want(200, `"version":2`, "stranded 5 credits of 1 caller", "a cost of 0")
	a.send("/v1/policies/paid/overrides", `{"rule":"plan","key":"token=t","limits":["1/1s"],"ttl":"1d"}`).want(200)
	a.send("/v1/policies/review?version=1", "").want(200, `"version":2`, "would lift 1 override")
	a.send("/v1/policies/rollback", `{"version":1}`).want(200, `"version":3`, "lifted 1 override")
	a.send("/v1/policies/rollback", `{"version":1}`).want(200, `{"version":3}`)
}
