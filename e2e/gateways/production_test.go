//go:build deploy

package gateways

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

const productionRules = `
[[policy.web.rule]]
name = "busy"
by = "ip"
limits = "2/1h"
mode = "flag"`

const balancerConfig = `defaults
  mode http
  timeout connect 10s
  timeout client 1m
  timeout server 1m
listen edge
  bind %s
  option forwardfor
  server proxy %s source 127.0.9.1
`

// behindBalancer puts HAProxy in front of the gateway.
func (g *gateway) behindBalancer() {
	dir, front := g.t.TempDir(), framework.Addr(framework.ReservePorts(g.t, 1)[0])
	if err := os.WriteFile(filepath.Join(dir, "haproxy.cfg"), fmt.Appendf(nil, balancerConfig, front, g.addr), 0o600); err != nil {
		g.t.Fatal(err)
	}
	framework.LaunchProgram(g.t, testenv.Program(g.t, "haproxy"), nil, dir, "haproxy", "-db", "-f", "haproxy.cfg")
	framework.AwaitHTTP(g.t, "http://"+front+"/assets/a", 200, "app")
	g.addr = front
}

// Each proxy runs between a load balancer and a node with TLS and passwords, configured as
// docs/gateways.md says.
func TestDeployGatewaysInProduction(t *testing.T) { envoy.InOwnNetwork(t, testGatewaysInProduction) }

func testGatewaysInProduction(t *testing.T) {
	dir, ports := t.TempDir(), framework.ReservePorts(t, 3)
	ca := testcert.NewCA(dir, "ca")
	ca.Issue("node", time.Now().Add(time.Hour), "n1.limitd.test", "127.0.0.1")
	snippet := regexp.MustCompile(`(?s)\x60toml\n(.*?)\x60`).FindStringSubmatch(framework.ReadText(t, "../../docs/gateways.md"))[1]
	for name, text := range map[string]string{
		"limitd.toml": strings.Replace(snippet, "10.0.1.0/24", "127.0.9.0/24", 1),
		"passwords":   "admin\n",
		"policy.toml": strings.Replace(framework.ReadText(t, "../../examples/gateways/policy.toml"), "5/1m", "5/1h", 1) + gatewayRules + productionRules,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, stderr, code := framework.RunCLI(t, "config", "check", dir+"/limitd.toml"); code != 0 {
		t.Fatalf("the configuration in docs/gateways.md is refused: %s", stderr)
	}
	framework.LaunchProgram(t, framework.Binary, []string{"GATEWAY_PASSWORD=change-me"}, dir, "n1", "serve", "--config", "limitd.toml", "--node", "n1", "--listen", framework.Addr(ports[0]), "--peer-listen", framework.Addr(ports[1]),
		"--http-listen", framework.Addr(ports[2]), "--passwords-file", "passwords", "--tls-cert", "node.crt", "--tls-key", "node.key")
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool {
		_, _, code := framework.RunCLI(t, "policy", "apply", dir+"/policy.toml", "--addr", "rediss://:admin@"+framework.Addr(ports[0]), "--cacert", ca.CertFile)
		return code == 0
	})
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "app flags=%s%s", strings.Join(r.Header["Limitd-Flags"], "+"), r.Header.Get("Limitd_Flags"))
	}))
	t.Cleanup(app.Close)
	node := framework.Addr(ports[2])
	edits := []string{
		":3000", ":" + framework.PortOf(app.URL), "10.0.1.0/24", "127.0.9.0/24", "#tls ", "", "/etc/limitd/ca.crt", ca.CertFile,
		"http://limitd.default.svc.cluster.local:8380", "https://" + node, "http://limitd/", "https://limitd/",
	}
	for _, example := range []string{"127.0.0.1:8381", "127.0.0.1:8382", "127.0.0.1:8383"} {
		edits = append(edits, "http://"+example, "https://"+node, example, node)
	}
	for i, name := range []string{"nginx", "ingress", "caddy", "traefik", "envoy"} {
		t.Run(name, func(t *testing.T) {
			g := startGateway(t, name, net.IP{127, 0, byte(i), 2}, edits...)
			g.resistsForgery()
			if name == "envoy" { // it counts hops, and so cannot serve clients both ways
				g = startGateway(t, name, g.client, append(edits, "xff_num_trusted_hops: 0", "xff_num_trusted_hops: 1")...)
			}
			g.behindBalancer()
			for range 2 { // each client has its own count
				g.client[3]++
				g.resistsForgery()
			}
		})
	}
}

// resistsForgery uses up a client's five requests, while it claims to be exempt or someone else.
func (g *gateway) resistsForgery() {
	g.t.Helper()
	forged := []string{
		"X-Forwarded-For: 192.0.2.1", "X-Real-Ip: 192.0.2.1", "Forwarded: for=192.0.2.1", "Limitd-Flags: forged", "Limitd_Flags: forged",
		"X-Forwarded-Uri: /assets/a", "X-Forwarded-Method: GET", "X-Forwarded-Host: other.example", "X-Forwarded-Prefix: /assets",
		"X-Original-URL: http://other.example/assets/a", "X-Original-Method: GET", "X-Original-URI: /assets/a",
	}
	hiding := append([]string{"Connection: Limitd-Flags, X-Forwarded-For, X-Forwarded-Uri, X-Original-URL"}, forged...)
	if g.name == "envoy" { // it refuses a request that names X-Forwarded-For there
		hiding[0] = strings.Replace(hiding[0], " X-Forwarded-For,", "", 1)
	}
	g.wantDenied(402, "POST /quota", forged...)
	for i, want := range []string{"", "", "busy", "busy", "busy"} {
		if res, body := g.send("GET /", [][]string{forged, hiding}[i%2]...); body != "app flags="+want || res.Header["Limitd-Flags"] != nil {
			g.t.Errorf("request %d of %s: got %s %v %q, want the flags %q", i+1, g.client, res.Status, res.Header, body, want)
		}
	}
	g.wantDenied(429, "GET /", forged...)
	g.wantDenied(429, "GET /", hiding...)
	if res, _ := g.send("GET http://app.example?a=/assets/a"); res.StatusCode < 400 {
		g.t.Errorf("a query without a path: got %s", res.Status)
	}
}
