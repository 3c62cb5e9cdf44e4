//go:build deploy

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

const gatewaySettings = `requirepass = "admin"
[[user]]
name = "gateway"
password = "change-me"
commands = ["limit"]
policies = ["web"]`

const gatewayRules = `
[[policy.web.rule]]
name = "quota"
when = { path = "/quota", method = "POST", host = "app.example" }
limits = "0/1h"
reason = "quota"
[[policy.web.rule]]
name = "budget"
when = { path = "/budget" }
limits = "0/1h"
budget = "b"`

// gateway is a real proxy with its file from examples/gateways.
type gateway struct {
	t          *testing.T
	name, addr string
	client     net.IP // each proxy is called from its own address
}

func startGateway(t *testing.T, name string, client net.IP, addresses ...string) *gateway {
	dir, ports := t.TempDir(), reservePorts(t, 2)
	edit := strings.NewReplacer(append(addresses, ":8080", fmt.Sprint(":", ports[0]), ":8081", fmt.Sprint(":", ports[1]))...)
	program, open := strings.CutSuffix(name, "-open")
	if name == "ingress" {
		program = "nginx"
	}
	file := map[string]string{"nginx": "nginx.conf", "caddy": "Caddyfile", "traefik": "traefik-dynamic.yaml", "envoy": "envoy-ext-authz.yaml"}[program]
	text := readText(t, "../examples/gateways/"+file)
	if name == "envoy" {
		return &gateway{t, name, startExtAuthz(t, text, edit), client}
	}
	if name == "ingress" {
		text = ingressConfig(t)
	}
	text = edit.Replace(text)
	var args []string
	switch program {
	case "nginx":
		if open {
			text = strings.Replace(text, "# error_page", "error_page", 1)
		}
		text = strings.Replace(text, "location / {", "location /redirected { try_files /none /app; }\nlocation / {", 1)
		text = "daemon off; master_process off; pid pid; events {} http { access_log off; client_body_temp_path body;\n" + text + "}"
		args = []string{"-p", dir, "-c", file, "-e", "stderr"}
	case "caddy":
		args = []string{"run", "--config", file}
	case "traefik":
		args = append(regexp.MustCompile(`--\S+=\S+`).FindAllString(text, -1), "--global.checknewversion=false", "--global.sendanonymoususage=false")
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	launchBinary(t, testenv.Program(t, program), []string{"HOME=" + dir, "XDG_CONFIG_HOME=" + dir, "XDG_DATA_HOME=" + dir}, dir, name, args...)
	awaitHTTP(t, "http://"+addr(ports[0])+"/assets/a", 200, "app")
	return &gateway{t, name, addr(ports[0]), client}
}

// send writes a request as it is given, with a body.
func (g *gateway) send(line string, headers ...string) (*http.Response, string) {
	g.t.Helper()
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: g.client}}).Dial("tcp", g.addr)
	if err != nil {
		g.t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(conn, "%s HTTP/1.1\r\n%s\r\n\r\nbody", line, strings.Join(append(headers, "Host: App.example", "Content-Length: 4"), "\r\n"))
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		g.t.Fatalf("%s: %.80s: %v", g.name, line, err)
	}
	body, _ := io.ReadAll(res.Body)
	return res, string(body)
}

func (g *gateway) wantDenied(status int, line string, headers ...string) {
	g.t.Helper()
	res, body := g.send(line, headers...)
	wait, _ := strconv.Atoi(res.Header.Get("Retry-After"))
	if res.StatusCode != status || wait < 1 || res.Header.Get("Cache-Control") != "no-store" {
		g.t.Errorf("%s: %s %q: got %s %v %s, want %d", g.name, line, headers, res.Status, res.Header, body, status)
	}
}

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

func TestDeployGateways(t *testing.T) { inOwnNetwork(t, testGateways) }

func testGateways(t *testing.T) {
	c := newCluster(t, 3, gatewaySettings)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "app %v %v %s", r.Header["Authorization"], r.Header["Limitd-Authorization"], body)
	}))
	defer app.Close()
	urls, addresses := c.withHTTP(), []string{":3000", ":" + portOf(app.URL)}
	for i, nd := range c.nodes {
		nd.r.Options().Password = "admin"
		addresses = append(addresses, fmt.Sprint(":", 8381+i), ":"+portOf(urls[nd]))
	}
	c.startAll()
	document := strings.Replace(readText(t, "../examples/gateways/policy.toml"), "5/1m", "5/1h", 1) + gatewayRules
	eventually(t, time.Minute, "the policy is applied", func() bool { return c.nodes[0].r.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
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

	leader := c.leader()
	leader.kill()
	rest := c.others(leader)
	for _, nd := range rest {
		c.awaitDecides(nd)
	}
	for _, g := range gateways {
		g.wantDenied(429, "GET /")
		g.client[3]++
		g.exhaust()
	}

	rest[0].kill()
	awaitHTTP(t, urls[rest[1]]+"/readyz", 503, "")
	for _, g := range gateways {
		g.client[3]++
		// Until its next health check, a proxy may know only the dead node, and answer 502.
		eventually(t, time.Minute, g.name+" notices the dead node", func() bool {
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

	rest[1].kill()
	for _, g := range gateways {
		if res, _ := g.send("GET /"); (res.StatusCode == 200) != (g.name == "nginx-open") {
			t.Errorf("%s without limitd: %s", g.name, res.Status)
		}
	}
}

func TestDeployHTTPPage(t *testing.T) {
	c, bin := newCluster(t, 3, patientLimits), t.TempDir()
	// curl reads the nodes' ports from its configuration file.
	urls, curlrc := c.withHTTP(), "noproxy = *\n"
	for i, nd := range c.nodes {
		curlrc += fmt.Sprintf("connect-to = 127.0.0.1:%d:127.0.0.1:%s\n", 8381+i, portOf(urls[nd]))
	}
	testenv.Program(t, "curl")
	t.Setenv("CURL_HOME", bin)
	if err := os.WriteFile(filepath.Join(bin, ".curlrc"), []byte(curlrc), 0o600); err != nil {
		t.Fatal(err)
	}
	c.startAll()
	eventually(t, time.Minute, "policies are available", func() bool { return c.nodes[0].r.Do(t.Context(), "RL.POLICY", "LIST").Err() == nil })
	if asked := c.typePage(t, "http.md", bin); asked < 4 {
		t.Errorf("docs/http.md has %d commands", asked)
	}
}
