package httpapi

import (
	"testing"
	"time"

	"limitd/internal/api/prom"
	"limitd/internal/auth"
	"limitd/internal/webhook"
)

func TestListingsShowARestrictedUserOnlyItsOwn(t *testing.T) {
	a := newAPI(t, twoTenants)
	a.cfg.Metrics = prom.Handler(prom.Node{
		Service:      a.cfg.Service,
		Ready:        func() error { return nil },
		TableUsed:    func() int64 { return 0 },
		Connections:  func() map[string]int { return nil },
		Certificates: func() map[string]time.Time { return nil },
		LogWrites:    func() ([]uint64, time.Duration) { return make([]uint64, 32), 0 },
		Webhooks:     func() ([]webhook.Stats, uint64) { return nil, 0 },
	})
	for _, tenant := range []string{"acme", "zenith"} {
		take := `{"key":"` + tenant + `:key","limit":"1/1h"}`
		a.send("/v1/check/"+tenant, `{}`).want(200)
		a.send("/v1/check/"+tenant, `{}`).want(503)
		a.send("/v1/take", take).want(200)
		a.send("/v1/take", take).want(429)
	}
	a.addUsers(
		auth.User{Name: "all", May: auth.MayRead},
		auth.User{Name: "tenant", May: auth.MayAll, Keys: []string{"acme:*"}, Policies: []string{"acme"}},
		auth.User{Name: "keys", May: auth.MayAll, Keys: []string{"other:*"}},
	)
	as := func(user string) string { return "Authorization: Bearer " + user + ":pw" }
	for _, path := range []string{"/metrics", "/metrics?keys=9", "/v1/top", "/v1/budgets", "/v1/policies", "/console/api/overview", "/console/api/session"} {
		a.send("GET "+path, "", as("all")).want(200, "acme", "zenith")
		a.send("GET "+path, "", as("tenant")).want(200, "acme", "!zenith")
		a.send("GET "+path, "", as("keys")).want(200, "!acme", "!zenith")
	}
	for _, path := range []string{"/console/api/keys", "/console/api/busiest", "/console/api/prefixes"} {
		a.send(path, `{}`, as("all")).want(200, "acme", "zenith")
		a.send(path, `{}`, as("tenant")).want(200, "acme", "!zenith")
		a.send(path, `{"db":16}`, as("all")).want(400, "0 to 15")
	}
	a.send("/console/api/describe", `{"names":["acme:key","zenith:key"]}`, as("tenant")).want(200, "acme", "!zenith")
	a.send("/v1/take", `{}`, as("tenant")).want(400)
	a.send("GET /metrics", "", as("all")).want(200, "!acme:key", `limitd_request_errors_total{command="http.take"} 1`)
	a.send("GET /metrics?keys=9", "", as("tenant")).want(200, `key="acme:key"} 2`)
	for _, path := range []string{"/v1/policies/document", "/v1/policies/history", "/v1/policies/zenith/overrides", "/v1/top?policy=zenith"} {
		a.send("GET "+path, "", as("tenant")).want(403)
	}
	a.send("GET /metrics", "", as("tenant")).want(200, `limitd_budget_exhausted_total{budget="acme-budget"} 1`, "limitd_records", "go_goroutines")
}

const twoTenants = `
[[policy.acme.rule]]
name = "acme-rule"
budget = "acme-budget"
limits = ["fixed:1/day"]

[[policy.zenith.rule]]
name = "zenith-rule"
budget = "zenith-budget"
limits = ["fixed:1/day"]
`
