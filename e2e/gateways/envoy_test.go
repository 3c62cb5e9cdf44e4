//go:build deploy

package gateways

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
)

// The example for the rate limit service, with the imported configuration of envoyproxy/ratelimit.
func TestDeployEnvoyImported(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "app flags=%s%s", strings.Join(r.Header["Limitd-Flags"], "+"), r.Header.Get("Limitd_Flags"))
		})
		// A minute's window could end during the test.
		imported := importEnvoy(t, strings.ReplaceAll(framework.ReadText(t, "../../examples/gateways/ratelimit.yaml"), "unit: minute", "unit: year"))
		c := startBehindEnvoy(t, framework.PatientLimits, imported+`
[[policy.edge.rule]]
name = "busy"
when = { descriptor = "remote_address" }
by = "remote_address"
limits = "log:1/1h"
mode = "flag"`)
		envoy.Start(t, strings.Replace(framework.ReadText(t, "../../examples/gateways/envoy.yaml"), "timeout: 0.25s", "timeout: 10s", 1))
		g := &gateway{t, "envoy", envoy.Addr, net.IP{127, 0, 0, 2}}

		const site = "https://www.example.com"
		for origin, allowed := range map[string]string{site: site, "https://other.example": ""} {
			res, body := g.send("OPTIONS /login", "Origin: "+origin, "Access-Control-Request-Method: PUT")
			if res.StatusCode != 200 || body != "" || res.Header.Get("Access-Control-Allow-Origin") != allowed {
				t.Errorf("a preflight from %s got %s %v %q", origin, res.Status, res.Header, body)
			}
		}
		logins := func() {
			for i, path := range []string{"/login", "//login", "/a/../login", "/%6cogin?a=1", "/login/"} {
				res, body := g.send("POST "+path, "Limitd-Flags: forged", "Limitd_Flags: forged", "X-Forwarded-For: 192.0.2.10")
				want := "app flags=busy"
				if i == 0 {
					want = "app flags="
				}
				if body != want {
					t.Errorf("%s: got %s %v %q", path, res.Status, res.Header, body)
				}
			}
			res, _ := g.send("POST /login", "Origin: "+site)
			if res.StatusCode != 429 || res.Header.Get("Retry-After") == "" || res.Header.Get("Access-Control-Allow-Origin") != site {
				t.Errorf("the sixth login got %s %v", res.Status, res.Header)
			}
			if res, _ := g.send("GET /" + strings.Repeat("a", 9000) + "\xff"); res.StatusCode >= 500 {
				t.Errorf("an odd path got %s", res.Status)
			}
		}
		logins()

		c.Others(c.Leader())[0].Kill() // before any health check has noticed
		g.client[3]++
		logins()

		c.Leader().Kill()
		if res, _ := g.send("GET /"); res.StatusCode != 503 {
			t.Errorf("without a quorum: %s", res.Status)
		}
	})
}

func importEnvoy(t *testing.T, config string) string {
	document, stderr, code := framework.RunCLI(t, "policy", "import", "--envoy", framework.TempFile(t, "ratelimit.yaml", config))
	if code != 0 {
		t.Fatal(stderr)
	}
	return document
}

// withRateLimits returns the LLM example with other descriptors.
func withRateLimits(t *testing.T, yaml string) string {
	config := strings.Replace(framework.ReadText(t, "../../examples/gateways/envoy-llm.yaml"), "timeout: 1.5s", "timeout: 5s", 1)
	indent := strings.Repeat(" ", 30)
	return config[:strings.Index(config, indent+"rate_limits:")] + regexp.MustCompile(`(?m)^`).ReplaceAllString(strings.TrimSpace(yaml), indent) + "\n" +
		config[strings.Index(config, "                http_filters:"):]
}

// The manual's recipe for a gateway that can only charge afterwards.
func TestDeployEnvoyChargesAfterwards(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, completions(t, nil))
		_, section, _ := strings.Cut(framework.ReadText(t, "../../examples/gateways/README.md"), "\n## Charge without a hold\n")
		block := func(language string) string {
			return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(section)[1]
		}
		c := startBehindEnvoy(t, framework.PatientLimits, strings.Replace(block("toml"), "fixed:1000000/day", "log:120/1h", 1))
		envoy.Start(t, withRateLimits(t, block("yaml")))
		wantStatus(t, 200, chatPath, "plain", acme...)
		awaitRemaining(t, c, 20, "tokens", "tenant=acme")
		wantStatus(t, 200, chatPath, "stream", acme...)
		awaitRemaining(t, c, 0, "tokens", "tenant=acme")
		wantStatus(t, 429, chatPath, "plain", acme...)
	})
}

// The manual warns of Envoy's own recipe for concurrency. This fails if that warning is no longer true.
func TestDeployEnvoySubtractsAfterDenials(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		var hanging atomic.Int64
		serveApp(t, completions(t, &hanging))
		c := startBehindEnvoy(t, framework.PatientLimits, importEnvoy(t, "{domain: tokens, descriptors: [{key: remote_address, rate_limit: {unit: year, requests_per_unit: 2}}]}"))
		envoy.Start(t, withRateLimits(t, `
rate_limits:
  - actions: [{ remote_address: {} }]
  - actions: [{ remote_address: {} }]
    apply_on_stream_done: true
    hits_addend: { number: 1, is_negative_hits: true }`))
		for range 2 {
			keepOpen(t.Context(), t, chatPath, "silence", acme...)
		}
		framework.Eventually(t, time.Minute, "two requests are open", func() bool { return hanging.Load() == 2 })
		wantStatus(t, 429, chatPath, "silence", acme...)
		awaitRemaining(t, c, 1, "tokens", "remote_address=127.0.0.1", "descriptor=remote_address")
	})
}
