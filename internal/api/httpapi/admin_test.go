package httpapi

import (
	"crypto/sha256"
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
	for _, key := range []string{`{"key":"key=` + hash + ` user=\"a b\""`, `{"attributes":{"key":"` + hash + `","user":"\"a b\""}`} {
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
