//go:build deploy

package gateways

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testenv"
)

func (g *gateway) wantAdmitted(remaining int, line string) {
	g.t.Helper()
	res, body := g.send(line, "Authorization: Bearer user", "Origin: https://other.example", "Limitd-Request-Id: mine")
	if res.StatusCode != 200 || body != "app [Bearer user] [] body" ||
		g.name != "traefik" && !strings.Contains(res.Header.Get("RateLimit"), fmt.Sprintf(";r=%d;", remaining)) {
		g.t.Errorf("%s: %s: got %s %v %s, want %d left", g.name, line, res.Status, res.Header, body, remaining)
	}
}

// exhaust uses up the limit of five, and tries to get past it.
func (g *gateway) exhaust() {
	g.t.Helper()
	for i, line := range []string{"GET /", "GET /", "POST /a?cost=0", "GET /redirected", "PUT /b"} {
		g.wantAdmitted(4-i, line)
	}
	g.wantDenied(429, "GET /")
	g.wantDenied(429, "POST /?cost=0", "X-Forwarded-For: 192.0.2.1", "X-Real-Ip: 192.0.2.1", "X-Forwarded-Uri: /assets/a", "Limitd-Authorization: x")
	for _, q := range [][]string{
		{"GET /assets/../a"}, {"GET /assets/..%2fa"}, {"GET /%zz"}, {"GET /" + strings.Repeat("a", 5000)},
		{"GET /", "X-Odd: a\x01b"}, {"GET /", "Connection: X-Forwarded-For, X-Forwarded-Uri"},
	} {
		if res, _ := g.send(q[0], q[1:]...); res.StatusCode < 400 {
			g.t.Errorf("%s: %.40q: got %s", g.name, q, res.Status)
		}
	}
}

func TestDeployGateways(t *testing.T) { envoy.InOwnNetwork(t, testGateways) }

func testGateways(t *testing.T) {
	c := framework.NewCluster(t, 3, gatewaySettings)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "app %v %v %s", r.Header["Authorization"], r.Header["Limitd-Authorization"], body)
	}))
	defer app.Close()
	urls, addresses := c.EnableHTTP(), []string{":3000", ":" + framework.PortOf(app.URL)}
	for i, nd := range c.Nodes {
		nd.Client.Options().Password = "admin"
		addresses = append(addresses, fmt.Sprint(":", 8381+i), ":"+framework.PortOf(urls[nd]))
	}
	c.StartAll()
	document := strings.Replace(framework.ReadText(t, "../../examples/gateways/policy.toml"), "5/1m", "5/1h", 1) + gatewayRules
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return c.Nodes[0].Client.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	var gateways []*gateway
	for i, name := range []string{"nginx", "nginx-open", "caddy", "traefik", "envoy"} {
		g := startGateway(t, name, net.IP{127, 0, byte(i), 2}, addresses...)
		g.wantDenied(402, "POST //%71uota/")
		if name == "envoy" { // it would take a 503 for a failed check
			g.wantDenied(429, "GET /budget")
		} else {
			g.wantDenied(503, "GET /budget")
		}
		g.exhaust()
		gateways = append(gateways, g)
	}

	leader := c.Leader()
	leader.Kill()
	rest := c.Others(leader)
	for _, nd := range rest {
		c.AwaitReady(nd)
	}
	for _, g := range gateways {
		g.wantDenied(429, "GET /")
		g.client[3]++
		g.exhaust()
	}

	rest[0].Kill()
	framework.AwaitHTTP(t, urls[rest[1]]+"/readyz", 503, "")
	for _, g := range gateways {
		g.client[3]++
		// Until its next health check, a proxy may know only the dead node, and answer 502.
		framework.Eventually(t, time.Minute, g.name+" notices the dead node", func() bool {
			res, _ := g.send("GET /")
			if res.StatusCode < 500 {
				t.Fatalf("%s without a quorum: %s", g.name, res.Status)
			}
			return res.StatusCode != http.StatusBadGateway
		})
		if g.name != "envoy" { // it replaces limitd's answer with its own
			g.wantDenied(503, "GET /")
		}
	}

	rest[1].Kill()
	for _, g := range gateways {
		if res, _ := g.send("GET /"); (res.StatusCode == 200) != (g.name == "nginx-open") {
			t.Errorf("%s without limitd: %s", g.name, res.Status)
		}
	}
}

func TestDeployHTTPPage(t *testing.T) {
	c, bin := framework.NewCluster(t, 3, framework.PatientLimits), t.TempDir()
	// curl reads the nodes' ports from its configuration file.
	urls, curlrc := c.EnableHTTP(), "noproxy = *\n"
	for i, nd := range c.Nodes {
		curlrc += fmt.Sprintf("connect-to = 127.0.0.1:%d:127.0.0.1:%s\n", 8381+i, framework.PortOf(urls[nd]))
	}
	testenv.Program(t, "curl")
	t.Setenv("CURL_HOME", bin)
	if err := os.WriteFile(filepath.Join(bin, ".curlrc"), []byte(curlrc), 0o600); err != nil {
		t.Fatal(err)
	}
	c.StartAll()
	framework.Eventually(t, time.Minute, "policies are available", func() bool { return c.Nodes[0].Client.Do(t.Context(), "RL.POLICY", "LIST").Err() == nil })
	if asked := pages.Run(t, c, "http.md", bin); asked < 4 {
		t.Errorf("docs/http.md has %d commands", asked)
	}
}
